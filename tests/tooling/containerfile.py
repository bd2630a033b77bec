"""The syntax of a Containerfile: comments, continued lines, stages and build arguments."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from embedded.errors import SetupError


@dataclass(frozen=True)
class Instruction:
    """One instruction, with the defaults of its build arguments filled in."""

    keyword: str
    text: str
    location: str

    def error(self, problem: str) -> SetupError:
        """Return an error that names this instruction's file and line."""
        return SetupError(f"{self.location}: {problem}")


def read_instructions(path: Path) -> Iterator[Instruction]:
    """Yield every instruction except ARG.

    Raises:
        SetupError: a variable is not a build argument in scope, or a build argument has no default.
    """
    # Arguments before the first stage apply to FROM only. Any other applies until its stage ends.
    for_stages: dict[str, str] = {}
    arguments = for_stages
    for number, line in _join_lines(path.read_text()):
        word, _, text = line.partition(" ")
        keyword, location = word.upper(), f"{path}:{number}"
        text = _expand(text.strip(), for_stages if keyword == "FROM" else arguments, location)
        if keyword == "FROM":
            arguments = {}
        if keyword != "ARG":
            yield Instruction(keyword, text, location)
        elif argument := re.fullmatch(r'(\w+)=(?:"([^"]*)"|(\S+))', text):
            arguments[argument[1]] = argument[3] or argument[2]
        else:
            raise SetupError(f"{location}: write one argument with its default, as in ARG NAME=value.")


def _join_lines(text: str) -> Iterator[tuple[int, str]]:
    """Yield each instruction as one line, with the number of the line on which it starts."""
    parts: list[str] = []
    first = 0
    for number, line in enumerate(map(str.strip, text.splitlines()), 1):
        if not line or line.startswith("#"):
            continue
        if not parts:
            first = number
        parts.append(line.removesuffix("\\").strip())
        if not line.endswith("\\"):
            yield first, " ".join(parts)
            parts = []
    if parts:
        yield first, " ".join(parts)


def _expand(text: str, arguments: Mapping[str, str], location: str) -> str:
    expanded = re.sub(r"\$\{(\w+)\}", lambda variable: arguments.get(variable[1], variable[0]), text)
    if unknown := re.search(r"\$\S*", expanded):
        raise SetupError(f"{location}: {unknown[0]} has no value here. Declare it with ARG, and write it as ${{NAME}}.")
    return expanded
