"""Finds versions by id and number, and remembers the numbers of deleted ones."""

from __future__ import annotations

from typing import TYPE_CHECKING, TypeAlias

from flowplane_engine.languages.bpmn.graph import ResourceKind

if TYPE_CHECKING:
    from collections.abc import Mapping

# A kind, an id and a version.
VersionName: TypeAlias = tuple[ResourceKind, str, int]


class VersionCatalogue:
    """The versions of all kinds. A decision is listed under the key of its file.

    Attributes:
        deployed, deleted: what each key holds or held.
        imported_forms: the keys of the forms that an import has brought. One is the latest version only while the
            cluster has no version of its own, because an import must not undo what somebody has edited here.
    """

    def __init__(self) -> None:
        self.deployed: dict[int, list[VersionName]] = {}
        self.deleted: dict[int, list[VersionName]] = {}
        self.imported_forms: set[int] = set()
        self._keys: dict[tuple[ResourceKind, str], dict[int, int]] = {}
        self._highest: dict[tuple[ResourceKind, str], int] = {}

    def add(self, key: int, names: list[VersionName]) -> None:
        """List what was deployed."""
        self.deployed[key] = names
        for kind, model_id, version in names:
            self._keys.setdefault((kind, model_id), {})[version] = key
            self._highest[kind, model_id] = max(self._highest.get((kind, model_id), 0), version)

    def delete(self, key: int) -> None:
        """Mark the versions under a key as deleted. Only an import uses their numbers again."""
        self.deleted[key] = self.deployed.pop(key)
        self.imported_forms.discard(key)
        for kind, model_id, version in self.deleted[key]:
            # A salvaged first partition may have given out a number twice.
            if (keys := self._keys[kind, model_id]).get(version) == key:
                del keys[version]

    def add_deleted(self, key: int, names: list[VersionName]) -> None:
        """List what was deployed and then deleted. An import may have given its numbers to other keys since."""
        if key in self.deployed:
            self.delete(key)
        self.deleted[key] = names
        for kind, model_id, version in names:
            self._highest[kind, model_id] = max(self._highest.get((kind, model_id), 0), version)

    def take_back(self, key: int) -> None:
        """Forget the newest key, whose deployment has failed. Its numbers are used again."""
        if key in self.deployed:
            self.delete(key)
        for kind, model_id, version in self.deleted.pop(key, ()):
            if self._highest[kind, model_id] == version:
                self._highest[kind, model_id] = version - 1

    def has_had(self, key: int) -> bool:
        """Return whether a key was ever added."""
        return key in self.deployed or key in self.deleted

    def identify(self, key: int) -> tuple[str, int]:
        """Return the id and the version of a process or a file, which may be deleted."""
        return (self.deployed.get(key) or self.deleted[key])[0][1:]

    def list_keys(self, kind: ResourceKind, model_id: str) -> Mapping[int, int]:
        """Return the keys of an id's versions, by their numbers."""
        return self._keys.get((kind, model_id), {})

    def find_latest(self, kind: ResourceKind, model_id: str, without: int = 0) -> int:
        """Return the key of the latest version, ignoring the key `without`, or 0."""
        keys = (key for key in self.list_keys(kind, model_id).values() if key != without)
        return max(keys, key=self.rank, default=0)

    def rank(self, key: int) -> tuple[bool, int]:
        """Return what is highest for the latest version."""
        return key not in self.imported_forms, key

    def next_version(self, kind: ResourceKind, model_id: str) -> int:
        """Return a number that no version has had."""
        return self._highest.get((kind, model_id), 0) + 1
