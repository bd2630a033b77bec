"""What JUEL sees of an instance. Its writes are only collected, because a step that fails must change nothing."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.tables.camunda7_ids import name_activity, name_definition, name_execution, name_task
from flowplane_engine.core.variables.scopes import scopes_of
from flowplane_engine.languages.bpmn.assignments import HEADER_PREFIX, read_attribute
from flowplane_engine.languages.feel import EvaluationError, as_text, decode_json
from flowplane_engine.languages.feel.chance import CHANCE
from flowplane_engine.languages.juel import Stored
from flowplane_engine.languages.variable_json import join, split
from flowplane_engine.languages.variable_types import attach_types, detach_types

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.core.tables.instances import ElementInstance
    from flowplane_engine.core.variables.open_variables import OpenScopes
    from flowplane_engine.languages.bpmn.graph import Element

# The attribute and the type of each property that is in a task's headers. A replay restores these attributes.
TASK_PROPERTIES: Final = {
    "assignee": ("assignee", ""),
    "priority": ("priority", ""),
    "name": ("name", ""),
    "dueDate": ("dueDate", "Date"),
    "followUpDate": ("followUpDate", "Date"),
    "createTime": ("creationDate", "Date"),
}
_KEY_PROPERTIES: Final = ("id", "executionId", "activityInstanceId", "processInstanceId")


def encode_stored(variables: Mapping[str, Stored]) -> bytes:
    """Return variables as JSON with their types attached."""
    values = join({name: msgspec.Raw(value.json) for name, value in variables.items()})
    return attach_types(values, {name: value.type for name, value in variables.items() if value.type})


@dataclass(slots=True)
class JuelHost:
    """The `Host` of one step.

    Attributes:
        instance: where the next expression runs.
        element: the current activity, if that is not the element of `instance`.
        event_name, flow_id: what the next listener is for.
        task_key, task_headers: the user task of a task listener.
        external_task: the properties of `externalTask` that an execution lacks.
        writes: the variables that each scope is to get.
    """

    open_scopes: OpenScopes
    instance: ElementInstance
    tenant_id: str
    element: Element | None = None
    event_name: str = ""
    flow_id: str = ""
    task_key: int = 0
    task_headers: dict[str, str] = field(default_factory=dict)
    external_task: Mapping[str, Stored] | None = None
    writes: dict[ElementInstance, dict[str, Stored]] = field(default_factory=dict)
    _changed: dict[ElementInstance, dict[str, Stored]] = field(default_factory=dict)
    _fields: dict[ElementInstance, Mapping[str, msgspec.Raw]] = field(default_factory=dict)

    def get_variable(self, name: str, *, is_local: bool) -> Stored | None:
        """See `Host`."""
        scope = self._find_scope(name, is_local=is_local)
        if name in self._changed.get(scope, ()):
            return self._changed[scope][name]
        value = self._read_fields(scope).get(name)
        if value is None:
            return None
        return Stored(bytes(value), scope.types.get(name, ""))

    def list_names(self, *, is_local: bool) -> list[str]:
        """Return the names of the visible variables, or of the local ones."""
        scopes = [self._find_local_scope()] if is_local else scopes_of(self.instance)
        return [name for scope in scopes for name in (*self._read_fields(scope), *self._changed.get(scope, ()))]

    def set_variable(self, name: str, value: Stored, *, is_local: bool) -> None:
        """See `Host`."""
        scope = self._find_scope(name, is_local=is_local)
        self._changed.setdefault(scope, {})[name] = value
        self.writes.setdefault(scope, {})[name] = value

    def assume(self, variables: bytes, *, is_local: bool = False) -> None:
        """Let expressions see a client's variables, which the caller writes before `writes`."""
        plain, types = detach_types(variables)
        for name, value in split(plain).items():
            scope = self._find_scope(name, is_local=is_local)
            self._changed.setdefault(scope, {})[name] = Stored(bytes(value), (types or {}).get(name, ""))

    def leave_item(self, loop: ElementInstance, *names: str) -> None:
        """Go on at an item's loop, where expressions see only these of the item's variables."""
        for name in names:
            if value := self.get_variable(name, is_local=True):
                self._changed.setdefault(loop, {})[name] = value
        self.instance = loop

    def remove_variable(self, name: str, *, is_local: bool) -> None:
        """See `Host`. A model that calls this is refused."""
        raise EvaluationError("a variable cannot be removed: set it to null")

    def _find_scope(self, name: str, *, is_local: bool) -> ElementInstance:
        if is_local:
            return self._find_local_scope()
        for scope in scopes_of(self.instance):
            if name in self._read_fields(scope) or name in self._changed.get(scope, ()):
                return scope
        return self.instance.process_instance

    def _find_local_scope(self) -> ElementInstance:
        settings = self.instance.element.camunda7
        if settings is None or settings.is_scope or self.task_key:
            return self.instance
        return self.instance.parent or self.instance

    def _read_fields(self, scope: ElementInstance) -> Mapping[str, msgspec.Raw]:
        if scope not in self._fields:
            self._fields[scope] = self.open_scopes.read_fields(scope)
        return self._fields[scope]

    def get_property(self, owner: str, name: str) -> Stored:
        """See `Host`."""
        if owner == "externalTask" and self.external_task and name in self.external_task:
            return self.external_task[name]
        instance = self.instance
        element = instance.element
        if name in TASK_PROPERTIES:
            attribute, type_name = TASK_PROPERTIES[name]
            value = read_attribute(self.task_headers, attribute)
            if name == "name":
                value = value or element.name or None
            return Stored(join(value), type_name)
        texts = {
            "id": name_task(instance, self.task_key) if owner == "task" else name_execution(instance),
            "executionId": name_execution(instance),
            "activityInstanceId": name_activity(instance),
            "processInstanceId": name_execution(instance.process_instance),
            "processDefinitionId": name_definition(element.process),
            "processBusinessKey": instance.process_instance.business_id,
            "businessKey": instance.process_instance.business_id,
            "currentActivityId": (self.element or element).id,
            "taskDefinitionKey": element.id,
            "currentActivityName": (self.element or element).name,
            "currentTransitionId": self.flow_id,
            "eventName": self.event_name,
            "tenantId": self.tenant_id,
        }
        if name not in texts:
            raise EvaluationError(f"{owner}.{name} is not supported")
        if name in _KEY_PROPERTIES:
            CHANCE.read_keys += 1
        return Stored(join(texts[name] or None))

    def set_task_property(self, name: str, value: Stored) -> None:
        """See `Host`."""
        given = decode_json(value.json)
        if name.startswith("candidate"):
            names = dict.fromkeys([*read_attribute(self.task_headers, f"{name}s"), given])
            self.task_headers[f"{HEADER_PREFIX}{name}s"] = join(list(names)).decode()
        elif given is None:
            self.task_headers.pop(HEADER_PREFIX + name, None)
        else:
            self.task_headers[HEADER_PREFIX + name] = as_text(given)
