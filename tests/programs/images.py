#!/usr/bin/env python3
"""Makes small container images from the programs of this computer.

As a program, it stands in for `docker build` and `docker save -o FILE`, with an image that has
what the Dockerfile of an example would install.
"""

import gzip
import hashlib
import io
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tarfile

OCI = "application/vnd.oci.image."
USERS = {"etc/passwd": "root:x:0:0::/root:/bin/sh\nstore:x:70:71::/var/store:/bin/sh\n",
         "etc/group": "root:x:0:\nstore:x:71:\nstaff:x:50:other,store\n"}
BASE_PACKAGES = ("base-files", "bash", "coreutils", "dash", "findutils", "grep", "hostname",
                 "libc-bin", "mawk", "sed", "tzdata", "util-linux")
LEFT_OUT = r"^/(proc|sys|dev)/|^/usr/share/(doc|man|locale|i18n)/|(?i:llvm)|bitcode|libz3|/etc/apt"


def folder(**facts):
    return {"type": tarfile.DIRTYPE, **facts}


def link(target, kind=tarfile.SYMTYPE):
    return {"type": kind, "linkname": str(target)}


def tar_of(entries):
    """An entry is a content, or attributes of TarInfo, perhaps with a `content`."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        for name, entry in entries.items():
            facts = dict(entry) if isinstance(entry, dict) else {"content": entry}
            content = facts.pop("content", b"")
            content = content.encode() if isinstance(content, str) else content
            header = tarfile.TarInfo(name)
            for key, value in {"mode": 0o755, "size": len(content), **facts}.items():
                setattr(header, key, value)
            if content:
                tar.addfile(header, io.BytesIO(content))
            else:  # addfile() refuses a header that claims a size
                tar.offset += out.write(header.tobuf())
    return out.getvalue()


def programs(*names):
    """A layer with these in /bin, and their libraries."""
    paths = [shutil.which(name) or f"/usr/sbin/{name}" for name in names]
    listed = subprocess.run(["ldd", *paths], capture_output=True, text=True, check=False).stdout
    files = {path[1:]: path for path in re.findall(r"(/\S+) \(0x", listed)}
    files |= {"bin/" + pathlib.Path(path).name: path for path in paths}
    return {name: pathlib.Path(path).read_bytes() for name, path in files.items()}


def digest_of(content):
    return "sha256:" + hashlib.sha256(content).hexdigest()


def add_blob(members, kind, content):
    content = content if isinstance(content, bytes) else json.dumps(content).encode()
    members["blobs/" + digest_of(content).replace(":", "/")] = content
    return {"mediaType": OCI + kind, "digest": digest_of(content), "size": len(content)}


def layout(*layers, architecture="amd64", diff_ids=None, **config):
    """Returns the files of an OCI layout."""
    tars = [one if isinstance(one, bytes) else tar_of(one) for one in layers]
    members = {"oci-layout": '{"imageLayoutVersion": "1.0.0"}'}
    settings = {"os": "linux", "architecture": architecture, "config": config,
                "rootfs": {"type": "layers", "diff_ids": diff_ids or list(map(digest_of, tars))}}
    manifest = {"schemaVersion": 2,
                "layers": [add_blob(members, "layer.v1.tar+gzip", gzip.compress(one, 0, mtime=0))
                           for one in tars],
                "config": add_blob(members, "config.v1+json", settings)}
    index = {"schemaVersion": 2, "manifests": [add_blob(members, "manifest.v1+json", manifest)]}
    return members | {"index.json": json.dumps(index)}


def save(path, *layers, **config):
    pathlib.Path(path).write_bytes(tar_of(layout(*layers, **config)))


def save_tagged(path, images):
    """Writes what `docker save` would. `images` has a layer and a configuration for each tag."""
    members, manifest = {}, []
    for tag, (layer, config) in images.items():
        tar = layer if isinstance(layer, bytes) else tar_of(layer)
        settings = {"os": "linux", "architecture": "amd64", "config": config,
                    "rootfs": {"type": "layers", "diff_ids": [digest_of(tar)]}}
        names = ["blobs/" + add_blob(members, "", one)["digest"].replace(":", "/")
                 for one in (settings, tar)]
        manifest.append({"Config": names[0], "RepoTags": [tag], "Layers": names[1:]})
    pathlib.Path(path).write_bytes(tar_of(members | {"manifest.json": json.dumps(manifest)}))


def output_of(*words):
    return subprocess.run(words, capture_output=True, text=True, check=False).stdout


def files_of_packages(packages):
    """Returns the paths of installed packages, of all that they need, and of their settings."""
    needed = output_of("apt-cache", "depends", "--recurse", "--installed", "--important",
                       *BASE_PACKAGES, *packages)
    listed = output_of("dpkg-query", "--listfiles", *re.findall(r"(?m)^[a-z0-9].*", needed))
    paths = {pathlib.Path(one) for one in re.findall(r"(?m)^/.*", listed)}
    for one in list(paths):
        if one.parent == pathlib.Path("/etc") or one.name == "alternatives":
            paths.update(one.rglob("*"))
        elif one.suffix == ".py":
            paths.update(one.parent.glob(f"__pycache__/{one.stem}.*"))
    paths.update(one for one in pathlib.Path("/usr/bin").iterdir()
                 if one.is_symlink() and "alternatives" in str(one.readlink()))
    paths.update(map(pathlib.Path, ("/etc/passwd", "/etc/group", "/etc/ld.so.cache",
                                    "/etc/nsswitch.conf", "/var/run", "/var/lock")))
    return paths


def save_debian(path, tag, packages, trees=(), **config):
    """Saves an image as a Dockerfile would make it that installs these. They must be installed."""
    paths = files_of_packages(packages)
    for tree in map(pathlib.Path, trees):
        paths.update([tree, *tree.rglob("*")])
    paths = {one.parent.resolve() / one.name for one in paths if os.path.lexists(one)}
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        for one in sorted(paths):
            if one.name and not re.search(LEFT_OUT, str(one)):
                tar.add(one, str(one)[1:], recursive=False)
    save_tagged(path, {f"{tag}:latest": (out.getvalue(), config)})


def save_example(path, name):
    """Follows the Dockerfile of examples/payments or examples/shop."""
    text = (pathlib.Path(__file__).parents[2] / "examples" / name / "Dockerfile").read_text()
    packages = re.search(r"--no-install-recommends \\\n(.*)", text)[1].split()
    save_debian(path, name, packages, Env=re.findall("ENV (.*)", text))


def save_redis(path):
    save(path, programs("redis-server", "redis-check-aof", "sh", "find", "sync", "dd"),
         Cmd=["redis-server"], Volumes={"/data": {}}, WorkingDir="/data")


if __name__ == "__main__" and sys.argv[1:3] == ["save", "-o"]:
    if sys.argv[4:] in (["payments"], ["shop"]):
        save_example(*sys.argv[3:])
    else:
        save_redis(sys.argv[3])
