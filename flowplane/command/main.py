"""Find the subcommand that the arguments name, and run it."""

from __future__ import annotations

import difflib
import os
import sys
from typing import TYPE_CHECKING

from flowplane import ROOT
from flowplane.command.errors import CommandFailed
from flowplane.command.subcommands import SUBCOMMANDS, Subcommand, format_help

if TYPE_CHECKING:
    from collections.abc import Sequence

USAGE_ERROR = 2
INTERRUPTED = 130
NEED_LINUX = {"demo", "engine", "web", "worker", "clock", "watch"}


def main(argv: Sequence[str] | None = None) -> int:
    """Run the command and return its exit status."""
    sys.path.insert(0, str(ROOT))
    from common.linux import require_linux

    arguments = list(sys.argv[1:] if argv is None else argv)
    # On macOS, commands such as `export` and `archive` work.
    if os.name != "posix" or NEED_LINUX & {*arguments[:1]}:
        require_linux()
    try:
        status = _dispatch(arguments)
        sys.stdout.flush()
    except CommandFailed as error:
        print(error, file=sys.stderr)
        return 1
    except BrokenPipeError:
        # The reader, such as `head`, has seen enough. Python would complain when it flushes at exit.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 1
    except OSError as error:
        print(f"Stopped by a system error: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return INTERRUPTED
    return status


def _dispatch(arguments: list[str]) -> int:
    if arguments == ["--version"]:
        from common import __version__

        print(f"flowplane {__version__}")
        return 0
    group: list[str] = []
    while len(group) < len(arguments) and _next_words(group) & {arguments[len(group)]}:
        group.append(arguments[len(group)])
    rest, choices = arguments[len(group) :], _next_words(group)
    subcommand = _find(group)
    if choices and rest[:1] in (["--help"], ["-h"], ["help"]):
        print(format_help(group))
        return 0
    # Where further subcommands exist, another word is a misspelt one.
    if subcommand and not (choices and rest and not rest[0].startswith("-")):
        return subcommand.run(f"flowplane {subcommand.name}", rest)
    print(_describe_unknown(group, rest[0], choices) if rest else format_help(group), file=sys.stderr)
    return USAGE_ERROR


def _find(words: list[str]) -> Subcommand | None:
    return next((subcommand for subcommand in SUBCOMMANDS if subcommand.words == words), None)


def _next_words(group: list[str]) -> set[str]:
    below = (subcommand.words for subcommand in SUBCOMMANDS if subcommand.is_in(group))
    return {words[len(group)] for words in below if len(words) > len(group)}


def _describe_unknown(group: list[str], word: str, choices: set[str]) -> str:
    prefix = " ".join(["flowplane", *group])
    guess = "".join(f" Did you mean `{prefix} {match}`?" for match in difflib.get_close_matches(word, choices, 1))
    return f"`{prefix} {word}` is not a command.{guess} `{prefix} --help` lists them."
