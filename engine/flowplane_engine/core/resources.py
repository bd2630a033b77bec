"""The deployed decisions and forms of a partition."""

from __future__ import annotations

from functools import lru_cache
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.requests import AddDecisions, AddForm
from flowplane_engine.dmn.reader import restore_file

if TYPE_CHECKING:
    from flowplane_engine.core.requests import AddResource
    from flowplane_engine.dmn.model import Decision, DecisionFile


_COMPILED_FILES: Final = 16


class Resources:
    """All versions, and the latest one of each id.

    Attributes:
        by_key: what was deployed. The other tables are made from this one.
        decisions: the file of each decision, by its key. Only the latest ones are kept compiled.
        forms: by their keys as text, which is how the headers of a user task have them.
    """

    def __init__(self) -> None:
        self.by_key: dict[int, AddResource] = {}
        self.decisions: dict[int, AddDecisions] = {}
        self._compile = lru_cache(_COMPILED_FILES)(self._read_file)
        self.latest_decisions: dict[str, Decision] = {}
        self.latest_files: dict[str, DecisionFile] = {}
        self.forms: dict[str, AddForm] = {}
        self.latest_forms: dict[str, AddForm] = {}

    def add(self, resource: AddResource) -> None:
        """Add a version, which is the latest one."""
        self.by_key[resource.key] = resource
        if isinstance(resource, AddForm):
            self.forms[str(resource.key)] = self.latest_forms[resource.form_id] = resource
            return
        file = self._compile(resource.key)
        self.latest_files[file.id] = file
        for decision in file.decisions:
            self.decisions[decision.key], self.latest_decisions[decision.id] = resource, decision

    def find_decision(self, key: int) -> Decision | None:
        """Return a version of a decision."""
        if (resource := self.decisions.get(key)) is None:
            return None
        latest = (self.latest_decisions[it] for it in resource.decisions)
        found = next((it for it in latest if it.key == key), None)
        return found or next(it for it in self._compile(resource.key).decisions if it.key == key)

    def _read_file(self, key: int) -> DecisionFile:
        resource = self.by_key[key]
        assert isinstance(resource, AddDecisions)
        file = restore_file(resource.content)
        file.key, file.version = resource.key, resource.version
        for decision in file.decisions:
            decision.key, decision.version = resource.decisions[decision.id]
        return file
