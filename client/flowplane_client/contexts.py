"""The file of contexts. A context is a named login to one organization."""

from __future__ import annotations

import contextlib
import json
import os
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field
from pathlib import Path

import click

from flowplane_client.errors import InvalidRequest, NotAuthenticated
from flowplane_client.files import read_text, replacing


@dataclass
class Context:
    """An installation, and a person's tokens for it."""

    url: str
    ca_bundle: str | None
    organization_id: str
    organization_name: str
    access_token: str = field(repr=False)
    refresh_token: str = field(repr=False)
    renew_at: float


@dataclass
class Config:
    """All contexts, and the name of the default one."""

    current: str = ""
    contexts: dict[str, Context] = field(default_factory=dict)

    def find(self, name: str) -> Context:
        """Return the context with this name."""
        if name in self.contexts:
            return self.contexts[name]
        cause = f"There is no context “{name}”." if name else "You are not logged in."
        others = f", or `flowctl contexts use` with one of: {', '.join(self.contexts)}" if self.contexts else ""
        raise NotAuthenticated(f"{cause} Run `flowctl login URL`{others}.")


def locate_config() -> Path:
    """Return the file's path. Links are resolved, so that all commands take the same lock."""
    default = Path(click.get_app_dir("flowctl"), "contexts.json")
    return Path(os.environ.get("FLOWPLANE_CONTEXTS_FILE") or default).expanduser().resolve()


def read_config() -> Config:
    """Return the file's content. It is replaced in one step, so reading needs no lock."""
    path = locate_config()
    if not path.exists() or not (text := read_text(path).strip()):
        return Config()
    try:
        stored = json.loads(text)
        return Config(stored["current"], {name: Context(**each) for name, each in stored["contexts"].items()})
    except ValueError, TypeError, KeyError, AttributeError:
        raise InvalidRequest(f"{path} is not a valid file of contexts. Move it away, and log in again.") from None


@contextlib.contextmanager
def changing_config() -> Iterator[Config]:
    """Yield the content under a lock, and save it. A folder that cannot be written fails before the block."""
    from filelock import FileLock  # noqa: PLC0415 - it loads asyncio, and most commands only read

    path = locate_config()
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with FileLock(f"{path}.lock", mode=0o600), replacing(path) as file:
        config = read_config()
        yield config
        json.dump(asdict(config), file, indent=2)
