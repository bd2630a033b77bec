"""Shows the old and the new values of a repair before it starts, and holds the repair to what was shown."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator
from urllib.parse import urlencode

from django import forms

from common.errors import ControlPlaneError
from console.workflows.page import Json, ViewPage
from console.workflows.repairs.repair_forms import VariableForm
from provisioning.domain.releases import Feature
from tenants.roles import Permission

_STALE = (
    "The variable has changed since this page showed it. Nothing was changed now. "
    "Check its present value in the table, and confirm again."
)
# So many values of the largest size fit into one answer.
_PAGE_SIZE = 20


class VariableReview:
    """One request's preview. The form's hidden fields say what the request before it has shown."""

    def __init__(self, page: ViewPage, form: VariableForm, action: str, selection: Json) -> None:
        self._page = page
        self._form = form
        self._action = action
        self._selection = selection
        self._is_checked = page.can_use(Feature.CHECKED_VARIABLES)
        self.preview: Json = {}
        self.changes: list[Json] = []

    @property
    def problem_count(self) -> int:
        """How many of the shown instances would stay unchanged."""
        return sum(bool(it["problem"]) for it in self.changes)

    def fill_in_value(self) -> None:
        """Begin with the present value of the variable that the address names, so that no address holds a value."""
        name = self._form.initial["name"]
        scope_key = self._form.initial["scope_key"]
        if self._action != "set_variables" or not name or not scope_key:
            return
        changes = self._read_preview(name, {"variables": {name: None}, "scope_key": scope_key})["changes"]
        values = (it["old_value"] for change in changes for it in change["variables"] if not it["is_cut_off"])
        self._form.remember(value=next(values, ""), shown_name=name, shown_versions=urlencode(_versions_of(changes)))

    def confirm(self) -> bool:
        """Return whether the valid form's repair may start. Otherwise the page has to show the values first."""
        form = self._form
        members = form.to_members()
        if not (name := next(iter(members.get("variables") or members.get("expressions") or ()), "")):
            return True
        try:
            self.preview = self._read_preview(name, members)
        except ControlPlaneError as error:
            form.add_error(None, error.message)
            return False
        self.changes = self.preview["changes"]
        present = _versions_of(self.changes)
        shown = form.cleaned_data["shown_versions"] if form.cleaned_data["shown_name"] == name else {}
        is_shown = form.cleaned_data["shown_change"] == _digest(members)
        is_confirmed = self._confirm_loss(members, is_shown=is_shown) and (is_shown or self._is_plain(members, shown))
        form.remember(shown_name=name, shown_change=_digest(members), shown_versions=urlencode(present))
        # Of many instances, the engine leaves out the changed ones. Asking again might never end.
        # But a form that is sent twice must not compute the instances beyond the preview twice.
        could_repeat = "expressions" in members and self.preview["instance_count"] > len(self.changes)
        asks_again = len(self.changes) == 1 or could_repeat or not self._is_checked
        if asks_again and any(shown.get(key, version) != version for key, version in present.items()):
            form.add_error(None, _STALE)
            return False
        if self._is_checked:
            form.cleaned_data["expected_versions"] = present | shown
        return is_confirmed

    def _list_old_values(self) -> list[Json]:
        return [it for change in self.changes for it in change["variables"] if it["old_value"] is not None]

    def _is_plain(self, members: Json, shown: Json) -> bool:
        """A constant for one instance needs no preview, unless it replaces a type, or a value that was not shown."""
        if self.preview["instance_count"] > 1 or "expressions" in members:
            return False
        if any("lost_type" in it for it in self._list_old_values()):
            return False
        is_new = not self._list_old_values() and not self.problem_count
        # A page of the previous release lacks the field.
        return bool(shown) or is_new or "shown_name" not in self._form.data

    def _confirm_loss(self, members: Json, *, is_shown: bool) -> bool:
        """Ask once more before one constant replaces values that differ, or that the preview lacks."""
        if "expressions" in members:
            return True
        old = self._list_old_values()
        count = self.preview["instance_count"]
        if len({it["old_value"] for it in old}) > 1:
            label = "The old values differ. Replace them all with the same value."
        elif count > 1 and (count > len(_versions_of(self.changes)) or any(it["is_cut_off"] for it in old)):
            label = "The old values that are not shown may differ. Replace them all with the same value."
        else:
            return True
        self._form.fields["replaces_all"] = forms.BooleanField(label=label)
        if not is_shown:
            self._form.remember(replaces_all="")
        elif not self._form.data.get("replaces_all"):
            self._form.add_error("replaces_all", "Nothing was changed. Select this box to confirm.")
        return bool(self._form.data.get("replaces_all"))

    def _read_preview(self, name: str, members: Json) -> Json:
        body = {"action": {"type": self._action, **members}, "dry_run": True, **self._selection}
        preview = self._page.accept(self._page.change("start_repair", body=body))
        if "changes" not in preview:
            samples = preview["samples"] or [{"key": it} for it in self._selection.get("instances", [])[:1]]
            may_read = Permission.VARIABLES_READ in self._page.actor.permissions
            preview["changes"] = [self._read_history(it, name, members) for it in samples if may_read]
        return preview

    def _read_history(self, instance: Json, name: str, members: Json) -> Json:
        """An engine before 1.8.0 has no preview of values. A retry may write in any open scope."""
        scope_key = members.get("scope_key", instance["key"])
        old = [
            {"old_value": it["value"], "is_cut_off": it["is_cut_off"]}
            for it in self._list_variables(instance["key"])
            if it["name"] == name and (it["is_open"] if self._action == "retry" else it["scope_key"] == scope_key)
        ]
        new = {"old_value": None, "new_value": json.dumps(members["variables"][name]), "is_cut_off": False}
        return {
            "instance_key": instance["key"],
            "business_key": instance.get("business_key"),
            "version": _digest(old),
            "variables": [new | it for it in old] or [new],
            "problem": None,
        }

    def _list_variables(self, instance_key: str) -> Iterator[Json]:
        cursor: str | None = ""
        while cursor is not None:
            found = self._page.query("instances", instance_key, "variables", limit=_PAGE_SIZE, cursor=cursor)
            yield from found["items"]
            cursor = found["next_cursor"]


def _versions_of(changes: list[Json]) -> dict[str, str]:
    return {it["instance_key"]: it["version"] for it in changes if it["version"]}


def _digest(value: object) -> str:
    return hashlib.sha256(json.dumps(value).encode()).hexdigest()[:32]
