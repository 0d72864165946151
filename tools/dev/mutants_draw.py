"""Finds places in Tally's sources, draws mutants of them, and puts these behind switches.

A place is a condition or a statement. A condition is what `if`, `while`, `for` or `?:` tests, or a
comparison or a chain of && or || that is returned or assigned. A statement is an assignment or a
call, and its mutant deletes it. The sources are not parsed: clang-format puts spaces around binary
operators and never around the brackets of a template, which is enough to tell them apart.
"""

import collections
import dataclasses
import hashlib
import pathlib
import re
from collections.abc import Iterable, Iterator

FOLDERS = ("core", "storage", "net")
# Headers are left out too: they have few conditions, and each would make most files compile again.
LEFT_OUT = (
    # A simulated node never runs these, by design.
    "net/posix/", "net/tls/openssl_credentials.cpp", "net/tls/openssl_session.cpp",
    "storage/migration/", "core/cli/", "storage/cli/", "net/api/",
    # These read flags and configuration files.
    "net/server/config.cpp", "core/node/config.cpp", "core/proto_text.cpp", "core/user_text.cpp",
    # These only check, or make text for people.
    "core/check.cpp", "core/counter/history.cpp", "core/note.cpp", "core/text.cpp",
    "net/system/logger.cpp", "net/identity/refusal_text.cpp", "storage/dump.cpp", "core/json.cpp")
# Calls that only check or tell. Their arguments, and an `if` around nothing else, get no mutants.
TELLS = re.compile(r"(?<![\w.>])(?:[\w.]|->|\(\))*?\b(?:CHECK|static_assert|fmt::format|note|log|"
                   r"log_event|print|print_error|logger_?(?:\(\))?(?:\.|->)\w+)\((?!\))")
NOT_CODE = re.compile(r'R"(?P<end>[^()\\\s]{0,16})\(.*?\)(?P=end)"|//[^\n]*|/\*.*?\*/|'
                      r'"(?:\\.|[^"\\\n])*"|(?<![0-9a-fA-F])\'(?:\\.|[^\'\\\n])+\'|'
                      r'^#(?:\\\n|[^\n])*', re.S | re.M)
COMPARISON = r"(?<=\s)(?:<=?|>=?)(?=\s)"
ASSIGNMENT = r"(?<=\s)(?:[-+*/%&|^]|<<|>>)?=(?=\s)"
BEFORE_EXPRESSION = re.compile(r"(?:[;,(\[{?]|\s[-+*/&|]?=\s|:\s|\breturn)\Z")
BEFORE_STATEMENT = re.compile(r"[;{}]|\belse\b|\b(?:case [\w:]+|default):(?=\s)|"
                              r"\b(?:if|while|for) \(")
# How a statement looks without the contents of its brackets. A declaration has two names in a row.
STATEMENT = re.compile(r"(?!return\b|break\b|continue\b)(?:\+\+|--|\*)?[a-z][\w:]*"
                       rf"(?:\(\)|\[\]|\s*(?:\.|->)\w+)*(?:\s+{ASSIGNMENT}.*)?", re.S)
BOUNDARIES = {"<": ("less", "<="), "<=": ("less_equal", "<"),
              ">": ("greater", ">="), ">=": ("greater_equal", ">")}

Span = tuple[int, int]


@dataclasses.dataclass(frozen=True)
class Mutant:
    # Made of the file, a hash of the condition's text, and the change. Other edits do not alter it.
    name: str
    file: str
    line: int
    condition: str  # or the statement
    kind: str  # negate, true, false, drop, boundary or delete
    change: str  # for people
    chain: Span  # the chain of && or || that contains the operand, or else the operand
    operand: Span
    call: str  # how the call of the switch begins; the operand becomes its last argument
    operator: Span | None = None  # of a boundary; it becomes a comma


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def blank(match: re.Match[str]) -> str:
    """Keeps only the quotes of a literal, and nothing of a comment or a directive."""
    text = match.group()
    return " " * len(text) if text[0] in "/#" else text[-1] + "_" * (len(text) - 2) + text[-1]


class Source:
    def __init__(self, file: str, text: str) -> None:
        self.file, self.text = file, text
        self.code = NOT_CODE.sub(blank, text)
        self.partner: dict[int, int] = {}  # of each bracket
        opened = []
        for match in re.finditer(r"[][(){}]", self.code):
            if match.group() in "([{":
                opened.append(match.start())
            else:
                start = opened.pop()
                self.partner[start], self.partner[match.start()] = match.start(), start

    def trim(self, start: int, end: int) -> Span:
        part = self.code[start:end]
        return end - len(part.lstrip()), start + len(part.rstrip())

    def quote(self, span: Span) -> str:
        text = NOT_CODE.sub(lambda match: "" if match.group()[0] == "/" else match.group(),
                            self.text[span[0]:span[1]])
        return " ".join(text.split())

    def find(self, pattern: str, span: Span) -> list[Span]:
        """Returns the matches in the span that are outside of all brackets."""
        found = []
        at, search = span[0], re.compile(rf"[(\[{{]|{pattern}").search
        while match := search(self.code, at, span[1]):
            if match.group() in "([{":
                at = self.partner[match.start()] + 1
            else:
                found.append(match.span())
                at = match.end()
        return found

    def split(self, pattern: str, span: Span) -> list[Span]:
        edges = [span[0], *(edge for one in self.find(pattern, span) for edge in one), span[1]]
        return [self.trim(start, end) for start, end in zip(edges[::2], edges[1::2])]

    def end_of_expression(self, at: int) -> int:
        while at < len(self.code) and self.code[at] not in ";,)]}":
            at = self.partner.get(at, at) + 1
        return at

    def start_of_expression(self, at: int) -> int:
        while not BEFORE_EXPRESSION.search(self.code, at - 7, at):
            at = self.partner.get(at - 1, at - 1)
        return at

    def end_of_telling(self, at: int) -> int | None:
        """Returns the end of the statement at `at` if it only checks or tells."""
        at = self.trim(at, len(self.code))[0]
        if self.code[at] == "{":
            inner: int | None = at + 1
            while inner and self.code[inner:self.partner[at]].strip():
                inner = self.end_of_telling(inner)
            return inner and self.partner[at] + 1
        if self.code.startswith("if (", at):
            end = self.end_of_telling(self.partner[at + 3] + 1)
            other = end and re.compile(r"\s*else\b").match(self.code, end)
            return self.end_of_telling(other.end()) if other else end
        call = TELLS.match(self.code, at)
        end = self.partner[call.end() - 1] + 1 if call else None
        return end + 1 if end and self.code[end] == ";" else None

    def candidates(self) -> Iterator[Span]:
        for match in re.finditer(r"\b(if|while|for) \(", self.code):
            parts = self.split(";", (match.end(), self.partner[match.end() - 1]))
            if match[1] == "for":
                yield from parts[1:2] if len(parts) == 3 else ()
            elif match[1] == "while" or not self.end_of_telling(match.start()):
                yield parts[-1]
        for match in re.finditer(r"\s\?\s+(?=\S)", self.code):
            if not self.code.startswith(('"', "fmt::format("), match.end()):
                yield self.trim(self.start_of_expression(match.start()), match.start())
        for match in re.finditer(r"\breturn\s|\s=\s", self.code):
            span = self.trim(match.end(), self.end_of_expression(match.end()))
            if self.find(rf"{COMPARISON}|\s(?:&&|\|\||==|!=)\s", span) and not self.find(
                    r"\?", span):
                yield span

    def conditions(self) -> list[Span]:
        told = [(call.end(), self.partner[call.end() - 1]) for call in TELLS.finditer(self.code)]
        return sorted({span for span in self.candidates()
                       if self.quote(span) not in ("", "true", "false")
                       and not self.find(ASSIGNMENT, span)
                       and not any(start <= span[0] < end for start, end in told)})

    def outline(self, span: Span) -> str:
        """Returns the code of the span without the contents of its brackets."""
        text, at = "", span[0]
        while at < span[1]:
            text += self.code[at]
            at = self.partner[at] if self.code[at] in "([{" else at + 1
        return text

    def statements(self) -> list[Span]:
        told = [(call.start(), self.partner[call.end() - 1]) for call in TELLS.finditer(self.code)]
        found = []
        for match in BEFORE_STATEMENT.finditer(self.code.rstrip()[:-1]):
            at = self.partner[match.end() - 1] + 1 if match.group()[-1] == "(" else match.end()
            if match.group() == ";" and self.code[self.end_of_block(at)] == ")":
                continue  # the head of a loop
            span = self.trim(at, self.end_of_expression(at))
            if (span[0] < span[1] and self.code.startswith(";", span[1])
                    and STATEMENT.fullmatch(self.outline(span))
                    and not any(start <= span[0] < end for start, end in told)):
                found.append(span)
        return found

    def end_of_block(self, at: int) -> int:
        while at < len(self.code) - 1 and self.code[at] not in ")]}":
            at = self.partner.get(at, at) + 1
        return min(at, len(self.code) - 1)

    def operands(self, span: Span, chain: Span) -> Iterator[tuple[Span, Span, str]]:
        """Yields (operand, its chain, && or ||) for all operands at any depth, and for `span`
        itself, without an operator, if it is no chain.
        """
        if self.find(r"\?", span):
            return
        for operator in ("||", "&&"):
            parts = self.split(rf"(?<=\s){re.escape(operator)}(?=\s)", span)
            if len(parts) > 1:
                for part in parts:
                    yield part, span, operator
                    yield from self.operands(part, span)
                return
        start = span[0] + (self.code[span[0]] == "!")
        if self.code[start] == "(" and self.partner[start] == span[1] - 1:
            inner = self.trim(start + 1, span[1] - 1)
            yield from self.operands(inner, chain if start == span[0] else inner)
        else:
            yield span, chain, ""

    def mutants_of(self, span: Span, stem: str) -> list[Mutant]:
        made: list[Mutant] = []

        def add(kind: str, change: str, call: str, operand: Span = span, chain: Span = span,
                operator: Span | None = None) -> None:
            number = sum(one.kind == kind for one in made) + 1
            name = f"{stem}-{kind}{number if kind in ('drop', 'boundary') else ''}"
            made.append(Mutant(name, self.file, self.text.count("\n", 0, span[0]) + 1,
                               self.quote(span), kind, change, chain, operand, call, operator))

        add("negate", "negated", "negate(")
        add("true", "always true", "force(true, ")
        add("false", "always false", "force(false, ")
        for operand, chain, joint in self.operands(span, span):
            comparisons = self.find(COMPARISON, operand)
            if joint:
                add("drop", f"without `{self.quote(operand)}`",
                    f"force({'true' if joint == '&&' else 'false'}, ", operand, chain)
            elif len(comparisons) == 1 and not self.find(r"\s(?:==|!=|[&|^])\s", operand):
                function, other = BOUNDARIES[self.quote(comparisons[0])]
                add("boundary", f"{other} in `{self.quote(operand)}`",
                    f"move_boundary(std::{function}<>(), ", operand, chain, comparisons[0])
        return made

    def mutants(self) -> list[list[Mutant]]:
        """Returns the possible mutants of each place."""
        seen: collections.Counter[str] = collections.Counter()

        def stem_of(span: Span) -> str:
            text = "".join(self.quote(span).split())
            seen[text] += 1
            stem = f"{self.file.removesuffix('.cpp')}/{digest(f'{text} {seen[text]}')[:6]}"
            return stem.replace("/", "-")

        found = [self.mutants_of(span, stem_of(span)) for span in self.conditions()]
        return found + [[Mutant(f"{stem_of(span)}-delete", self.file,
                                self.text.count("\n", 0, span[0]) + 1, self.quote(span), "delete",
                                "deleted", span, span, "")] for span in self.statements()]


def all_mutants(top: pathlib.Path) -> list[list[Mutant]]:
    """Returns the possible mutants of each place in the tree."""
    files = sorted(path.relative_to(top).as_posix()
                   for folder in FOLDERS for path in (top / folder).rglob("*.cpp")
                   if path.name != "invariants.cpp")  # these are oracles
    return [mutants for file in files if not file.startswith(LEFT_OUT)
            for mutants in Source(file, (top / file).read_text(encoding="utf-8")).mutants()]


def draw(places: list[list[Mutant]], seed: int, count: int) -> list[Mutant]:
    """Draws `count` places, and for each a kind of change, and then a mutant of this kind.

    All draws are keyed by names. So a larger count only adds mutants, and an edit of the sources
    leaves the rest of the draw alone.
    """
    def rank(*key: str) -> str:
        return digest(f"{seed} {key}")

    drawn = []
    for mutants in sorted(places, key=lambda each: rank(each[0].name))[:count]:
        kind = min({one.kind for one in mutants}, key=lambda one: rank(mutants[0].name, one))
        drawn.append(min((one for one in mutants if one.kind == kind),
                         key=lambda one: rank("mutant", one.name)))
    return drawn


def rewrite(text: str, mutants: Iterable[Mutant]) -> str:
    """Returns the text of a file with a switch for each of its mutants. Line numbers stay."""
    head = '#include <functional>\n#include "tools/dev/mutants_switch.h"\n'
    # (where, order, new text, length of the old text). In one place, calls end before others begin.
    edits: list[tuple[int, tuple[int, ...], str, int]] = []
    for mutant in mutants:
        switch = mutant.name.replace("-", "_")
        head += ("[[gnu::init_priority(200)]] static tally::mutant::Switch "
                 f'{switch}("{mutant.name}");\n')
        if mutant.kind == "delete":
            start, stop = mutant.chain
            edits.append((start, (1, -stop, -1), f"{switch}.deletes() ? void() : void(", 0))
            edits.append((stop, (0,), ")", 0))
            continue
        call, end = f"{switch}.{mutant.call}bool(", "))"
        if mutant.operator:
            call, end = f"{switch}.{mutant.call}", ")"
            edits.append((mutant.operator[0], (), ",", mutant.operator[1] - mutant.operator[0]))
        # A boundary is the innermost call, because it takes the two sides as its arguments.
        for span, depth, before, after in (
                (mutant.chain, 0, f"{switch}.chain(bool(", "))"),
                (mutant.operand, 2 if mutant.operator else 1, call, end)):
            edits.append((span[0], (1, -span[1], depth), before, 0))
            edits.append((span[1], (0,), after, 0))
    for at, _, new, length in sorted(edits, reverse=True):
        text = text[:at] + new + text[at + length:]
    return f"{head}#line 1\n{text}"
