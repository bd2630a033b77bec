"""Subcommands that pass their arguments on to one of the product's own commands."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from flowplane.command import embedded_mode, product

if TYPE_CHECKING:
    from collections.abc import Callable


def manage(name: str, arguments: list[str]) -> int:
    """Do what `manage.py` does."""
    from django.core.management import ManagementUtility

    if not arguments or arguments[0] == "help" or product.asks_for_help(arguments):
        _provide_settings_for_help()
    with product.loaded("For the demo, use `flowplane demo manage`."):
        utility = ManagementUtility([name, *arguments])
        utility.prog_name = name
        utility.execute()
    return 0


def alias(command: str) -> Callable[[str, list[str]], int]:
    """Return a subcommand that runs this management command with unchanged arguments."""

    def run(name: str, arguments: list[str]) -> int:
        import django
        from django.core.management import ManagementUtility

        if product.asks_for_help(arguments):
            _provide_settings_for_help()
        program, _, words = name.partition(" ")
        in_demo = words if words in ("operator create", "backup", "restore") else None
        with product.loaded(f"For the demo, use `{program} demo {in_demo}`.") if in_demo else product.loaded():
            django.setup()
            # Django builds the usage line from the first two items.
            ManagementUtility([program]).fetch_command(command).run_from_argv([program, words, *arguments])
        return 0

    return run


def archive(name: str, arguments: list[str]) -> int:
    """Do what `python -m config.archive` does."""
    product.import_config()
    from config.archive import main

    return main(arguments, prog=name)


def _provide_settings_for_help() -> None:
    """Django needs settings to find a command, even for its help text. Use placeholders if there are none."""
    if not product.has_settings() and embedded_mode.is_available():
        from embedded.environment import detached_environment

        placeholders = detached_environment()
        os.environ.clear()
        os.environ.update(placeholders)
