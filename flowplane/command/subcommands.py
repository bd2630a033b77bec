"""The list of subcommands, and the help text that is made from it."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from flowplane.command import database, demo, engine, export, management, servers
from flowplane.command.product import SETTINGS_PAGE


class Subcommand(NamedTuple):
    """`run` receives the subcommand's full name and the arguments after it, and returns the exit status."""

    name: str
    arguments: str
    summary: str
    run: Callable[[str, list[str]], int]

    @property
    def words(self) -> list[str]:
        return self.name.split()

    def is_in(self, group: list[str]) -> bool:
        return self.words[: len(group)] == group


SECTIONS = {
    "Try it on this machine, without any settings": (
        Subcommand("demo", "[--once]", "go from sign-up to fulfilled orders, then serve; --once: exit", demo.start),
        Subcommand("demo stop", "[--purge]", "stop the demo, engines included; --purge: delete its state", demo.stop),
        Subcommand("demo compile", "[--undo]", "give the demo the faster, compiled engine", demo.compile_engine),
        Subcommand("demo operator create", "...", "create an operator account in the demo", demo.create_operator),
        Subcommand("demo backup", "--to FILE", "back up the demo's database and secrets", demo.back_up),
        Subcommand("demo restore", "--from FILE", "restore such a backup", demo.restore),
        Subcommand("demo manage", "...", "run a management command on the demo's state", demo.manage),
        Subcommand("engine run", "--data FOLDER", "run a standalone workflow engine", engine.run),
    ),
    "Set up an installation": (
        Subcommand("database roles", "[--apply URL]", "print or run the SQL for roles and database", database.roles),
        Subcommand("database migrate", "", "create or update the tables (owner)", management.alias("migrate")),
        Subcommand(
            "database bootstrap", "", "fill the catalogue, create a signing key (system)", management.alias("bootstrap")
        ),
        Subcommand("operator create", "...", "create an operator account", management.alias("create_operator")),
        Subcommand("engine install", "", "install the engine's release for a local region", engine.install),
        Subcommand("export", "WHAT FOLDER", f"copy out one of: {', '.join(export.EXPORTS)}", export.export),
    ),
    "Run the server processes": (
        Subcommand("web", "[--bind HOST:PORT]", "serve console, REST API and operator site (app)", servers.web),
        Subcommand("worker", "", "reconcile clusters (system)", servers.worker),
        Subcommand("clock", "", "run periodic jobs (system)", management.alias("clock")),
        Subcommand("watch", "", "notice changes in the regions (system)", management.alias("watch")),
    ),
    "Maintain an installation": (
        Subcommand(
            "backup",
            "--to FILE ...",
            "write database and secrets to an encrypted file (owner)",
            management.alias("installation_backup"),
        ),
        Subcommand(
            "restore",
            "--from FILE ...",
            "restore such a backup, or test it (owner)",
            management.alias("installation_restore"),
        ),
        Subcommand("archive", "...", "verify a backup or extract its secrets, without settings", management.archive),
        Subcommand("manage", "...", "run any management command", management.manage),
    ),
}
SUBCOMMANDS = tuple(subcommand for section in SECTIONS.values() for subcommand in section)

_INTRODUCTION = """\
usage: flowplane COMMAND [ARGUMENTS] | --help | --version

Workflow engines as a service, on your own machines."""
_DEMO_SETTINGS = """\
The demo keeps its state in FLOWPLANE_HOME and its programs in FLOWPLANE_CACHE. Its ports are
FLOWPLANE_WEB_PORT (8080), FLOWPLANE_WEB_TLS_PORT (8443), FLOWPLANE_STORE_PORT (8333) and the
range FLOWPLANE_ENGINE_PORTS (26510-26999)."""
_SETTINGS = f"""\
An installation reads its settings from FLOWPLANE_* variables; see {SETTINGS_PAGE}.
(owner), (system) and (app) name the database role in FLOWPLANE_DATABASE_URL, such as flowplane_owner."""


def format_help(group: list[str]) -> str:
    """Describe the subcommands whose names start with these words."""
    parts = [f"usage: flowplane {' '.join(group)} ..." if group else _INTRODUCTION]
    width = max(len(f"{subcommand.name} {subcommand.arguments}") for subcommand in SUBCOMMANDS)
    for title, section in SECTIONS.items():
        lines = [f"  {f'{s.name} {s.arguments}':{width}}  {s.summary}" for s in section if s.is_in(group)]
        if lines:
            parts.append("\n".join([f"{title}:", *lines]))
    parts.append(_DEMO_SETTINGS if group == ["demo"] else _SETTINGS)
    parts.append("`flowplane COMMAND --help` shows a command's arguments.")
    return "\n\n".join(parts)
