"""The deployed decisions and forms of a partition."""

from __future__ import annotations

from functools import lru_cache
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records.requests import AddDecisions, AddForm
from flowplane_engine.core.tables.files import read_form_tag
from flowplane_engine.languages.bpmn.graph import ResourceKind
from flowplane_engine.languages.dmn.reader import restore_file

if TYPE_CHECKING:
    from flowplane_engine.core.records.requests import AddResource
    from flowplane_engine.core.tables.catalogue import VersionCatalogue
    from flowplane_engine.languages.dmn.model import Decision, DecisionFile


_COMPILED_FILES: Final = 16


class Resources:
    """All versions, and the latest one of each id.

    Attributes:
        by_key: what was deployed. The other tables are made from this one.
        decisions: the file of each decision, by its key. Only the latest ones are kept compiled.
        forms: by their keys as text, which is how the headers of a user task have them.
        tags: for the key of a file, the version tags of its decisions or its form, by their ids.
    """

    def __init__(self, catalogue: VersionCatalogue) -> None:
        self._catalogue = catalogue
        self.tags: dict[int, dict[str, str]] = {}
        self.by_key: dict[int, AddResource] = {}
        self.decisions: dict[int, AddDecisions] = {}
        self._compile = lru_cache(_COMPILED_FILES)(self._read_file)
        self.latest_decisions: dict[str, Decision] = {}
        self.latest_files: dict[str, DecisionFile] = {}
        self.forms: dict[str, AddForm] = {}
        self.latest_forms: dict[str, AddForm] = {}

    def add(self, resource: AddResource) -> None:
        """Add a version, which is the latest one unless this partition had missed it or it has a lower rank."""
        self.by_key[resource.key] = resource
        if isinstance(resource, AddForm):
            self.tags[resource.key] = {resource.form_id: read_form_tag(resource.content)}
            self.forms[str(resource.key)] = resource
            if resource.source_version:
                self._catalogue.imported_forms.add(resource.key)
            latest = self.latest_forms.get(resource.form_id, resource)
            if self._catalogue.rank(resource.key) >= self._catalogue.rank(latest.key):
                self.latest_forms[resource.form_id] = resource
            self._catalogue.add(resource.key, [(ResourceKind.FORM, resource.form_id, resource.version)])
            return
        file = self._compile(resource.key)
        if file.key >= self.latest_files.get(file.id, file).key:
            self.latest_files[file.id] = file
        for decision in file.decisions:
            self.decisions[decision.key] = resource
            if decision.key >= self.latest_decisions.get(decision.id, decision).key:
                self.latest_decisions[decision.id] = decision
        names = [(ResourceKind.DECISION, decision.id, decision.version) for decision in file.decisions]
        self._catalogue.add(resource.key, [(ResourceKind.DMN_FILE, file.id, file.version), *names])
        self.tags[resource.key] = {decision.id: decision.version_tag for decision in file.decisions}

    def remove(self, key: int) -> None:
        """Remove a version that the catalogue has deleted. Where it was the latest, the one before takes its place."""
        resource = self.by_key.pop(key)
        del self.tags[key]
        if isinstance(resource, AddForm):
            del self.forms[str(key)], self.latest_forms[resource.form_id]
            if latest := self._catalogue.find_latest(ResourceKind.FORM, resource.form_id):
                self.latest_forms[resource.form_id] = self.forms[str(latest)]
            return
        self._compile.cache_clear()
        file_id, _ = self._catalogue.identify(key)
        if self.latest_files[file_id].key == key:
            del self.latest_files[file_id]
            if latest := self._catalogue.find_latest(ResourceKind.DMN_FILE, file_id):
                self.latest_files[file_id] = self._compile(latest)
        for decision_id, (decision_key, _) in resource.decisions.items():
            del self.decisions[decision_key]
            if latest := self._catalogue.find_latest(ResourceKind.DECISION, decision_id):
                self.latest_decisions[decision_id] = self.read_decision(latest, decision_id)
            else:
                del self.latest_decisions[decision_id]

    def take_back(self, key: int) -> None:
        """Remove the newest version, whose deployment has failed, perhaps because its file could not be read."""
        if key in self._catalogue.deployed:
            self._catalogue.delete(key)
            self.remove(key)
            self._catalogue.take_back(key)
        self.by_key.pop(key, None)

    def read_decision(self, file_key: int, decision_id: str) -> Decision:
        """Return a decision of a file."""
        if (latest := self.latest_decisions[decision_id]).file.key == file_key:
            return latest
        return next(decision for decision in self._compile(file_key).decisions if decision.id == decision_id)

    def find_decision(self, key: int) -> Decision | None:
        """Return a version of a decision."""
        if (resource := self.decisions.get(key)) is None:
            return None
        decision_id = next(name for name, (decision_key, _) in resource.decisions.items() if decision_key == key)
        return self.read_decision(resource.key, decision_id)

    def _read_file(self, key: int) -> DecisionFile:
        resource = self.by_key[key]
        assert isinstance(resource, AddDecisions)
        file = restore_file(resource.content, is_camunda7=resource.is_camunda7)
        file.key = resource.key
        file.version = resource.version
        for decision in file.decisions:
            decision.key, decision.version = resource.decisions[decision.id]
        return file
