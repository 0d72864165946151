#!/usr/bin/env python3
"""Writes the Debian packages tally, libtally and libtally-dev from a finished build."""

import argparse
import email.utils
import gzip
import hashlib
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
from typing import Iterator

HERE = pathlib.Path(__file__).resolve().parent
TOP = HERE.parents[1]
# What the installed CMake files look for.
DEVELOPMENT_PACKAGES = ("libprotobuf-dev", "libfmt-dev", "libssl-dev", "prometheus-cpp-dev",
                        "libsimdjson-dev", "libhttp-parser-dev", "libevent-dev", "libxxhash-dev")
MAINTAINER = "The Tally project"
PROGRAMS = {"tallyd": "one node of a Tally cluster",
            "tallyctl": "use and administer a Tally cluster",
            "tallysim": "simulate Tally clusters in which things go wrong",
            "tallycerts": "make TLS certificates for a Tally cluster"}


def run(*command: object, cwd: pathlib.Path | None = None) -> str:
    return subprocess.run([str(word) for word in command], cwd=cwd, text=True, check=True,
                          stdout=subprocess.PIPE).stdout


def pages() -> list[pathlib.Path]:
    """Returns the manual's files, with the pages beside the code to which it leaves details."""
    details = [page for folder in ("core", "net", "sim", "storage", "tools")
               for page in TOP.glob(f"{folder}/**/*.md")]
    return [*TOP.glob("*.md"), *TOP.glob("docs/**/*.*"), *details]


def put(path: pathlib.Path, content: bytes, mode: int = 0o644) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)
    path.chmod(mode)


def roff(text: str) -> str:
    return "\\&" + text.replace("\\", "\\e").replace("-", "\\-")


def manual_sections(program: pathlib.Path, command: list[str]) -> Iterator[str]:
    """Turns the --help of a command, and of all its subcommands, into roff."""
    text = run(program, *command, "--help")
    yield f'.SH "{" ".join([program.name, *command]).upper() if command else "DESCRIPTION"}"'
    is_list = False
    for line in text.splitlines():
        if re.fullmatch(r"[A-Za-z][a-z ]*:", line):
            is_list = True
            yield f".SS {line[:-1].capitalize()}"
        elif is_list and re.match(r"  \S", line):
            # The description begins in column 30, unless the term is too long for that.
            parts = re.split(r"\s{2,}|(?<=^.{27}) (?=[A-Z][a-z ])", line.strip(), maxsplit=1)
            term = roff(parts[0]).replace(",", ",\\:")  # a long list of choices may break there
            yield from (".TP", ".B " + term, *map(roff, parts[1:]))
        elif line:
            yield from [roff(line.strip())] if is_list else [roff(line), ".br"]
        else:
            is_list = False
            yield ".PP"
    listed = text.partition("\nSubcommands:\n")[2].partition("\n\n")[0]
    for subcommand in re.findall(r"^  ([a-z][\w-]*)", listed, re.M):
        yield from manual_sections(program, [*command, subcommand])


def manual(program: pathlib.Path, version: str) -> bytes:
    others = ", ".join(f"{name}(1)" for name in PROGRAMS if name != program.name)
    lines = [f'.TH {program.name.upper()} 1 "" "Tally {version}"', ".ad l", ".nh", ".SH NAME",
             f"{program.name} \\- {PROGRAMS[program.name]}", *manual_sections(program, []),
             '.SH "SEE ALSO"', f"{others}, /usr/share/doc/tally/README.md", ""]
    return gzip.compress("\n".join(lines).encode(), mtime=0)


def add_files_of_programs(root: pathlib.Path, version: str) -> None:
    for name in PROGRAMS:
        put(root / f"usr/share/man/man1/{name}.1.gz", manual(root / "usr/bin" / name, version))
        put(root / "usr/share/bash-completion/completions" / name,
            (HERE / "completion.bash").read_bytes())
    for source, target in (("tallyd.service", "lib/systemd/system/tallyd.service"),
                           ("tallyd.conf", "etc/tally/tallyd.conf"),
                           ("tallyd.default", "etc/default/tallyd")):
        put(root / target, (HERE / source).read_bytes())
    for script in "postinst", "prerm":
        put(root / "DEBIAN" / script, (HERE / script).read_bytes(), 0o755)
    put(root / "DEBIAN/conffiles", b"/etc/default/tallyd\n/etc/tally/tallyd.conf\n")
    for page in pages():
        put(root / "usr/share/doc/tally" / page.relative_to(TOP), page.read_bytes())


def library_dependencies(root: pathlib.Path) -> list[str]:
    """Returns the packages with the shared libraries that the files below `root` load."""
    loadable = [path for path in root.rglob("*") if path.is_file() and not path.is_symlink()
                and (".so" in path.name or path.parent.name == "bin")
                and path.read_bytes().startswith(b"\x7fELF")]
    if not loadable:
        return []
    # dpkg-shlibdeps expects the layout of a Debian build.
    put(root.parent / "debian/control", b"")
    (root / "DEBIAN").mkdir(exist_ok=True)
    printed = run("dpkg-shlibdeps", "-O", "--warnings=0", *loadable, cwd=root.parent)
    return printed.strip().removeprefix("shlibs:Depends=").split(", ")


def package_version(build: pathlib.Path) -> str:
    """Adds the time of the commit to Tally's version, so that apt updates to later commits."""
    version, commit = re.findall(r"Tally (\S+), commit (\S+)",
                                 run(build / "bin/tallyd", "--version"))[0]
    if not (TOP / ".git").exists():
        return str(version)
    seconds = run("git", "-c", f"safe.directory={TOP}", "-C", TOP, "log", "-1", "--format=%ct")
    return f"{version}+git{seconds.strip()}.{re.sub(r'[^A-Za-z0-9]', '.', commit)}"


def changelog(version: str) -> bytes:
    date = email.utils.formatdate((TOP / "CHANGELOG.md").stat().st_mtime, localtime=True)
    return gzip.compress(f"tally ({version}) unstable; urgency=medium\n\n"
                         "  * See /usr/share/doc/tally/CHANGELOG.md in the package tally.\n\n"
                         f" -- {MAINTAINER} <>  {date}\n".encode(), mtime=0)


def write_package(root: pathlib.Path, fields: dict[str, str], out: pathlib.Path,
                  compression: str) -> None:
    files = sorted(path for path in root.rglob("*") if path.is_file() and not path.is_symlink()
                   and path.parent != root / "DEBIAN")
    fields = {**fields, "Priority": "optional", "Maintainer": MAINTAINER,
              "Architecture": run("dpkg", "--print-architecture").strip(),
              "Installed-Size": str(sum(path.stat().st_size for path in files) // 1024)}
    put(root / "DEBIAN/control", "".join(f"{key}: {fields[key]}\n" for key in fields).encode())
    put(root / "DEBIAN/md5sums", "".join(
        f"{hashlib.md5(path.read_bytes()).hexdigest()}  {path.relative_to(root)}\n"
        for path in files).encode())
    package = out / "{Package}_{Version}_{Architecture}.deb".format(**fields)
    run("dpkg-deb", "--root-owner-group", f"-Z{compression}", "--build", root, package)
    print(package)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=pathlib.Path, help="the build directory")
    parser.add_argument("out", type=pathlib.Path, help="where to write the packages")
    parser.add_argument("--compression", default="zstd", choices=("zstd", "xz", "gzip", "none"))
    arguments = parser.parse_args()
    os.umask(0o022)
    build, out = arguments.build.resolve(), arguments.out
    out.mkdir(parents=True, exist_ok=True)
    for old in [*out.glob("tally_*.deb"), *out.glob("libtally*.deb")]:
        old.unlink()
    version = package_version(build)
    soname = (build / "lib/libtally.so").readlink().name
    shared = soname.replace(".so.", "")
    packages: list[tuple[str, str, str, list[str], str]] = [
        ("tally", "programs", "database", ["passwd"],
         "replicated counter service and its simulator\n"
         " The server tallyd, the client tallyctl, and the simulator tallysim."),
        (shared, "shared", "libs", [],
         "Tally's C interface\n Serves and simulates state machines in any language."),
        ("libtally-dev", "development", "libdevel",
         [f"{shared} (= {version})", *DEVELOPMENT_PACKAGES],
         "Tally's C++ libraries\n Headers, static libraries, CMake files and examples.")]
    with tempfile.TemporaryDirectory() as work:
        for name, component, section, depends, description in packages:
            root = pathlib.Path(work, name)
            run("env", f"DESTDIR={root}", "cmake", "--install", build, "--prefix", "/usr",
                "--component", component, "--strip")
            fields = {"Package": name, "Source": "tally", "Version": version, "Section": section,
                      "Depends": ", ".join(library_dependencies(root) + depends),
                      "Description": description}
            put(root / f"usr/share/doc/{name}/changelog.gz", changelog(version))
            if component == "programs":
                fields["Recommends"] = "python3, openssl"  # for tallycerts
                add_files_of_programs(root, version)
            elif component == "shared":
                put(root / "DEBIAN/triggers", b"activate-noawait ldconfig\n")
                put(root / "DEBIAN/shlibs",
                    f"{soname.replace('.so.', ' ')} {name} (>= {version})\n".encode())
            else:
                shutil.copytree(TOP / "examples", root / "usr/share/doc/tally/examples",
                                ignore=shutil.ignore_patterns("build", "__pycache__"))
            write_package(root, fields, out, arguments.compression)


if __name__ == "__main__":
    main()
