"""Asks the real parsers whether they know an example's command. No command is run."""

from __future__ import annotations

import argparse
import re
from collections.abc import Iterator
from contextlib import suppress
from itertools import takewhile
from typing import NoReturn
from unittest.mock import patch

from django.core.management import get_commands, load_command_class
from flowplane_engine.node.settings import _make_parser

from embedded.setup import CHECKOUT
from flowplane.command import embedded_mode
from flowplane.command.subcommands import SUBCOMMANDS, Subcommand
from flowplane_client.cli.main import walk


class _ParserFound(BaseException):
    """Ends a subcommand before it does anything. It is no `Exception`, so that no handler takes it."""


def check_command(words: list[str]) -> Iterator[str]:
    """Yield what is wrong with a command of the product. Other programs' commands pass."""
    arguments = list(takewhile(lambda word: word not in ("<", ">"), words[1:]))
    match words[0].rpartition("/")[2]:
        case "flowplane":
            yield from _check_flowplane(arguments)
        case "as_role":
            yield from _check_flowplane(arguments[1:])
        case "flowplane-engine":
            yield from _check_arguments(_make_parser({}), arguments)
        case "flowctl":
            yield from _check_flowctl(arguments)
        case "make":
            yield from _check_make(arguments)


def _check_flowplane(arguments: list[str]) -> Iterator[str]:
    # `as_role` is defined with "$@".
    if arguments in ([], ["--version"], ["--help"], ["$@"]):
        return
    named = [it for it in SUBCOMMANDS if arguments[: len(it.words)] == it.words]
    if not named:
        yield "flowplane has no such command"
        return
    subcommand = max(named, key=lambda it: len(it.words))
    rest = arguments[len(subcommand.words) :]
    if subcommand.name == "engine run":
        yield from _check_arguments(_make_parser({}), rest)
    elif subcommand.words[-1] == "manage":
        yield from _check_management_command(rest)
    else:
        yield from _check_arguments(_find_parser(subcommand), rest)


def _check_management_command(arguments: list[str]) -> Iterator[str]:
    if not arguments:
        return
    name, *rest = arguments
    if name in get_commands():
        yield from _check_arguments(load_command_class(get_commands()[name], name).create_parser("manage", name), rest)
    else:
        yield f"there is no management command {name}"


def _find_parser(subcommand: Subcommand) -> argparse.ArgumentParser:
    """Return the parser that a subcommand builds when it begins."""

    def stop(parser: argparse.ArgumentParser, *_arguments: object, **_options: object) -> NoReturn:
        raise _ParserFound(parser)

    with (
        patch.object(argparse.ArgumentParser, "parse_known_args", stop),
        patch.object(argparse.ArgumentParser, "parse_args", stop),
        patch.object(embedded_mode, "run", side_effect=AssertionError(f"`{subcommand.name}` has no parser.")),
        # Setting Django up again would replace the log handlers of the other tests.
        patch("django.setup"),
        patch.dict("os.environ"),
    ):
        try:
            subcommand.run(f"flowplane {subcommand.name}", ["--help"])
        except _ParserFound as found:
            parser: argparse.ArgumentParser = found.args[0]
            return parser
    raise AssertionError(f"`{subcommand.name}` has no parser.")


def _check_arguments(parser: argparse.ArgumentParser, arguments: list[str]) -> Iterator[str]:
    """Check flags and choices. Values may be placeholders, and a sentence may leave out a required argument."""
    parser.allow_abbrev = False
    for action in parser._actions:
        action.required = False
        if not action.choices:
            action.type = None
    for group in parser._mutually_exclusive_groups:
        group.required = False
    with patch.object(parser, "error", side_effect=ValueError) as error, suppress(SystemExit):  # from --help
        try:
            parser.parse_args(arguments)
        except ValueError:
            yield error.call_args.args[0]


def _check_flowctl(arguments: list[str]) -> Iterator[str]:
    commands = dict(walk())
    path = "flowctl"
    for word in takewhile(lambda word: not word.startswith("-"), arguments):
        if not hasattr(commands[path], "commands"):
            break
        path += f" {word}"
        if path not in commands:
            yield "flowctl has no such command"
            return
    known = {flag for it in commands[path].params for flag in (*it.opts, *it.secondary_opts)} | {"--help"}
    flags = (word.partition("=")[0] for word in arguments if word.startswith("--"))
    yield from (f"{path} has no {flag}" for flag in flags if flag not in known)


def _check_make(arguments: list[str]) -> Iterator[str]:
    rules = "".join(file.read_text() for file in (CHECKOUT / "Makefile", *CHECKOUT.glob("tools/make/*.mk")))
    targets = set(re.findall(r"^([\w-]+):", rules, re.M))
    names = [word.removeprefix("NAME=") for word in arguments if word.startswith("NAME=") and word != "NAME=list"]
    for target in (word for word in arguments if "=" not in word):
        # `make bench NAME=cells` runs the target `bench-cells`.
        wanted = {target, *(f"{target}-{name}" for name in names)}
        yield from (f"make has no target {name}" for name in sorted(wanted - targets))
