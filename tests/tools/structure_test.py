"""Checks rules for the source code that no compiler checks: which folder may include files of which
other folders, which names deterministic code must not use, and a few rules of style.

Prints a line `file:line: rule: what to do` for each error. The exit code is 1 if there are errors.

The script first tests itself with code samples: every rule must report the bad samples, and no rule
may report the good ones. Then it checks the source tree. If a line has to break a rule, add a
comment with the reason to this line or to the line above:

    // allow(RULE): why this is correct
"""

import collections
import pathlib
import re
import tempfile

import testing

FOLDERS = ("core", "storage", "net", "sim", "tools", "tests")
# For each folder: the folders whose files it may include.
LAYERS = {
    "core": {"core"},
    "storage": {"core", "storage"},
    "sim": {"core", "storage", "sim"},
    "net": {"core", "storage", "net"},
    "tools": {"core", "storage", "sim", "net", "tools"},
    "tests": set(FOLDERS),
}
# The folders whose code runs in the simulator. This code must be deterministic: the same inputs
# must lead to the same outputs in every build.
DETERMINISTIC = {"core", "storage", "sim", "net"}
# The one exception. Only programs may include its files.
OPERATING_SYSTEM = "net/posix/"
# This folder makes real processes deterministic, so it needs Linux and names its calls.
TRACER = "sim/programs/process/"
# Command lines and the entry points of the libraries start servers and runs, and take no part in
# them. Deterministic code includes none of them.
COMMAND_LINE = "sim/cli/"
FRONTS = ("core/cli/", "storage/cli/", "net/api/", COMMAND_LINE, "sim/api/")
# Only this part of the simulator runs the code of net/.
SERVER_LEVEL = "sim/server/"
# The library that formats metrics takes floating-point numbers. They steer nothing.
ONLY_REPORTS = ("net/server/metrics.cpp",)
# In these folders, subfolders must not include each other, not even through others.
WITHOUT_CIRCLES = ("core", "storage", "net", "sim")
# The folders of sim/, from the lowest layer to the highest. A folder that is not named belongs to
# the layer of its parent.
SIM_LAYERS = """
    page checker checker/orders checker/counters checker/html checker/objects checker/transactions
    checker/formats plan world/steps world/disk world workload workload/calls
    raft foreign tally/lemmas tally/adversary tally server replay explain shrink report
    programs/process/elf programs/process/image programs/process/tracer programs/process/base
    programs/process/files programs/process/sockets programs/process/kernel programs/process/calls
    programs/process programs/process/debugger
    programs/findings programs/models programs/config programs/search programs/story
    programs/runners programs/machines programs/nodes programs/clients programs
    cli/output cli/runner cli/flags cli/commands cli/sweep cli
    api api/testing api/simulator""".split()
# Headers that other projects include keep their paths, but belong to the layer of their code.
HOME_OF = {
    "sim/checker/calls.h": "sim/checker/objects/",
    "sim/checker/transactions.h": "sim/checker/transactions/",
    "sim/checker/jepsen.h": "sim/checker/formats/",
    "sim/checker/check_text.h": "sim/checker/formats/",
    "sim/workload/model_workload.h": "sim/workload/calls/",
}
SUBJECTS = ("sim/tally/", SERVER_LEVEL, "sim/foreign/", "sim/raft/", "sim/default_subject")
# Walls beyond the order of the layers: who, what it may not include, and why.
WALLS = [
    (("sim/world/",), ("core/node/", "core/raft/", "core/client/", "sim/checker/"),
     "sim/world/ has only its cluster.h and workload.h"),
    (("sim/programs/",), ("core/raft/", "sim/raft/", "sim/tally/", SERVER_LEVEL),
     "programs show neither a log nor members"),
    (("sim/programs/findings/", "sim/programs/models/"), (TRACER,),
     "models and findings know nothing of processes"),
    (("sim/replay/", "sim/explain/", "sim/shrink/", "sim/report/", TRACER, COMMAND_LINE), SUBJECTS,
     "this folder works for any Subject"),
    (("sim/shrink/",), ("sim/page/", "cstdio"), "shrinking prints nothing"),
    (("sim/cli/output/", "sim/cli/runner/", "sim/cli/commands/", "sim/cli/sweep/", "sim/api/"),
     ("CLI/", "sim/cli/flags/"), "each unit with CLI11 takes seconds longer"),
    (("sim/cli/", "sim/api/"), ("sim/programs/",), "a build may leave real programs out"),
]
# More files in one folder of sim/ or tools/ have more than one job.
FOLDER_FILES_MAX = 45
GENERATED_HEADERS = {"tally_commit.h"}
LINE_COLUMNS_MAX = 100
MUTANTS = "tests/checker/mutants.txt"

OS_HEADERS = re.compile(
    r"^(sys|arpa|net|netinet|linux|asm)/|"
    r"^(unistd|fcntl|pthread|signal|poll|dirent|netdb|dlfcn|sched|time|spawn|syslog|termios)\.h$|"
    r"^(csignal|ctime|filesystem|fstream|iostream)$")
THREAD_HEADERS = re.compile(
    r"^(thread|mutex|shared_mutex|atomic|condition_variable|future|semaphore|barrier|latch|"
    r"stop_token|stdatomic\.h)$")
RANDOM_HEADERS = re.compile(r"^random$")
MATH_HEADERS = re.compile(r"^(cmath|math\.h|cfenv|complex|numbers)$")

# Names that must not appear in deterministic code. Each item has the name of the rule, a regular
# expression for the forbidden names, and a text that says what to use instead.
BANNED = [
    ("clock", r"\b(system_clock|steady_clock|high_resolution_clock|file_clock|utc_clock)\b|"
              r"\b(gettimeofday|clock_gettime|timespec_get|localtime|gmtime|mktime)\s*\(|"
              r"\bstd::(time|clock)\s*\(|(?<![\w.>:])time\s*\(\s*(nullptr|NULL|0|&)|"
              r"\b__(DATE|TIME|TIMESTAMP)__\b",
     "take the time from the Clock of core/env.h"),
    ("random", r"\bstd::\w+_distribution\b|\bstd::random_device\b|\bstd::default_random_engine\b|"
               r"\bstd::(mt19937|minstd_rand|ranlux)|\bstd::(random_)?shuffle\b|\bstd::sample\b|"
               r"\bgenerate_canonical\b|(?<![\w.>])s?rand(om)?\s*\(|\b(arc4random|getrandom)\b",
     "draw by key (core/draw.h)"),
    ("thread", r"\bstd::(jthread|thread|async|this_thread)\b|\bpthread_\w+\s*\(|"
               r"(?<![\w.>])u?sleep\s*\(|\bnanosleep\s*\(",
     "one node is one logical thread; threads belong to net/posix"),
    ("environment", r"\b(secure_)?getenv\s*\(|(?<![\w.>])getpid\s*\(|\bsetlocale\s*\(",
     "pass it in as a parameter"),
    ("address", r"\bu?intptr_t\b|\bstd::(hash|less|greater)\s*<[^<>]*\*\s*>|"
                r"\bstd::(unordered_)?(multi)?(map|set)\s*<[^,<>]*\*\s*[,>]|"
                r"\bhash_code\s*\(",
     "addresses differ between runs: order and hash by id"),
    ("libm", r"\bstd::(sqrt|cbrt|pow|exp2?|expm1|log(2|10|1p)?|sin|cos|tan|atan2?|floor|ceil|round|"
             r"lround|fmod|hypot)\s*\(",
     "libm differs between systems: use integers or a table"),
]

FLOATING = re.compile(r"\b(float|double)\b")
NOT_STEERING = "// not steering"
# Finds absolute paths, such as home directories. They exist only on one person's computer, so the
# source tree must not contain them.
COMPUTER_PATH = re.compile(r"(?<![\w.}])/(home|root|Users|mnt|media|work|workspace|srv)/\w")
UNFINISHED = re.compile(r"\b(TO" r"DO|FIX" r"ME|XX" r"X|HA" r"CK)\b(?!\(#\d+\))")


def blank_out(text):
    """Replaces comments and the contents of literals by spaces, but keeps line breaks, so that
    line numbers stay correct.
    """
    pattern = re.compile(
        r'R"(?P<delimiter>[^()\\\s]{0,16})\(.*?\)(?P=delimiter)"|//[^\n]*|/\*.*?\*/|'
        r'"(?:\\.|[^"\\\n])*"|(?<![0-9a-fA-F])\'(?:\\.|[^\'\\\n])+\'', re.S)
    return pattern.sub(lambda match: re.sub(r"[^\n]", " ", match.group()), text)


def layer_in_sim(path):
    """Returns the position of the file's folder in SIM_LAYERS, or -1."""
    path = HOME_OF.get(path, path)
    folders = [name for name in SIM_LAYERS if path.startswith(f"sim/{name}/")]
    return SIM_LAYERS.index(max(folders, key=len)) if folders else -1


class Source:
    """One C++ file: its original lines, and its code without comments and contents of literals."""

    def __init__(self, path, text):
        self.path = path
        self.folder = path.split("/")[0]
        self.name = path.split("/")[-1]
        self.directory = path.rpartition("/")[0]
        self.is_deterministic = (self.folder in DETERMINISTIC
                                 and not path.startswith((OPERATING_SYSTEM, TRACER, *FRONTS)))
        self.lines = text.split("\n")
        self.code = blank_out(text)
        self.code_lines = self.code.split("\n")
        self.includes = []  # each item is (line, name, quoted)
        for number, line in enumerate(self.lines, 1):
            match = re.match(r'\s*#\s*include\s*(["<])([^">]+)[">]', line)
            if match:
                self.includes.append((number, match.group(2), match.group(1) == '"'))

    def line_of(self, offset):
        return self.code.count("\n", 0, offset) + 1


class Checker:
    def __init__(self, top):
        self.top = top
        self.findings = []
        self.sources = {}

    def report(self, path, line, rule, remedy, lines=()):
        marker = re.compile(rf"allow\({re.escape(rule)}\): \S")
        if any(marker.search(lines[i]) for i in (line - 1, line - 2) if 0 <= i < len(lines)):
            return
        self.findings.append((path, line, rule, remedy))

    def run(self):
        for folder in FOLDERS:
            for path in sorted((self.top / folder).rglob("*")):
                if path.suffix in (".h", ".cpp"):
                    name = path.relative_to(self.top).as_posix()
                    self.sources[name] = Source(name, path.read_text(encoding="utf-8"))
        for source in self.sources.values():
            self.check_includes(source)
            self.check_house_rules(source)
            if source.is_deterministic:
                self.check_determinism(source)
        self.check_circles()
        self.check_folders()
        self.check_raft_is_plain()
        self.check_texts()
        self.check_mutants()
        return sorted(set(self.findings))

    # ---- Includes ----

    def check_includes(self, source):
        for line, name, quoted in source.includes:
            def report(rule, remedy):
                self.report(source.path, line, rule, remedy, source.lines)
            folder = name.split("/")[0]
            if quoted and name in GENERATED_HEADERS:
                if not source.path.startswith(("tools/", "tests/", *FRONTS)):
                    report("include-direction", f"{name} is for tools and tests")
            elif quoted and (folder not in LAYERS or "/" not in name or ".." in name):
                report("include-path", f'include it from the top of the tree: "folder/{name}"')
            elif quoted and folder == "net" and source.path.startswith(SERVER_LEVEL):
                if name.startswith("net/posix/"):
                    report("include-direction", "the simulator has its own Platform")
            elif source.is_deterministic and name.startswith(FRONTS):
                report("include-direction", f"{name} is for command lines")
            elif quoted and folder not in LAYERS[source.folder]:
                allowed = ", ".join(sorted(LAYERS[source.folder]))
                report("include-direction", f"{source.folder}/ may include only {allowed}")
            if source.folder == "net" and source.is_deterministic and name.startswith(
                    OPERATING_SYSTEM):
                report("os-header", f"{name} reaches past the seam: go through Platform")
            for who, what, why in WALLS:
                if source.path.startswith(who) and name.startswith(what):
                    report("include-direction", why)
            if 0 <= layer_in_sim(source.path) < layer_in_sim(name):
                report("include-direction", f"{name} is in a layer above {source.directory}/")
            if quoted or not source.is_deterministic:
                continue
            if OS_HEADERS.search(name):
                report("os-header", f"<{name}> reaches past the seam: go through core/env.h, or "
                                    "through Platform in net/")
            if THREAD_HEADERS.search(name):
                report("thread", f"<{name}>: one node is one logical thread; see net/posix")
            if RANDOM_HEADERS.search(name):
                report("random", f"<{name}>: draw by key (core/draw.h)")
            if MATH_HEADERS.search(name):
                report("libm", f"<{name}> differs between systems: use integers or a table")

    def check_circles(self):
        """Reports each include that leads from a subfolder back to itself through others."""
        edges = [(source, line, name.rpartition("/")[0])
                 for source in self.sources.values() if source.folder in WITHOUT_CIRCLES
                 for line, name, quoted in source.includes
                 if quoted and name != "net/tcp/net.pb.h"]  # a library of its own, below all net/
        edges = [edge for edge in edges if edge[2] != edge[0].directory]
        reaches = {}
        for source, _, target in edges:
            reaches.setdefault(source.directory, set()).add(target)
        for middle in reaches:
            for targets in reaches.values():
                if middle in targets:
                    targets |= reaches[middle]
        for source, line, target in edges:
            if source.directory in reaches.get(target, ()):
                self.report(source.path, line, "include-circle",
                            f"{target}/ depends on {source.directory}/", source.lines)

    def check_folders(self):
        counts = collections.Counter(
            path.parent.relative_to(self.top).as_posix() for folder in ("sim", "tools")
            for path in (self.top / folder).rglob("*") if path.is_file() and path.suffix != ".pyc")
        for folder, count in counts.items():
            if count > FOLDER_FILES_MAX:
                self.report(folder, 1, "folder-size",
                            f"{count} files, at most {FOLDER_FILES_MAX}: split it by their jobs")
            if folder.startswith("sim/") and layer_in_sim(f"{folder}/") < 0:
                self.report(folder, 1, "no-layer", "give this folder its place in SIM_LAYERS")

    def check_raft_is_plain(self):
        """Checks that no file in core/raft/ includes protobuf, either directly or through
        another header.
        """
        for source in self.sources.values():
            if not source.path.startswith("core/raft/"):
                continue
            for line, name, _ in source.includes:
                through = self.path_to_protobuf(name, {source.path})
                if through:
                    self.report(source.path, line, "raft-protobuf",
                                "Raft and its log see plain structs and opaque bytes, but this "
                                f"includes {' -> '.join(through)}", source.lines)

    def path_to_protobuf(self, name, seen):
        if name.endswith(".pb.h") or name.startswith("google/protobuf/"):
            return [name]
        if name in seen or name not in self.sources:
            return None
        seen.add(name)
        for _, inner, _ in self.sources[name].includes:
            through = self.path_to_protobuf(inner, seen)
            if through:
                return [name] + through
        return None

    # ---- Determinism ----

    def check_determinism(self, source):
        for number, code in enumerate(source.code_lines, 1):
            for rule, pattern, remedy in BANNED:
                match = re.search(pattern, code)
                if match:
                    self.report(source.path, number, rule, f"`{match.group().strip()}`: {remedy}",
                                source.lines)
            if (FLOATING.search(code) and NOT_STEERING not in source.lines[number - 1]
                    and source.path not in ONLY_REPORTS):
                self.report(source.path, number, "floating-point",
                            "use integers; what only reports says so at the end of the line: "
                            f"{NOT_STEERING}", source.lines)
            if source.folder != "sim" and re.search(r"\bthrow\b(?!\s*\(\s*\))", code):
                self.report(source.path, number, "exception",
                            "expected outcomes are values, broken invariants are CHECKs",
                            source.lines)
        self.check_unordered(source)

    def check_unordered(self, source):
        """Reports loops over unordered containers, because their order may differ from build to
        build. Finds containers that are declared in this file or in a header of the same folder.
        """
        names = set()
        for other in self.sources.values():
            if other is source or (other.directory == source.directory
                                   and other.name.endswith(".h")):
                names |= unordered_names(other.code)
        if not names:
            return
        one = "(" + "|".join(sorted(names)) + ")"
        loops = rf"\bfor\s*\([^;{{}}]*?[^:]:(?!:)\s*[\w.>*()\-]*?\b{one}\s*\)"
        begins = rf"\b{one}\s*(\.|->)\s*c?begin\s*\("
        for match in re.finditer(f"{loops}|{begins}", source.code):
            name = match.group(1) or match.group(2)
            self.report(source.path, source.line_of(match.end() - 1), "unordered-iteration",
                        f"the order of `{name}` differs between libraries: keep it sorted, or "
                        "iterate over something that is", source.lines)

    # ---- House rules ----

    def check_house_rules(self, source):
        if source.name.endswith(".h") and "#pragma once" not in source.lines:
            self.report(source.path, 1, "pragma-once", "a header has a line `#pragma once`")
        if source.folder == "tests":
            return
        for number, code in enumerate(source.code_lines, 1):
            if re.search(r"(?<![\w.>])assert\s*\(", code):
                self.report(source.path, number, "assert",
                            "CHECK (core/check.h) is on in every build; assert is not",
                            source.lines)

    def check_texts(self):
        """Checks the rules that apply to all text files, not only to C++."""
        paths = [path for folder in FOLDERS + ("scenarios", ".ci")
                 for path in (self.top / folder).rglob("*") if path.is_file()]
        paths += [path for path in self.top.iterdir() if path.is_file() and path.name != ".git"]
        for path in sorted(paths):
            name = path.relative_to(self.top).as_posix()
            if "__pycache__" in name:
                continue
            try:
                lines = path.read_text(encoding="utf-8").split("\n")
            except UnicodeDecodeError:
                continue
            is_source = (path.suffix in (".h", ".cpp", ".proto", ".py", ".sh", ".cmake")
                         or name in ("dev", ".ci/run") or path.name == "CMakeLists.txt")
            for number, line in enumerate(lines, 1):
                if is_source and len(line) > LINE_COLUMNS_MAX:
                    self.report(name, number, "line-length",
                                f"{len(line)} columns, at most {LINE_COLUMNS_MAX}", lines)
                if UNFINISHED.search(line):
                    self.report(name, number, "unfinished",
                                "finish it, or name an issue: TO" "DO(#12)", lines)
                if COMPUTER_PATH.search(line):
                    self.report(name, number, "computer-path",
                                "this path exists on one computer: make it relative", lines)
                if path.suffix == ".proto" and re.search(r"^\s*map\s*<", line):
                    self.report(name, number, "proto-map",
                                "map fields have no order on the wire: repeat a message", lines)

    def check_mutants(self):
        """Checks that each line that `./dev mutants` changes still exists in the source code. That
        command is too slow for CI, so nobody else would notice.
        """
        if not (self.top / MUTANTS).exists():
            return
        code = []
        for number, line in enumerate((self.top / MUTANTS).read_text("utf-8").split("\n"), 1):
            if line.startswith("sim/"):
                source = self.sources.get(line)
                code = [one.strip() for one in source.lines] if source else []
            elif line.startswith("-") and code.count(line[1:].strip()) != 1:
                self.report(MUTANTS, number, "stale-mutant",
                            "this line must occur exactly once in its file: update the entry")


def unordered_names(code):
    """Returns the names of all variables, members and parameters whose type is an unordered
    container. Also finds types that are aliases of such a container.
    """
    names, types = set(), [r"\bstd::unordered_\w+"]
    while types:
        for match in re.finditer(rf"(using\s+(\w+)\s*=\s*)?{types.pop()}\b", code):
            end = match.end()
            if code[end:end + 1] == "<":
                depth = 0
                while end < len(code):
                    depth += {"<": 1, ">": -1}.get(code[end], 0)
                    end += 1
                    if depth == 0:
                        break
            declared = re.match(r"\s*[&*]?\s*(\w+)\s*[;={,)]", code[end:])
            if match.group(2):
                types.append(rf"\b{match.group(2)}")
            elif declared:
                names.add(declared.group(1))
    return names


# ---- Self-test ----------------------------------------------------------------------------------

# The self-test runs the checks on these bad files. Each entry gives a file's path, its content, and
# the rules that must reject it. Headers get `#pragma once` automatically.
BAD = [
    ("core/a.cpp", '#include "storage/log.h"', ["include-direction"]),
    ("storage/a.cpp", '#include "sim/world/world.h"', ["include-direction"]),
    ("sim/a.cpp", '#include "net/posix/loop.h"', ["include-direction"]),
    ("sim/workload/a.cpp", '#include "sim/explain/explain.h"', ["include-direction"]),
    ("sim/plan/a.cpp", '#include "sim/world/run.h"', ["include-direction"]),
    ("sim/world/a.cpp", '#include "sim/workload/counters.h"', ["include-direction"]),
    ("sim/world/a.cpp", '#include "core/node/node.h"', ["include-direction"]),
    ("sim/world/a.cpp", '#include "core/raft/members.h"', ["include-direction"]),
    ("sim/world/a.cpp", '#include "sim/raft/raft_host.h"', ["include-direction"]),
    ("sim/programs/a.cpp", '#include "sim/raft/raft_host.h"', ["include-direction"]),
    ("sim/programs/models/a.cpp", '#include "sim/programs/process/machine.h"',
     ["include-direction"]),
    ("sim/programs/models/a.cpp", '#include "sim/programs/config/a.h"', ["include-direction"]),
    ("sim/programs/nodes/a.cpp", '#include "sim/programs/a.h"', ["include-direction"]),
    ("sim/checker/counters/a.cpp", '#include "sim/checker/jepsen.h"', ["include-direction"]),
    ("sim/checker/orders/a.cpp", '#include "sim/checker/counters/a.h"', ["include-direction"]),
    ("sim/programs/process/files/a.cpp", '#include "sim/programs/process/kernel/kernel.h"',
     ["include-direction"]),
    ("sim/shrink/a.cpp", '#include "sim/report/a.h"', ["include-direction"]),
    ("sim/replay/a.cpp", '#include "sim/tally/a.h"', ["include-direction"]),
    ("sim/cli/output/a.cpp", '#include "sim/cli/runner/a.h"', ["include-direction"]),
    ("sim/cli/sweep/a.cpp", '#include "sim/cli/flags/a.h"', ["include-direction"]),
    ("sim/cli/a.cpp", '#include "sim/api/simulate.h"', ["include-direction"]),
    ("sim/report/a.cpp", '#include "core/cli/terminal.h"', ["include-direction"]),
    ("core/cli/a.cpp", '#include "sim/world/a.h"', ["include-direction"]),
    ("sim/cli/a.cpp", '#include "sim/programs/a.h"', ["include-direction"]),
    ("sim/shrink/a.cpp", "#include <cstdio>", ["include-direction"]),
    ("sim/new/a.cpp", "", ["no-layer"]),
    ("net/a.cpp", '#include "sim/world/world.h"', ["include-direction"]),
    ("core/a.cpp", '#include "tally_commit.h"', ["include-direction"]),
    ("tools/a.cpp", '#include "tests/fixture.h"', ["include-direction"]),
    ("sim/world/a.cpp", '#include "sim/tally/tally_host.h"', ["include-direction"]),
    ("core/a.cpp", '#include "log.h"', ["include-path"]),
    ("core/a.cpp", '#include "../core/raft/log.h"', ["include-path"]),
    ("core/a.cpp", "#include <unistd.h>", ["os-header"]),
    ("storage/a.cpp", "#include <sys/stat.h>", ["os-header"]),
    ("net/tcp/a.cpp", "#include <sys/socket.h>", ["os-header"]),
    ("net/tcp/a.cpp", '#include "net/posix/loop.h"', ["os-header"]),
    ("net/server/a.cpp", "std::thread worker;", ["thread"]),
    ("core/a.h", "#include <mutex>", ["thread"]),
    ("sim/a.cpp", "#include <atomic>", ["thread"]),
    ("sim/a.cpp", "std::thread worker;", ["thread"]),
    ("sim/a.cpp", "#include <random>", ["random"]),
    ("sim/a.cpp", "std::uniform_int_distribution<int> die;", ["random"]),
    ("sim/a.cpp", "std::mt19937_64 engine;", ["random"]),
    ("core/a.cpp", "int x = rand() % 6;", ["random"]),
    ("core/a.cpp", "int x = std::rand();", ["random"]),
    ("sim/a.cpp", "std::shuffle(v.begin(), v.end(), g);", ["random"]),
    ("core/a.cpp", "auto t = std::chrono::steady_clock::now();", ["clock"]),
    ("core/a.cpp", "auto t = time(nullptr);", ["clock"]),
    ("storage/a.cpp", "clock_gettime(CLOCK_MONOTONIC, &t);", ["clock"]),
    ("sim/a.cpp", 'const char* home = getenv("HOME");', ["environment"]),
    ("sim/a.cpp", "std::map<Node*, int> m;", ["address"]),
    ("sim/a.cpp", "auto h = std::hash<Node*>{}(n);", ["address"]),
    ("sim/a.cpp", "auto h = reinterpret_cast<uintptr_t>(n);", ["address"]),
    ("sim/a.cpp", "#include <cmath>", ["libm"]),
    ("sim/a.cpp", "auto x = std::sqrt(y);", ["libm"]),
    ("sim/a.cpp", "double share = 0;", ["floating-point"]),
    ("core/a.cpp", "float f(int x);", ["floating-point"]),
    ("core/a.cpp", 'throw std::runtime_error("x");', ["exception"]),
    ("sim/a.cpp", "std::unordered_map<int, std::vector<int>> m;\n"
                  "void f() { for (auto& x : m) g(x); }", ["unordered-iteration"]),
    ("sim/a.cpp", "using T = std::unordered_set<int>;\n"
                  "void f(const T& s) {\n  auto i = s.begin();\n}", ["unordered-iteration"]),
    ("core/raft/raft.cpp", '#include "core/wire/wire.pb.h"', ["raft-protobuf"]),
    ("core/raft/log.h", "#include <google/protobuf/message.h>", ["raft-protobuf"]),
    ("core/a.h", "int x;", ["pragma-once"]),
    ("tools/a.cpp", "assert(x == 1);", ["assert"]),
    ("core/a.cpp", "// " + "x" * 98, ["line-length"]),
    ("tools/dev/a.py", "# TO" "DO later", ["unfinished"]),
    ("README.md", "FIX" "ME: write this", ["unfinished"]),
    ("README.md", "cd /ho" "me/someone/tally", ["computer-path"]),
    (MUTANTS, "sim/a.cpp\n-int gone;\n+int changed;", ["stale-mutant"]),
    ("core/a.proto", "  map<string, int64> values = 1;", ["proto-map"]),
    # A comment `// allow(rule): reason` suppresses an error only if it names the right rule and
    # gives a reason. The first example has no reason, and the second names the wrong rule.
    ("sim/a.cpp", "double share = 0;  // allow(floating-point):", ["floating-point"]),
    ("sim/a.cpp", "double share = 0;  // allow(libm): printed only", ["floating-point"]),
]

GOOD = [
    ("core/a.cpp", '#include "core/raft/log.h"\n#include "core/wire/wire.pb.h"\n#include <chrono>'),
    ("storage/a.cpp", '#include "core/env.h"\n#include "storage/a.h"'),
    ("net/posix/a.cpp", '#include <sys/epoll.h>\n#include <thread>\nauto t = time(nullptr);'),
    ("tools/a.cpp", '#include "sim/a.h"\n#include "net/b.h"\n#include "tally_commit.h"'),
    ("core/a.cpp", '// std::thread and rand() are banned\nconst char* s = "getenv(time(0))";'),
    ("core/a.cpp", "LogTime log_time();\nTime time();\nint operand(int);\nx.rand(1);"),
    ("core/a.cpp", "int64_t big = 1'000'000; double share = 0;  // not steering"),
    ("core/a.cpp", "// allow(address): the value is only printed\nauto h = uintptr_t{0};"),
    ("core/a.cpp", 'auto s = R"(#include <thread> " rand( )";\nstatic_assert(sizeof(int) == 4);'),
    ("sim/a.cpp", "std::unordered_map<int, int> m;\nstd::map<int, int> sorted;\n"
                  "void f() { for (auto& x : sorted) m[x.first] = m.size(); }\n"
                  "bool g() { return m.find(1) == m.end(); }"),
    ("core/raft/raft.cpp", '#include "core/wire/message.h"'),
    ("tests/a.cpp", "assert(true);\n#include <random>"),
    ("README.md", "TO" "DO(#12) is tracked; /var/lib/tally is not a person's. " + "x" * 200),
]


def findings_of(path, text):
    with tempfile.TemporaryDirectory() as directory:
        file = pathlib.Path(directory) / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text, encoding="utf-8")
        return Checker(pathlib.Path(directory)).run()


def self_test():
    failures = []
    for path, text, rules in BAD:
        if path.endswith(".h") and rules != ["pragma-once"]:
            text = "#pragma once\n" + text
        fired = sorted({finding[2] for finding in findings_of(path, text)})
        if fired != rules:
            failures.append(f"{path}: {text!r}: wanted {rules}, got {fired}")
    for path, text in GOOD:
        for finding in findings_of(path, text):
            failures.append(f"{path}: {text!r}: wanted nothing, got {finding}")
    # Some of our coding rules can only be checked by reading a file together with the headers that
    # it includes. Test these rules on a small, temporary source tree.
    with tempfile.TemporaryDirectory() as directory:
        core = pathlib.Path(directory) / "core"
        (core / "raft").mkdir(parents=True)
        (core / "wire").mkdir()
        # Write a test file that loops over `m_`, which its header declares as an unordered_set. Our
        # coding rules forbid loops over unordered containers, so the script must report this loop.
        (core / "raft" / "raft.cpp").write_text(
            '#include "core/raft/raft.h"\nint f() { for (int x : m_) g(x); }')
        # This sample deliberately breaks the rule that Raft code must not include protobuf. It
        # includes protobuf indirectly, through codec.h.
        (core / "raft" / "raft.h").write_text(
            '#pragma once\n#include "core/wire/codec.h"\nstd::unordered_set<int> m_;')
        (core / "wire" / "codec.h").write_text('#pragma once\n#include "core/wire/wire.pb.h"')
        fired = [finding[:3] for finding in Checker(pathlib.Path(directory)).run()]
        wanted = [("core/raft/raft.cpp", 1, "raft-protobuf"),
                  ("core/raft/raft.cpp", 2, "unordered-iteration"),
                  ("core/raft/raft.h", 2, "raft-protobuf")]
        if fired != wanted:
            failures.append(f"two files: wanted {wanted}, got {fired}")
    with tempfile.TemporaryDirectory() as directory:
        for here, there in (("", "b/"), ("b/", "c/"), ("c/", ""), ("d/", "b/")):
            folder = pathlib.Path(directory) / "core" / here
            folder.mkdir(parents=True)
            (folder / "x.cpp").write_text(f'#include "core/{there}x.h"')
        fired = [finding[0] for finding in Checker(pathlib.Path(directory)).run()]
        if fired != ["core/b/x.cpp", "core/c/x.cpp", "core/x.cpp"]:
            failures.append(f"a circle of three folders: got {fired}")
    with tempfile.TemporaryDirectory() as directory:
        for name, count in ("tools", FOLDER_FILES_MAX + 1), ("tools/a", FOLDER_FILES_MAX):
            pathlib.Path(directory, name).mkdir()
            for number in range(count):
                pathlib.Path(directory, name, f"{number}.txt").touch()
        fired = [finding[:3] for finding in Checker(pathlib.Path(directory)).run()]
        if fired != [("tools", 1, "folder-size")]:
            failures.append(f"a full folder: got {fired}")
    return failures


def test_the_rules_report_only_the_bad_samples():
    failures = self_test()
    assert not failures, "\n".join(failures)


def test_the_source_tree_keeps_the_rules():
    assert sum(path.is_file() for path in (testing.TOP / "tests").iterdir()) <= 8
    findings = Checker(testing.TOP).run()
    assert not findings, "\n".join("{}:{}: {}: {}".format(*finding) for finding in findings)
