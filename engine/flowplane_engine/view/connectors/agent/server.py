"""Reads the settings of a chat model's server, wherever the agent's template has put them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from flowplane_engine.view.connectors.agent.inputs import read_path
from flowplane_engine.view.connectors.content import read_context, to_text
from flowplane_engine.view.connectors.errors import Unusable

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.agent_providers import Provider
    from flowplane_engine.protocol.types import Json


class ChatServerSettings:
    """The settings by their names in `Provider.paths`, with their secrets. Each method may raise `Unusable`."""

    def __init__(self, provider: Provider, values: Json) -> None:
        self._provider = provider
        self._values = values
        self._refuse_unknown(values, "")

    def _refuse_unknown(self, values: Json, start: str) -> None:
        """An ignored setting could be a limit on what a call costs."""
        for name, value in values.items():
            path = start + name
            if path in self._provider.paths.values() or value in (None, ""):
                continue
            if isinstance(value, dict):
                self._refuse_unknown(value, f"{path}.")
            elif path not in self._provider.choices:
                raise Unusable(f"The built-in agent has no setting {self._provider.prefix}{path[:200]}.")

    def name_target(self, setting: str) -> str:
        """Return the target of a setting's input mapping."""
        return self._provider.prefix + self._provider.paths[setting]

    def read(self, setting: str) -> Any:
        """Return a setting, or None."""
        path = self._provider.paths.get(setting)
        return None if path is None else read_path(self._values, path)

    def read_context(self, setting: str) -> Json:
        """Return a setting that is a context, which may be empty."""
        return read_context(self.read(setting), self.name_target(setting))

    def require_text(self, setting: str) -> str:
        """Return a setting that no call can do without."""
        if not (text := to_text(self.read(setting)).strip()):
            raise Unusable(f"The value of {self.name_target(setting)} is missing.")
        return text
