"""Makes mutants of the correct servers in servers/. Nobody chooses them: each sync is dropped, and
has its error ignored, and each pair of neighbouring steps in a toy is swapped.
"""

import ast
import fnmatch
import pathlib
import shutil
from collections.abc import Iterator

from hunts import Bug, Hunt

HERE = pathlib.Path(__file__).resolve().parent
SECONDS = 40
TOYS = ("store", "quorum")
STEPS = ("write", "fsync", "rename", "remove", "confirm")
# The sites of mutate_sync.cpp. The benchmark says if a correct server reaches one that is missing.
# `*` joins those of the loop over all files at a start.
SITES = {
    "redis": ("fdatasync-directory-after-temp-appendonly.aof.manifest",
              "fdatasync-file-appendonly.aof.incr.aof",
              "fdatasync-file-temp-appendonly.aof.manifest", "fsync-directory-after-start",
              "fsync-file-appendonly.aof.incr.aof", "fsync-file-temp-rewriteaof.aof"),
    "sqlite": ("fdatasync-directory-after-db", "fdatasync-directory-after-db-journal",
               "fdatasync-directory-after-db-wal", "fdatasync-file-db", "fdatasync-file-db-journal",
               "fdatasync-file-db-wal", "fsync-directory-*", "fsync-file-*"),
    "tallyd": ("fdatasync-file-NODE.new", "fdatasync-file-snapshot.new", "fdatasync-file-wal",
               "fdatasync-file-wal.new", "fsync-directory-after-NODE.new",
               "fsync-directory-after-snapshot.new", "fsync-directory-after-start",
               "fsync-directory-after-wal", "fsync-directory-after-wal.new", "fsync-file-*"),
}


def never_caught() -> set[str]:
    lines = (HERE / "never_caught.txt").read_text(encoding="utf-8").splitlines()
    return {line for line in lines if not line.startswith("#")}


def missing_sites(server: str, reached: list[str]) -> list[str]:
    return [site for site in reached
            if not any(fnmatch.fnmatchcase(site, listed) for listed in SITES.get(server, ()))]


def step_name(statement: ast.stmt) -> str | None:
    if not isinstance(statement, ast.Expr) or not isinstance(call := statement.value, ast.Call):
        return None
    verb, *arguments = (ast.unparse(part).rpartition(".")[2] for part in (call.func, *call.args))
    if verb not in STEPS:
        return None
    return f"fsync-{arguments[0].lower()}" if verb == "fsync" else verb


def changes_of(block: list[ast.stmt]) -> Iterator[tuple[str, list[ast.stmt]]]:
    for i, step in enumerate(block):
        if not (name := step_name(step)):
            continue
        before, after = block[:i], block[i + 1:]
        if name.startswith("fsync"):
            careless = ast.parse(f"try: {ast.unparse(step)}\nexcept OSError: pass").body
            yield f"drop-{name}", [*before, ast.Pass(), *after]
            yield f"ignore-{name}", [*before, *careless, *after]
        if after and (next_name := step_name(after[0])):
            yield f"{next_name}-before-{name}", [*before, after[0], step, *after[1:]]


def toy_mutants(source: str) -> Iterator[tuple[str, str]]:
    """Yields names and sources."""
    tree = ast.parse(source)
    for function in [node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef)]:
        for block in [value for node in ast.walk(function) for field, value in ast.iter_fields(node)
                      if field in ("body", "orelse") and isinstance(value, list)]:
            original = list(block)
            for name, block[:] in changes_of(original):
                yield f"{function.name}/{name}", ast.unparse(tree)
            block[:] = original


def mutant_hunts(folder: pathlib.Path, library: pathlib.Path) -> list[Hunt]:
    """Writes each correct server and each mutant into a directory below `folder`."""
    def add(server: str, mutant: str, file: str, text: str) -> None:
        name = f"mutant/{server}/{mutant}" if mutant else f"correct/{server}"
        shutil.copytree(HERE / "servers", folder / name)
        shutil.copy(library, folder / name)
        (folder / name / file).write_text(text, encoding="utf-8")
        hunts.append(Hunt(name, folder / name / f"{server}.txtpb",
                          (Bug(name),) if mutant else (), SECONDS))

    hunts: list[Hunt] = []
    for server in TOYS:
        source = (HERE / f"servers/toy_{server}.py").read_text(encoding="utf-8")
        for mutant, text in ("", source), *toy_mutants(source):
            add(server, mutant, f"toy_{server}.py", text)
    for server, sites in SITES.items():
        text = (HERE / f"servers/{server}.txtpb").read_text(encoding="utf-8")
        for mutant in "", *(f"{kind}-{site}" for site in sites for kind in ("drop", "ignore")):
            add(server, mutant.removesuffix("-*"), f"{server}.txtpb",
                text.replace("MUTATION=", f"MUTATION={mutant}"))
    return hunts
