"""The switch and the secrets."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.protocol.messages import Section

if TYPE_CHECKING:
    from flowplane_engine.protocol.messages import Progress
    from flowplane_engine.view.settings.store import SettingsStore

_VARIABLE_PREFIX: Final = "FLOWPLANE_ENGINE_SECRET_"


class Switch(msgspec.Struct, frozen=True):
    """A person's choice. Without one, the node knows the default.

    Attributes:
        runs_agents: a choice from before 1.10.0 lacks it, and leaves the agents' jobs to the team's workers.
    """

    is_enabled: bool
    runs_agents: bool = False
    id: str = "connectors"

    @classmethod
    def by_default(cls, progress: Progress) -> Switch:
        """Return what holds until a person chooses."""
        return cls(progress.runs_connectors_by_default, progress.runs_agents_by_default)


class StoredSecret(msgspec.Struct, frozen=True):
    """Its id is its name."""

    id: str
    value: str
    changed_at: int
    changed_by: str | None = None
    is_setting: bool = False


class ConnectorSettings:
    """What is stored, and the secrets in the node's environment."""

    def __init__(self, store: SettingsStore) -> None:
        self._store = store
        self._given = {
            name.removeprefix(_VARIABLE_PREFIX): value
            for name, value in os.environ.items()
            if name.startswith(_VARIABLE_PREFIX) and value
        }
        self.reload()

    def reload(self) -> None:
        """Read the settings again."""
        self.switch = self._store.open(Section.CONNECTORS, Switch)
        self.secrets = self._store.open(Section.SECRETS, StoredSecret)
        self._is_readable = self.switch.is_complete()

    @property
    def choice(self) -> Switch | None:
        """How a person has set the switch. A choice that cannot be read may have been off."""
        for switch in self.switch.values():
            return switch
        return None if self._is_readable else Switch(is_enabled=False)

    def read_values(self) -> dict[str, str]:
        """Return all secrets by their names."""
        return self._given | {name: it.value for name, it in self.secrets.items()}

    def list_marked_settings(self) -> set[str]:
        """Return the names of the secrets that a person has marked as settings."""
        return {name for name, it in self.secrets.items() if it.is_setting}
