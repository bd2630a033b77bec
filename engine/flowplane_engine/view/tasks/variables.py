"""The variables of tasks as the history has them. A list shows a task worker no more than the task's own page."""

import asyncio
from collections.abc import Mapping
from http import HTTPStatus
from typing import Any, Final

import msgspec

from flowplane_engine.languages.forms.results import FormFields
from flowplane_engine.languages.variable_json import split
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.task_forms import ModelForm, describe_unlinked
from flowplane_engine.view.history.tables.rows import to_json
from flowplane_engine.view.history.tables.shared_values import select_value
from flowplane_engine.view.node_client import commands
from flowplane_engine.view.queries.request import ViewRequest
from flowplane_engine.view.queries.scopes import name_scopes
from flowplane_engine.view.queries.searches.user_tasks import FORM_KEY
from flowplane_engine.view.queries.step_details.variables import VariableHistory

_FORM: Final = f"""
SELECT {FORM_KEY}, form_id, coalesce(external_form, form_key), s.definition, sd.element_id
FROM user_tasks t CROSS JOIN steps s ON s.id = t.step CROSS JOIN step_details sd ON sd.id = s.id WHERE t.key = ?"""
_IN_SCOPE: Final = f"""
SELECT name, {select_value()} FROM variables WHERE instance = ?1 AND scope = ?2
    AND (?3 = '[]' OR +name IN (SELECT it.value FROM json_each(?3) it)) LIMIT 100"""


class StoredForms:
    """Reads each form once for a request."""

    def __init__(self, request: ViewRequest) -> None:
        self._request = request
        self._forms: dict[tuple[Any, ...], ModelForm] = {}

    async def read(self, task: int) -> ModelForm:
        """Return a task's form. Raises `Refused`."""
        link = self._request.database.execute(_FORM, (task,)).fetchone()
        if link is None:
            return ModelForm("missing")
        if link not in self._forms:
            self._forms[link] = await self._load(*link)
        return self._forms[link]

    async def _load(self, key: int | None, form_id: str, reference: str, definition: int, element_id: str) -> ModelForm:
        if key:
            found = await self._request.view.node.call(commands.read_form(key))
            return ModelForm("linked", found["formId"], found["schema"])
        (xml,) = self._request.database.execute("SELECT xml FROM definitions WHERE key = ?", (definition,)).fetchone()
        return await asyncio.to_thread(describe_unlinked, xml, element_id, form_id, reference)


class TaskVariables:
    """Reads the variables of tasks that the caller may see."""

    def __init__(self, request: ViewRequest) -> None:
        self._request = request
        self._forms = StoredForms(request)
        self._fields: dict[str, FormFields] = {}

    async def read(self, task: int, names: list[str]) -> dict[str, str]:
        """Return the JSON of these variables, or without names of the first ones, as far as the caller may read it."""
        values = self._read_stored(task, names)
        if not values or self._request.may(Scope.READ_VARIABLES):
            return values
        try:
            form = await self._forms.read(task)
        except Refused as refusal:
            if refusal.status != HTTPStatus.NOT_FOUND:
                raise
            return {}
        if form.kind in ("none", "external"):
            return values
        if form.schema not in self._fields:
            self._fields[form.schema] = FormFields(form.schema)
        # A value that was cut off is not valid JSON, so the form gets only the names.
        used = self._fields[form.schema].select_used(msgspec.json.encode(dict.fromkeys(values)))
        return {name: values[name] for name in split(used)}

    def _read_stored(self, task: int, names: list[str]) -> dict[str, str]:
        database = self._request.database
        found = database.execute("SELECT instance, owner, ended FROM user_tasks WHERE key = ?", (task,)).fetchone()
        if found is None:
            return {}
        instance, element, ended = found
        if ended:
            last, _ = read_last_variables(self._request, instance, element)
            return {name: it["value"] for name, it in last.items() if it["value"] and (not names or name in names)}
        values: dict[str, str] = {}
        for scope in reversed(name_scopes(database, element)):
            values.update(database.execute(_IN_SCOPE, (instance, scope, to_json(names))))
        return values


def read_last_variables(request: ViewRequest, instance: int, element: int) -> tuple[Mapping[str, Any], bool]:
    """Return the variables with which a task has ended, and whether those are all.

    Today's values would show what later steps have written.
    """
    step = VariableHistory(request.database, instance).describe_step(element)
    last = {it["name"]: it for it in (*step["inputs"], *step["client_changes"], *step["outputs"])}
    return last, step["is_complete"] and not step["omitted_count"]
