#!/usr/bin/env python3
"""Makes small container images from the programs of this computer.

As a program, it stands in for `docker build` and `docker save -o FILE`, with an image that has
what the Dockerfile of examples/ci or examples/payments would install.
"""

import gzip
import hashlib
import io
import json
import pathlib
import re
import shutil
import subprocess
import sys
import tarfile

OCI = "application/vnd.oci.image."
USERS = {"etc/passwd": "root:x:0:0::/root:/bin/sh\nstore:x:70:71::/var/store:/bin/sh\n",
         "etc/group": "root:x:0:\nstore:x:71:\nstaff:x:50:other,store\n"}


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
            tar.addfile(header, io.BytesIO(content) if content else None)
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


def save_payments(path):
    layer = programs("sh", "rm", "locale", "redis-server", "redis-cli")
    layer |= {"etc/passwd": "root:x:0:0::/:/bin/sh\npostgres:x:70:70::/:/bin/sh\n",
              "var/lib/postgresql": folder(uid=70), "usr/bin/python3": link("python3.11")}
    packages = "psycopg2", "redis", "async_timeout", "deprecated", "packaging", "wrapt"
    trees = ["lib/postgresql/15", "share/postgresql/15", "lib/python3.11",
             *(f"lib/python3/dist-packages/{name}" for name in packages)]
    files = [pathlib.Path("/usr/bin/python3.11"), pathlib.Path("/usr/share/zoneinfo/UTC"),
             *(one for tree in trees for one in pathlib.Path("/usr", tree).rglob("*")
               if one.is_file() and not re.search("llvm|bitcode|/config-|/test/", str(one)))]
    code = [one for one in files if one.suffix == ".so" or one.parent.name == "bin"]
    listed = subprocess.run(["ldd", *code], capture_output=True, text=True, check=False).stdout
    files += map(pathlib.Path, sorted(set(re.findall(r"(/\S+) \(0x", listed))))
    layer |= {str(one)[1:]: {"content": one.read_bytes(), "mtime": int(one.stat().st_mtime)}
              for one in files}
    search_path = "PATH=/usr/lib/postgresql/15/bin:/usr/bin:/bin"
    save_tagged(path, {"payments:latest": (layer, {"Env": [search_path]})})


def save_redis(path):
    save(path, programs("redis-server", "redis-check-aof", "sh", "find", "sync", "dd"),
         Cmd=["redis-server"], Volumes={"/data": {}}, WorkingDir="/data")


if __name__ == "__main__" and sys.argv[1:3] == ["save", "-o"]:
    (save_payments if sys.argv[4:] == ["payments"] else save_redis)(sys.argv[3])
