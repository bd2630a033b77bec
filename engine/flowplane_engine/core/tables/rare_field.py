"""A field that takes no memory in the many element instances that do not use it."""

from __future__ import annotations

from typing import Any, Generic, Protocol, TypeVar

T = TypeVar("T")


class _Holder(Protocol):
    rare_fields: dict[object, Any] | None


class RareField(Generic[T]):
    """An attribute that few element instances set. Such attributes share one slot, so the others are smaller."""

    def __init__(self, default: T) -> None:
        self._default = default

    def __get__(self, instance: _Holder, _: type) -> T:
        fields: dict[object, T] | None = instance.rare_fields
        if fields is None:
            return self._default
        return fields.get(self, self._default)

    def __set__(self, instance: _Holder, value: T) -> None:
        if instance.rare_fields is not None:
            instance.rare_fields[self] = value
        elif value is not self._default:
            instance.rare_fields = {self: value}
