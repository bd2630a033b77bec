"""Finds the examples in the operators' guides, and divides them into commands."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass

from markdown_it import MarkdownIt

from embedded.setup import CHECKOUT

DOCS = CHECKOUT / "docs"
OPERATORS_GUIDES = sorted(
    str(page.relative_to(DOCS))
    for pattern in ("admin/*.md", "runbook.md", "runbook/*.md")
    for page in DOCS.glob(pattern)
)
INLINE = "inline"
# The origins at which the guides reach the control plane.
CONTROL_PLANE = re.compile(r"https://flowplane\.example(?:\.com)?|http://127\.0\.0\.1:8000")

_SHELL_LANGUAGES = (INLINE, "sh", "console", "cron")
_ASSIGNMENT = re.compile(r"\w+=.*", re.S)
_SUBSTITUTION = re.compile(r"\$\(([^()]*)\)")
# After one of these words, another command begins.
_SEPARATORS = ("|", "||", "&&", "&", ";", "(", ")", "--", "do", "then", "else")


@dataclass(frozen=True)
class Example:
    """A block of code, or code within a sentence, whose language is then `INLINE`."""

    language: str
    text: str


def read_examples(source: str) -> list[Example]:
    """Return a page's examples, in their order."""
    examples = []
    for token in MarkdownIt().enable("table").parse(source):
        if token.type == "fence":
            examples.append(Example(token.info, token.content))
        examples += (Example(INLINE, child.content) for child in token.children or () if child.type == "code_inline")
    return examples


def list_commands(example: Example) -> Iterator[list[str]]:
    """Yield the words of each command, also of one in `$(…)` or behind `kubectl exec … --`."""
    if example.language not in _SHELL_LANGUAGES:
        return
    text = example.text.replace("\\\n", " ")
    lines = re.findall(r"^\$ (.*)", text, re.M) if example.language == "console" else text.splitlines()
    for line in lines:
        for part in (*_SUBSTITUTION.findall(line), _SUBSTITUTION.sub("OUTPUT", line)):
            yield from _split_commands(part)


def _split_commands(line: str) -> Iterator[list[str]]:
    lexer = shlex.shlex(line, posix=True, punctuation_chars=True)
    lexer.whitespace_split = True
    try:
        words = list(lexer)
    except ValueError:  # A quoted message may have an apostrophe.
        words = line.split()
    command: list[str] = []
    for word in (*words, ";"):
        if word in _SEPARATORS:
            if command:
                yield command
            command = []
        elif command or not _ASSIGNMENT.fullmatch(word):
            command.append(word)
