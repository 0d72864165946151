"""Tests the Markdown pages: their links, and their examples.

A `console` block is run. All such blocks of a page share one shell, in an empty directory. A line
that begins with `$ ` is a command. It must exit with 0, or with N if it ends in `# exit code N`.
The lines after it are its whole stdout, of which only commits and real times may vary. Numbers may
vary too if the simulator runs real programs, whose runs depend on the computer, or if the command
has the comment `# numbers vary`. In `./dev tutorial`, the pages get today's
output. After the comment `<!-- needs a cluster -->`, the three nodes of docs/counter/operations.md
run.

An `sh` block takes too long, or needs the checkout. Its commands and flags must exist.

TALLY_PAGE selects a page, such as docs/counter/redis.md.
"""

import difflib
import functools
import os
import pathlib
import platform
import re
import shlex
import signal
import subprocess
import tempfile
import unittest

from cluster import free_ports
from wrapping import unwrapped
import testing
from testing import TOP

FENCE = re.compile(r"^```([^\n]*)\n(.*?)^```$", re.S | re.M)
# A command goes on after a backslash, and through a here-document.
STEP = re.compile(r"^\$ ([^\n]*<<END\n.*?^END|(?:[^\n]*\\\n)*[^\n]*)\n(.*?)(?=^\$ |\Z)",
                  re.S | re.M)
PORT = re.compile(r"\b(?:808[1-9]|809[0-9]|638[1-9]|910[1-9])\b")
SOURCE_PATH = re.compile(r"`((?:core|storage|net|sim|tools|tests|bench|examples|scenarios)"
                         r"/[\w/.-]+)`")
# The first alternative skips the addresses of other projects' manuals.
MANUAL_PATH = re.compile(r"https?://\S+|\b(docs/[\w/-]+\.(?!py)\w+)(?:#([\w-]+))?")
# The programs in examples that the build does not need.
TOOL = re.compile(r"\b(?:redis-server|redis-cli|curl|go(?= test))\b")
NAMED_PAGES = os.environ.get("TALLY_PAGE", "").split()
REWRITES = testing.REWRITES
README_WORDS_MAX = 900
MANUAL_WORDS_MAX = 50_000
COMMIT = re.compile(r"(?<=commit )(?:[0-9a-f]{7,}|unknown)(?:-dirty)?")
PROGRESS = re.compile(r"^tallysim: \[\d+:\d+\].*\n", re.M)
REAL_TIMES = re.compile(r"[\d,]+ ms real|[\d.,]+ s of CPU|in [\d.]+ s:|[\d,]+ kB|\d+ % of the CPU")
LANES = r"^(n\d +[-x=~*p]+| +0 s .*| +(\^ )?violation at .*)\n"
NUMBERS = re.compile(LANES + r"|^(faults that|gaps:|note:|remark:).*\n|"
                     r"digest \w+|\b[0-9a-f]{8,}\b|[\d., ]", re.M)
SEPARATOR = "--- exit code "
# The verbs of ./dev without their builds. `listening` waits for the nodes that were just started.
PRELUDE = f"""
function ./dev() {{
  case $1 in
    sim) tallysim run "${{@:2}}" ;;
    sweep) tallysim "$@" ;;
    certs) python3 -B {shlex.quote(str(TOP / "tools/dev/certs.py"))} "${{@:2}}" ;;
    *) return 127 ;;
  esac
}}
listening() {{
  for _ in $(seq 300); do (: <"/dev/tcp/127.0.0.1/$1") 2>/dev/null && return; sleep 0.1; done
}}
"""


def all_files(pattern):
    folders = [path for path in TOP.iterdir() if path.is_dir() and path.name[0] != "."
               and not testing.is_build_folder(path)]
    paths = [*TOP.glob(pattern), *(path for one in folders for path in one.rglob(pattern))]
    return sorted(path for path in paths if path.is_file() and path.suffix != ".pyc")


def blocks(text, kind):
    return [body for label, body in FENCE.findall(text) if label == kind]


def anchors(page):
    headings = re.findall(r"^#+ (.*)$", FENCE.sub("", page.read_text("utf-8")), re.M)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def dead_links(page):
    text = FENCE.sub("", page.read_text("utf-8"))
    for link in re.findall(r"\]\(([^)\s]+)\)", re.sub(r"`[^`\n]*`", "", text)):
        if re.match(r"\w+:", link):
            continue
        path, _, anchor = link.partition("#")
        target = page.parent / path if path else page
        if not target.exists() or (anchor and anchor not in anchors(target)):
            yield f"dead link: {link}"
    for path in SOURCE_PATH.findall(text):
        if not (TOP / path).exists():
            yield f"no such file: {path}"


def dead_references_of_alerts():
    text = " ".join((TOP / "docs/monitoring/alerts.yml").read_text("utf-8").split())
    for heading, page in re.findall(r'(?:see|section) "([^"]+)"(?: in (docs/\S+\.md))?', text):
        if not page or f"# {heading}\n" not in (TOP / page).read_text("utf-8"):
            yield heading


def dead_manual_paths(file):
    text = file.read_text("utf-8", errors="replace")
    for path, anchor in MANUAL_PATH.findall(text) if "docs/" in text else []:
        if not (TOP / path).exists() or (anchor and anchor not in anchors(TOP / path)):
            yield f"{path}#{anchor}" if anchor else path


def test_all_files_name_only_pages_that_exist():
    dead = [f"{file.relative_to(TOP)}: {path}"
            for file in all_files("*") for path in dead_manual_paths(file)]
    assert not dead, "the manual has no such page or heading:\n" + "\n".join(dead)


def test_the_index_lists_every_page():
    index = TOP / "docs/README.md"
    links = [(" ".join(text.split()), (index.parent / path).resolve())
             for text, path in re.findall(r"\[([^]]+)\]\(([^)#]+)", index.read_text("utf-8"))]
    missing = set(index.parent.rglob("*.md")) - {page for _, page in links} - {index}
    assert not missing, f"docs/README.md does not list {sorted(map(str, missing))}"
    for text, page in links:
        title = re.search(r"^# (.*)$", page.read_text("utf-8"), re.M)[1]
        assert text == title, f"docs/README.md calls a page '{text}', but its title is '{title}'"


def test_the_readme_is_short():
    count = len((TOP / "README.md").read_text("utf-8").split())
    assert count <= README_WORDS_MAX, f"README.md has {count} words; move some to the manual"


def test_the_manual_is_short():
    pages = [*TOP.glob("*.md"), *TOP.glob("docs/**/*.md")]
    count = sum(len(page.read_text("utf-8").split()) for page in pages)
    assert count <= MANUAL_WORDS_MAX, f"the manual has {count} words; move details to their code"


def test_each_field_of_a_cluster_file_has_a_valid_example():
    proto = "sim/programs/config/cluster.proto"
    source = (TOP / proto).read_text("utf-8")
    sections = (TOP / "docs/reference/cluster-file.md").read_text("utf-8").split("\n## ")[1:]
    for message, section in zip((".Nodes", ".Clients", ""), sections):
        body = source.split(f"message {message[1:]} {{")[1].split("\n  }")[0] if message \
            else source.rpartition("\n  }")[2]
        examples = re.findall(r"^\| `((\w+)[^`]*)`", section, re.M)
        fields = set(re.findall(r"(\w+) = \d", body)) - {"nodes", "clients", "default"}
        assert not (odd := fields ^ {name for _, name in examples}), f"cluster-file.md: {odd}"
        subprocess.run(["protoc", f"--encode=tally.sim.ClusterFile{message}", proto], cwd=TOP,
                       input=" ".join(text for text, _ in examples).encode(), check=True,
                       stdout=subprocess.DEVNULL)


@functools.cache
def help_text(*command):
    return subprocess.run(command, text=True, capture_output=True, check=False, cwd=TOP).stdout


def unknown_words(page):
    for line in "".join(blocks(page.read_text("utf-8"), "sh")).replace("\\\n", "").splitlines():
        words = shlex.split(line, comments=True)
        if words[:1] == ["./dev"]:
            listed = rf"\n  (\w+, )*{re.escape(words[1])}[ ,\n]"
            if words[1] != "help" and not re.search(listed, help_text("./dev", "help")):
                yield f"./dev has no verb {words[1]}"
        elif words and (program := pathlib.Path(words[0]).name) in (
                "tallyd", "tallyctl", "tallysim"):
            known = help_text(program, "--help")
            for verb in [word for word in words[1:] if f"\n  {word} " in known and word[0] != "-"]:
                known += help_text(program, verb, "--help")
            yield from (f"{program} has no flag {word}" for word in words
                        if word.startswith("--") and not re.search(rf"{word}(?![\w-])", known))


def commands_of(text, label):
    return [command for command, _ in STEP.findall("".join(blocks(text, label)))]


def wanted_code(command):
    wanted = re.search(r"#.*exit code (\d+)$", command)
    return wanted[1] if wanted else "0"


def with_output(text, label, commands, outputs, unsteady):
    """Returns `text` with these steps in its blocks, unless they differ only in what may vary."""
    steps = zip(commands, outputs, strict=True)

    def step(shown):
        command, printed = next(steps)
        printed = PROGRESS.sub("", COMMIT.sub("...", printed))
        real = f"$ {command}\n" + "".join(line.rstrip() + "\n" for line in printed.splitlines())
        varies = NUMBERS if "# numbers vary" in command else unsteady
        old, new = ("".join(varies.sub("", unwrapped(one)).split()) for one in (shown[0], real))
        return shown[0] if old == new else real

    return FENCE.sub(lambda block: f"```{label}\n{STEP.sub(step, block[2])}```"
                     if block[1] == label else block[0], text)


def outdated(page, real):
    """Returns how the page differs from its text `real`, or "". TALLY_REWRITE writes that."""
    difference = "".join(difflib.unified_diff(page.read_text("utf-8").splitlines(True),
                                              real.splitlines(True), page.name, "today", n=1))
    if not difference or not REWRITES:
        return difference and f"{difference}`./dev tutorial PAGE` writes today's output."
    page.write_text(real, "utf-8")
    print(f"{difference}Check that the text still fits the output.")
    return ""


def outputs_of(commands, seconds=240):
    """Runs the commands in one shell, and checks their exit codes."""
    results, errors = run_in_one_shell(commands, seconds)
    results += [("", "a timeout")] * (len(commands) - len(results))
    for command, (printed, code) in zip(commands, results):
        assert code == wanted_code(command), \
            f"$ {command}\nends with {code}:\n{printed[-2000:]}\nstderr:\n{errors[-2000:]}"
    return [printed for printed, _ in results]


def run_in_one_shell(commands, seconds):
    """Returns the stdout and the exit code of each command, and all of stderr."""
    testing.require(*sorted({tool for command in commands for tool in TOOL.findall(command)}))
    script = PRELUDE
    for command in commands:
        script += f"{command}\nprintf '\\n{SEPARATOR}%s\\n' $?\n"
        if command.endswith("&"):
            script += "".join(f"listening {port}\n"
                              for port in re.findall(r"-listen (?:\S+:)?(\d+)", command))
    within = testing.data_folder if "tallyd --id" in script else None
    with tempfile.TemporaryDirectory(dir=within) as name:
        directory = pathlib.Path(name)
        (directory / "work").mkdir()
        with (open(directory / "out", "wb") as out, open(directory / "err", "wb") as err,
              subprocess.Popen(["bash", "-c", script + "trap '' TERM; kill 0; wait"], stdout=out,
                               stderr=err, cwd=directory / "work", stdin=subprocess.DEVNULL,
                               start_new_session=True) as shell):
            try:
                shell.wait(timeout=seconds)
            except subprocess.TimeoutExpired:
                os.killpg(shell.pid, signal.SIGKILL)
        results = re.findall(rf"(.*?)\n{SEPARATOR}(\d+)\n", (directory / "out").read_text("utf-8"),
                             re.S)
        return results, (directory / "err").read_text("utf-8")


def has_programs_of_the_pages():
    system = platform.freedesktop_os_release().get("VERSION_CODENAME")
    return platform.machine() == "x86_64" and system == "bookworm"


def failed_examples(page):
    text = page.read_text("utf-8")
    if not (commands := commands_of(text, "console")):
        return
    setup = []
    if "<!-- needs a cluster -->" in text:
        start = commands_of((TOP / "docs/counter/operations.md").read_text("utf-8"), "console")
        setup = start[:next(at for at, one in enumerate(start) if one.startswith("tallyctl"))]
    has_programs = any(re.search(r"tallysim .*(--cluster| -- )", one) for one in commands)
    if has_programs and platform.machine() != "x86_64":
        testing.skip("real programs need x86-64")
    # The commands run with free ports, and their output gets the page's ports back.
    shown = sorted(set(PORT.findall(" ".join(setup + commands))))
    ports = dict(zip(shown, map(str, free_ports(len(shown))))) if shown else {}
    try:
        outputs = outputs_of([PORT.sub(lambda port: ports[port[0]], command)
                              for command in setup + commands])[len(setup):]
    except AssertionError as error:
        yield str(error)
        return
    if has_programs and not has_programs_of_the_pages():
        return
    for port, free in ports.items():
        outputs = [re.sub(rf"\b{free}\b", port, printed) for printed in outputs]
    real = with_output(text, "console", commands, outputs, NUMBERS if has_programs else REAL_TIMES)
    if difference := outdated(page, real):
        yield difference


def test_the_checks_can_fail():
    with tempfile.TemporaryDirectory() as directory:
        page = pathlib.Path(directory) / "page.md"
        for check, text in ((dead_links, "[a](gone.md)"), (dead_links, "# A b\n[a](#a)"),
                            (dead_links, "`core/gone.h`"),
                            (dead_manual_paths, "// See docs" "/gone.md."),
                            (dead_manual_paths, "docs/README.md" "#gone"),
                            (unknown_words, "```sh\n./dev gone\n```"),
                            (unknown_words, "```sh\ntallysim run --see 1\n```"),
                            (failed_examples, "```console\n$ echo 12\n1\n```"),
                            (failed_examples, "```console\n$ echo 12\n1...\n```"),
                            (failed_examples, "```console\n$ echo 1a # numbers vary\n1\n```"),
                            (failed_examples, "```console\n$ false\n```")):
            page.write_text(text, "utf-8")
            assert list(check(page)), text


def test_alerts_refer_to_headings_that_exist():
    assert not (dead := list(dead_references_of_alerts())), f"alerts.yml refers in vain to {dead}"


class Pages(unittest.TestCase):
    def setUp(self):
        self.pages = [TOP / name for name in NAMED_PAGES] or all_files("*.md")

    def check(self, failures_of, pages):
        for page in pages:
            with self.subTest(str(page.relative_to(TOP))):
                if failures := list(failures_of(page)):
                    self.fail("\n".join(failures))

    def test_links_lead_somewhere(self):
        self.check(dead_links, self.pages)

    def test_commands_and_flags_exist(self):
        self.check(unknown_words, self.pages)

    def test_examples_print_what_they_show(self):
        self.check(failed_examples, self.pages)


def setUpModule():
    os.environ["PATH"] = str(testing.BIN) + os.pathsep + os.environ["PATH"]
    for name in "TALLY_PEERS", "TALLY_TLS", "TALLY_IDENTITY":
        os.environ.pop(name, None)
