"""Access to the package `embedded`, which a container image leaves out."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane import ROOT
from flowplane.command.errors import CommandFailed

if TYPE_CHECKING:
    from collections.abc import Sequence


def is_available() -> bool:
    return (ROOT / "embedded" / "__main__.py").is_file()


def run(name: str, argv: Sequence[str]) -> int:
    """Do what `python -m embedded` does with these arguments.

    Raises:
        CommandFailed: this installation lacks the package or one of its dependencies.
    """
    advice = "Install Flowplane's wheel with its dependencies, or run `make setup` in a checkout."
    if not is_available():
        raise CommandFailed(f"`{name}` is not available: this installation has only the server processes. {advice}")
    try:
        from embedded.__main__ import main

        return main(argv)
    except ModuleNotFoundError as error:
        raise CommandFailed(f"`{name}` needs the module {error.name}, which is not installed. {advice}") from error
