"""The attributes that few element instances use. They share one slot, so that all other instances are smaller.

Each is a property, because mypyc ignores a descriptor's `__set__`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from collections import OrderedDict

    from flowplane_engine.core.records.events import Delay
    from flowplane_engine.core.records.listening import Listening
    from flowplane_engine.core.tables.holds import Suspension
    from flowplane_engine.core.tables.loop_progress import LoopProgress
    from flowplane_engine.languages.bpmn.graph import Element


# These are shared by all instances that have none of their own, and never written to.
NO_INSTANCES: Final[dict[int, Any]] = {}
_NO_TYPES: Final[dict[str, str]] = {}


class RareValues[Instance]:
    """The values of an instance that has set at least one of the attributes."""

    __slots__ = (
        "arrived_flows",
        "branch_ended_at",
        "business_id",
        "child_index",
        "correlation_key",
        "ends_after",
        "former",
        "kept",
        "lacks_business_id",
        "listening",
        "locks_business_id",
        "loop",
        "noted_changes",
        "open_joins",
        "resumed_at",
        "suspension",
        "tags",
        "traceparent",
        "types",
        "work_delay",
    )

    def __init__(self) -> None:
        self.arrived_flows: tuple[int, ...] = ()
        self.branch_ended_at: int = 0
        self.business_id: str = ""
        self.child_index: dict[Element, OrderedDict[int, Instance]] | None = None
        self.correlation_key: str = ""
        self.ends_after: tuple[str, ...] = ()
        self.former: tuple[str, int] | None = None
        self.kept: dict[int, Instance] = NO_INSTANCES
        self.lacks_business_id: bool = False
        self.listening: Listening | None = None
        self.locks_business_id: bool = False
        self.loop: LoopProgress | None = None
        self.noted_changes: dict[str, bool] | None = None
        self.open_joins: dict[tuple[Element, int], list[int]] | None = None
        self.resumed_at: int = 0
        self.suspension: Suspension | None = None
        self.tags: tuple[str, ...] = ()
        self.traceparent: str = ""
        self.types: dict[str, str] = _NO_TYPES
        self.work_delay: Delay | None = None


class RareFields[Instance]:
    """The base of `ElementInstance`, which describes the attributes."""

    __slots__ = ("rare_fields",)

    rare_fields: RareValues[Instance] | None

    def _provide_values(self) -> RareValues[Instance]:
        if self.rare_fields is None:
            self.rare_fields = RareValues()
        return self.rare_fields

    @property
    def arrived_flows(self) -> tuple[int, ...]:
        return () if self.rare_fields is None else self.rare_fields.arrived_flows

    @arrived_flows.setter
    def arrived_flows(self, value: tuple[int, ...]) -> None:
        if value or self.rare_fields is not None:
            self._provide_values().arrived_flows = value

    @property
    def branch_ended_at(self) -> int:
        return 0 if self.rare_fields is None else self.rare_fields.branch_ended_at

    @branch_ended_at.setter
    def branch_ended_at(self, value: int) -> None:
        if value or self.rare_fields is not None:
            self._provide_values().branch_ended_at = value

    @property
    def business_id(self) -> str:
        return "" if self.rare_fields is None else self.rare_fields.business_id

    @business_id.setter
    def business_id(self, value: str) -> None:
        if value or self.rare_fields is not None:
            self._provide_values().business_id = value

    @property
    def child_index(self) -> dict[Element, OrderedDict[int, Instance]] | None:
        return None if self.rare_fields is None else self.rare_fields.child_index

    @child_index.setter
    def child_index(self, value: dict[Element, OrderedDict[int, Instance]] | None) -> None:
        if value is not None or self.rare_fields is not None:
            self._provide_values().child_index = value

    @property
    def correlation_key(self) -> str:
        return "" if self.rare_fields is None else self.rare_fields.correlation_key

    @correlation_key.setter
    def correlation_key(self, value: str) -> None:
        if value or self.rare_fields is not None:
            self._provide_values().correlation_key = value

    @property
    def ends_after(self) -> tuple[str, ...]:
        return () if self.rare_fields is None else self.rare_fields.ends_after

    @ends_after.setter
    def ends_after(self, value: tuple[str, ...]) -> None:
        if value or self.rare_fields is not None:
            self._provide_values().ends_after = value

    @property
    def former(self) -> tuple[str, int] | None:
        return None if self.rare_fields is None else self.rare_fields.former

    @former.setter
    def former(self, value: tuple[str, int] | None) -> None:
        if value is not None or self.rare_fields is not None:
            self._provide_values().former = value

    @property
    def kept(self) -> dict[int, Instance]:
        return NO_INSTANCES if self.rare_fields is None else self.rare_fields.kept

    @kept.setter
    def kept(self, value: dict[int, Instance]) -> None:
        if value is not NO_INSTANCES or self.rare_fields is not None:
            self._provide_values().kept = value

    @property
    def lacks_business_id(self) -> bool:
        return self.rare_fields is not None and self.rare_fields.lacks_business_id

    @lacks_business_id.setter
    def lacks_business_id(self, value: bool) -> None:
        if value or self.rare_fields is not None:
            self._provide_values().lacks_business_id = value

    @property
    def listening(self) -> Listening | None:
        return None if self.rare_fields is None else self.rare_fields.listening

    @listening.setter
    def listening(self, value: Listening | None) -> None:
        if value is not None or self.rare_fields is not None:
            self._provide_values().listening = value

    @property
    def locks_business_id(self) -> bool:
        return self.rare_fields is not None and self.rare_fields.locks_business_id

    @locks_business_id.setter
    def locks_business_id(self, value: bool) -> None:
        if value or self.rare_fields is not None:
            self._provide_values().locks_business_id = value

    @property
    def loop(self) -> LoopProgress | None:
        return None if self.rare_fields is None else self.rare_fields.loop

    @loop.setter
    def loop(self, value: LoopProgress | None) -> None:
        if value is not None or self.rare_fields is not None:
            self._provide_values().loop = value

    @property
    def noted_changes(self) -> dict[str, bool] | None:
        return None if self.rare_fields is None else self.rare_fields.noted_changes

    @noted_changes.setter
    def noted_changes(self, value: dict[str, bool] | None) -> None:
        if value is not None or self.rare_fields is not None:
            self._provide_values().noted_changes = value

    @property
    def open_joins(self) -> dict[tuple[Element, int], list[int]] | None:
        return None if self.rare_fields is None else self.rare_fields.open_joins

    @open_joins.setter
    def open_joins(self, value: dict[tuple[Element, int], list[int]] | None) -> None:
        if value is not None or self.rare_fields is not None:
            self._provide_values().open_joins = value

    @property
    def resumed_at(self) -> int:
        return 0 if self.rare_fields is None else self.rare_fields.resumed_at

    @resumed_at.setter
    def resumed_at(self, value: int) -> None:
        if value or self.rare_fields is not None:
            self._provide_values().resumed_at = value

    @property
    def suspension(self) -> Suspension | None:
        return None if self.rare_fields is None else self.rare_fields.suspension

    @suspension.setter
    def suspension(self, value: Suspension | None) -> None:
        if value is not None or self.rare_fields is not None:
            self._provide_values().suspension = value

    @property
    def tags(self) -> tuple[str, ...]:
        return () if self.rare_fields is None else self.rare_fields.tags

    @tags.setter
    def tags(self, value: tuple[str, ...]) -> None:
        if value or self.rare_fields is not None:
            self._provide_values().tags = value

    @property
    def traceparent(self) -> str:
        return "" if self.rare_fields is None else self.rare_fields.traceparent

    @traceparent.setter
    def traceparent(self, value: str) -> None:
        if value or self.rare_fields is not None:
            self._provide_values().traceparent = value

    @property
    def types(self) -> dict[str, str]:
        return _NO_TYPES if self.rare_fields is None else self.rare_fields.types

    @types.setter
    def types(self, value: dict[str, str]) -> None:
        if value is not _NO_TYPES or self.rare_fields is not None:
            self._provide_values().types = value

    @property
    def work_delay(self) -> Delay | None:
        return None if self.rare_fields is None else self.rare_fields.work_delay

    @work_delay.setter
    def work_delay(self, value: Delay | None) -> None:
        if value is not None or self.rare_fields is not None:
            self._provide_values().work_delay = value
