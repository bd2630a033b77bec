"""User tasks and their variables as REST describes them, and the filters and columns of their searches."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.core.tasks.forms import find_form
from flowplane_engine.core.tasks.user_tasks import decode_headers
from flowplane_engine.core.variables.scopes import scopes_of
from flowplane_engine.core.variables.values import own_json
from flowplane_engine.languages.bpmn.assignments import HEADER_PREFIX, read_attribute
from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.variable_json import split
from flowplane_engine.node.gateway.arguments import DEFAULT_TENANT
from flowplane_engine.node.gateway.filters import (
    Field,
    column_field,
    key_field,
    normalize_json,
    tags_field,
    variables_field,
)
from flowplane_engine.node.gateway.search import Columns
from flowplane_engine.protocol.business_ids import write_business_id
from flowplane_engine.protocol.searches.operators import read_business_id, read_date, read_number

if TYPE_CHECKING:
    from flowplane_engine.core.records.requests import AddForm
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import Job
    from flowplane_engine.node.gateway.filters import Row

TASK_FILTERS: Final[dict[str, Field]] = {
    "state": column_field("state"),
    "assignee": column_field("assignee"),
    "name": column_field("name"),
    "elementId": column_field("elementId"),
    "processName": column_field("processName"),
    "processDefinitionId": column_field("processDefinitionId"),
    "tenantId": column_field("tenantId"),
    "userTaskKey": key_field("userTaskKey"),
    "processDefinitionKey": key_field("processDefinitionKey"),
    "processInstanceKey": key_field("processInstanceKey"),
    "rootProcessInstanceKey": key_field("rootProcessInstanceKey"),
    "elementInstanceKey": key_field("elementInstanceKey"),
    "businessId": column_field("searchedBusinessId", read_business_id),
    "tags": tags_field("tags"),
    "creationDate": column_field("creationDate", read_date),
    "completionDate": column_field("completionDate", read_date),
    "followUpDate": column_field("followUpDate", read_date),
    "dueDate": column_field("dueDate", read_date),
    "processInstanceVariables": variables_field("processInstanceVariables"),
    "localVariables": variables_field("localVariables"),
    "priority": column_field("priority", read_number),
    "processDefinitionVersion": column_field("processDefinitionVersion", read_number),
    "candidateGroup": column_field("candidateGroups"),
    "candidateUser": column_field("candidateUsers"),
}
TASK_COLUMNS: Final = Columns(
    {
        **dict.fromkeys(("creationDate", "completionDate", "followUpDate", "dueDate", "name", "businessId"), str),
        "priority": int,
        "userTaskKey": str,
    },
    unique="userTaskKey",
)
VARIABLE_FILTERS: Final[dict[str, Field]] = {"name": column_field("name")}
VARIABLE_COLUMNS: Final = Columns(
    dict.fromkeys(("name", "value", "scopeKey", "variableKey", "processInstanceKey", "tenantId"), str), unique="name"
)


class UserTaskRow(Mapping[str, Any]):
    """A user task. A search looks at many, so each value is worked out only when it is asked for."""

    def __init__(self, job: Job, state: State) -> None:
        self.job = job
        self._state = state

    @cached_property
    def headers(self) -> dict[str, str]:
        """The job's headers."""
        return decode_headers(self.job.headers)

    @property
    def form(self) -> AddForm | None:
        """The version of its linked form that the task shows."""
        return find_form(self._state, self.job, self.headers)

    def __getitem__(self, name: str) -> Any:
        return (_MEMBERS.get(name) or _FOR_FILTERS[name])(self)

    def __iter__(self) -> Iterator[str]:
        return iter(_MEMBERS)

    def __len__(self) -> int:
        return len(_MEMBERS)


def _attribute(name: str) -> Callable[[UserTaskRow], Any]:
    return lambda row: read_attribute(row.headers, name)


def _read_name(row: UserTaskRow) -> str | None:
    if definition := row.job.owner.element.job:
        return read_attribute(row.headers, "name") or definition.name or None
    return None


def _read_state(row: UserTaskRow) -> str:
    if listening := row.job.owner.listening:
        return listening.event.name
    return "CREATED"


def _read_form_key(row: UserTaskRow) -> str | None:
    if form := row.form:
        return str(form.key)
    return None


def _as_texts(variables: bytes) -> dict[str, str]:
    texts = {}
    for name, value in split(variables).items():
        try:
            texts[name] = normalize_json(bytes(value))
        except EvaluationError:
            texts[name] = bytes(value).decode()
    return texts


_MEMBERS: Final[dict[str, Callable[[UserTaskRow], Any]]] = {
    "userTaskKey": lambda row: str(row.job.key),
    "name": _read_name,
    "state": _read_state,
    **{name: _attribute(name) for name in ("assignee", "candidateGroups", "candidateUsers", "priority")},
    **{name: _attribute(name) for name in ("creationDate", "dueDate", "followUpDate")},
    "completionDate": lambda _: None,
    "formKey": _read_form_key,
    "externalFormReference": _attribute("externalReference"),
    "customHeaders": lambda row: {
        name: text for name, text in row.headers.items() if not name.startswith(HEADER_PREFIX)
    },
    "elementId": lambda row: row.job.owner.element.id,
    "elementInstanceKey": lambda row: str(row.job.owner.key),
    "processName": lambda row: row.job.process.name or None,
    "processDefinitionId": lambda row: row.job.process.id,
    "processDefinitionVersion": lambda row: row.job.process.version,
    "processDefinitionKey": lambda row: str(row.job.process.key),
    "processInstanceKey": lambda row: str(row.job.process_instance.key),
    "rootProcessInstanceKey": lambda row: str(row.job.owner.root.key),
    "tenantId": lambda _: DEFAULT_TENANT,
    "businessId": lambda row: write_business_id(row.job.owner.find_business_id()),
    "tags": lambda row: row.job.process_instance.tags,
}
_FOR_FILTERS: Final[dict[str, Callable[[UserTaskRow], Any]]] = {
    # As in the view, a filter ignores the spaces around an id, and finds an id that is too long to be shown.
    "searchedBusinessId": lambda row: row.job.owner.find_business_id().strip() or None,
    "processInstanceVariables": lambda row: _as_texts(row.job.process_instance.variables),
    "localVariables": lambda row: _as_texts(row.job.owner.variables),
}


def list_variables(task: Job) -> list[Row]:
    """Return the variables that a task sees. They have no keys of their own, so each gets that of its scope."""
    shared = {
        "isTruncated": False,
        "tenantId": DEFAULT_TENANT,
        "processInstanceKey": str(task.process_instance.key),
        "rootProcessInstanceKey": str(task.owner.root.key),
    }
    rows: dict[str, Row] = {}
    for scope in scopes_of(task.owner):
        keys = dict.fromkeys(("scopeKey", "variableKey"), str(scope.key))
        for name, value in _as_texts(own_json(scope)).items():
            rows.setdefault(name, {"name": name, "value": value, **keys, **shared})
    return list(rows.values())
