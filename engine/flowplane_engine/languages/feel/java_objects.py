"""Knows which contexts stand for objects of a Java application. Camunda 7's FEEL also sees their methods."""

from __future__ import annotations

from typing import Any, Final, Protocol

_ENTRY_SIZE: Final = 50


class Budget(Protocol):
    """What a `Context` has for counting work."""

    def spend(self, steps: int, size: int = 0) -> None:
        """Count work before it is done."""


class JavaObject(Protocol):
    """Each check raises `EvaluationError` if the result would depend on a method, which the engine cannot see."""

    def check_absent(self, name: str) -> None:
        """Check that a property which the context lacks is null."""

    def check_not_hidden(self, name: str) -> None:
        """Check that a variable in a filter is not hidden by a property which the context lacks."""

    def check_search(self) -> None:
        """Check that the object can be searched for in a list."""


class JavaObjects:
    """Finds contexts by their ids. Each is kept, so that no other can get its id.

    Attributes:
        has_unknown: Whether there are objects that it cannot find, because nobody has declared their classes.
    """

    def __init__(self) -> None:
        self.has_unknown = False
        self._objects: dict[int, tuple[dict[str, Any], JavaObject]] = {}
        self._copies: dict[int, tuple[dict[str, Any], dict[str, JavaObject]]] = {}

    def add(self, entries: dict[str, Any], java_object: JavaObject) -> None:
        """Note the object for which a context stands."""
        self._objects[id(entries)] = entries, java_object

    def add_copy(self, merged: dict[str, Any], sources: list[dict[str, Any]], budget: Budget) -> None:
        """Note which entries of a merged context are fields of objects. Such a context has no methods."""
        if not any(map(self._has_fields, sources)):
            return
        budget.spend(len(merged), _ENTRY_SIZE * len(merged))
        owners = {key: self.find_owner(source, key) for source in sources for key in source}
        self._copies[id(merged)] = merged, {key: owner for key, owner in owners.items() if owner is not None}

    def find(self, value: Any) -> JavaObject | None:
        """Return the object for which a value stands."""
        found = self._objects.get(id(value))
        return found[1] if found else None

    def find_owner(self, entries: dict[str, Any], key: str) -> JavaObject | None:
        """Return the object whose field an entry is."""
        copy = self._copies.get(id(entries))
        return copy[1].get(key) if copy else self.find(entries)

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

    def _has_fields(self, entries: dict[str, Any]) -> bool:
        return id(entries) in self._objects or id(entries) in self._copies
