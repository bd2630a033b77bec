"""The deployed decisions and forms of a partition."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.requests import AddForm
from flowplane_engine.dmn.reader import restore_file

if TYPE_CHECKING:
    from flowplane_engine.core.requests import AddResource
    from flowplane_engine.dmn.model import Decision, DecisionFile


class Resources:
    """All versions, and the latest one of each id.

    Attributes:
        by_key: what was deployed. The other tables are made from this one.
        forms: by their keys as text, which is how the headers of a user task have them.
    """

    def __init__(self) -> None:
        self.by_key: dict[int, AddResource] = {}
        self.decisions: dict[int, Decision] = {}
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
        file = restore_file(resource.content)
        file.key, file.version = resource.key, resource.version
        self.latest_files[file.id] = file
        for decision in file.decisions:
            decision.key, decision.version = resource.decisions[decision.id]
            self.decisions[decision.key] = self.latest_decisions[decision.id] = decision
