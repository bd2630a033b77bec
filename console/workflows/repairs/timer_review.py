"""Shows the old and the new due times before the timers of many instances move."""

from __future__ import annotations

from urllib.parse import urlencode

from common.errors import ControlPlaneError
from console.workflows.page import Json, ViewPage
from console.workflows.repairs.repair_forms import MoveTimerForm


class TimerReview:
    """One request's preview. The form's hidden field says which move the request before it has shown."""

    def __init__(self, page: ViewPage, form: MoveTimerForm, selection: Json, known_warnings: list[str] | None) -> None:
        """With `known_warnings`, which the page has shown from the start, a move without others starts at once."""
        self._known_warnings = known_warnings
        self._page = page
        self._form = form
        self._selection = selection
        self.preview: Json = {}

    @property
    def rows(self) -> list[Json]:
        """The sampled instances, each with its `timer` if it waits for the chosen one."""
        timers = {it["instance_key"]: it for it in self.preview.get("timers", ())}
        return [it | {"timer": timers.get(it["key"])} for it in self.preview["samples"]]

    def confirm(self) -> bool:
        """Return whether the valid form's repair may start. Otherwise the page has to show the times first."""
        form = self._form
        body = {"action": {"type": "move_timer", **form.to_members()}, "dry_run": True, **self._selection}
        try:
            self.preview = self._page.accept(self._page.change("start_repair", body=body))
        except ControlPlaneError as error:
            form.add_error(None, error.message)
            return False
        if self._known_warnings is not None and set(self.preview["warnings"]) <= set(self._known_warnings):
            return True
        typed = {it.name: it.value() or "" for it in form.visible_fields()}
        # A new warning needs a new confirmation. Its number of timers may grow each second, so that needs none.
        move = urlencode(typed | {"warning_count": len(self.preview["warnings"])})
        form.remember(shown_move=move)
        return bool(form.cleaned_data["shown_move"] == move)
