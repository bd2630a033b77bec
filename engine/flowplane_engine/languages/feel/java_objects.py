"""Knows which contexts stand for objects of a Java application. Camunda 7's FEEL also sees their methods."""

from __future__ import annotations

from typing import Any, Final, NamedTuple, Protocol

_ENTRY_SIZE: Final = 50


class Budget(Protocol):
    """What a `Context` has for counting work."""

    def spend(self, steps: int, size: int = 0) -> None:
        """Count work before it is done."""


class JavaObject(Protocol):
    """Each check raises `EvaluationError` if the result would depend on a method, which the engine cannot see."""

    @property
    def class_name(self) -> str:
        """The name of its class."""

    def check_absent(self, name: str) -> None:
        """Check that a property which the context lacks is null."""

    def check_not_hidden(self, name: str) -> None:
        """Check that a variable in a filter is not hidden by a property which the context lacks."""

    def check_search(self) -> None:
        """Check that the object can be searched for in a list."""


class _Copy(NamedTuple):
    """A context with the fields of objects. `owners` has the object of each entry that is still as Java has it."""

    entries: dict[str, Any]
    origins: list[JavaObject]
    owners: dict[str, JavaObject]


class JavaObjects:
    """Finds contexts by their ids. Each is kept, so that no other can get its id.

    Attributes:
        has_unknown: Whether there are objects that it cannot find, because nobody has declared their classes.
    """

    def __init__(self) -> None:
        self.has_unknown = False
        self._objects: dict[int, tuple[dict[str, Any], JavaObject]] = {}
        self._copies: dict[int, _Copy] = {}

    def add(self, entries: dict[str, Any], java_object: JavaObject) -> None:
        """Note the object for which a context stands."""
        self._objects[id(entries)] = entries, java_object

    def add_copy(self, merged: dict[str, Any], sources: list[dict[str, Any]], budget: Budget) -> None:
        """Note which entries of a merged context are fields of objects. Such a context has no methods."""
        origins = {it.class_name: it for source in sources for it in self.list_origins(source)}
        if not origins:
            return
        budget.spend(len(merged), _ENTRY_SIZE * len(merged))
        found = {key: self.find_owner(source, key) for source in sources for key in source}
        owners = {key: owner for key, owner in found.items() if owner is not None}
        self._copies[id(merged)] = _Copy(merged, list(origins.values()), owners)

    def add_map(self, entries: dict[str, Any], origins: list[JavaObject]) -> None:
        """Note a map that an earlier decision has made from objects."""
        self._copies[id(entries)] = _Copy(entries, origins, {})

    def list_origins(self, value: Any) -> list[JavaObject]:
        """Return the objects whose fields a value has, one of each class."""
        if copy := self._copies.get(id(value)):
            return copy.origins
        java_object = self.find(value)
        return [java_object] if java_object else []

    def find(self, value: Any) -> JavaObject | None:
        """Return the object for which a value stands."""
        found = self._objects.get(id(value))
        return found[1] if found else None

    def find_owner(self, entries: dict[str, Any], key: str) -> JavaObject | None:
        """Return the object whose field an entry is."""
        copy = self._copies.get(id(entries))
        return copy.owners.get(key) if copy else self.find(entries)

    def find_inside(self, value: Any, budget: Budget) -> JavaObject | None:
        """Return an object whose fields are in a value, at any depth."""
        waiting = [value] if self._objects else []
        for part in waiting:
            if type(part) is dict:
                if owner := next(filter(None, (self.find_owner(part, key) for key in part)), self.find(part)):
                    return owner
                waiting += part.values()
            elif type(part) is list:
                waiting += part
            budget.spend(1)
        return None
