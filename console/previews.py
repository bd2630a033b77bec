"""Binds a form's button to the preview that its page has shown.

A page shows a preview with `console/parts/shown_preview.html`, which prints all its warnings and its id together. A
request that lacks the id of the present preview changes nothing, and gets that preview instead.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render

from common.errors import Conflict, ControlPlaneError, NotFound
from provisioning import services

FIELD = "preview_id"
# Stands for the id of a preview from an engine release that gives it none.
UNIDENTIFIED = "unidentified"
# A preview shows none of these. A half-typed name would make it another one, and a backup's number is the time.
_UNSHOWN_CHANGES = ("name", "tags", "backup")
_TIME = re.compile(r"\d{4}-\d\d-\d\dT[\d:.]+")


class PreviewNotShown(Conflict):
    """A button was pressed for another preview than the present one, or before any."""

    code = "preview_not_shown"

    def __init__(self) -> None:
        super().__init__("Nothing was changed yet, because you had not seen this preview. Check it, and confirm.")


@dataclass(frozen=True, slots=True)
class ShownPreview:
    """What a page must show of any preview."""

    id: str
    warnings: Sequence[str] = ()

    @classmethod
    def of(cls, terms: object, warnings: Sequence[str] = ()) -> ShownPreview:
        """Identify a preview by its terms and its warnings.

        A warning's numbers may change each second, and nobody could then confirm it. Those that bind go into `terms`.
        """
        wording = [re.sub(r"[\d,.]+", "", warning) for warning in warnings]
        text = json.dumps([terms, wording], sort_keys=True, default=str)
        return cls(hashlib.sha256(text.encode()).hexdigest()[:32], warnings)

    @classmethod
    def of_cluster(cls, preview: Mapping[str, Any]) -> ShownPreview:
        """Take a cluster's answer to a dry run, whose id the cluster checks itself."""
        return cls(preview.get(FIELD) or UNIDENTIFIED, preview.get("warnings", ()))

    def was_shown(self, request: HttpRequest) -> bool:
        """Return whether the request comes from a page with this preview."""
        return request.POST.get(FIELD) == self.id

    def require(self, request: HttpRequest) -> None:
        """Raise `PreviewNotShown` unless the request comes from a page with this preview."""
        if not self.was_shown(request):
            raise PreviewNotShown


def read_shown_id(request: HttpRequest) -> str:
    """Return the id of the shown preview, for a cluster that checks it itself. Raises `PreviewNotShown`."""
    if shown_id := request.POST.get(FIELD, ""):
        return shown_id
    raise PreviewNotShown


def _identify(preview: services.Preview) -> ShownPreview:
    """Identify the preview of a cluster's change by all that the change does and costs."""
    changes = {name: pair for name, pair in preview.changes.items() if name not in _UNSHOWN_CHANGES}
    cost = preview.cost
    terms = [
        preview.steps,
        # A deadline counts from the moment of the request.
        _TIME.sub("", json.dumps(changes, sort_keys=True, default=str)),
        [preview.is_reversible, preview.interrupts_engine, preview.backups_deleted],
        cost and [cost.prices.currency, cost.before, cost.after, cost.highest, cost.asleep],
    ]
    return ShownPreview.of(terms, preview.warnings)


def show_change(change: partial[Any]) -> dict[str, Any]:
    """Return a page's context: the `preview` that a dry run of the REST API has, or the `refusal`."""
    return show_preview(partial(_preview, change))


def show_preview(make_preview: Callable[[], services.Preview]) -> dict[str, Any]:
    """Like `show_change`, for a change that has no operation, and so makes its own preview."""
    try:
        preview = make_preview()
    except NotFound:
        raise
    except ControlPlaneError as error:
        return {"preview": None, "refusal": error.message, "error": error}
    return {"preview": preview, "shown": _identify(preview), "refusal": ""}


def _preview(change: partial[Any]) -> services.Preview:
    return services.preview(change.func, **change.keywords)


def as_shown[T](request: HttpRequest, change: partial[T], previewed: dict[str, Any] | None = None) -> Callable[[], T]:
    """Return a cluster's change that raises `PreviewNotShown` unless the request's page has shown its preview.

    A caller that already has the result of `show_change` passes it as `previewed`, which saves a dry run.
    """

    def apply() -> T:
        present = previewed or show_change(change)
        if "error" in present:
            raise present["error"]
        present["shown"].require(request)
        return change()

    return apply


def ask_if_warned(
    request: HttpRequest, change: partial[Any], *, title: str, back_url: str, cluster: Any = None
) -> HttpResponse | None:
    """For a form without a preview of its own: return a page that asks, if the change has unseen warnings.

    The caller then goes on, and so also reports a refusal in its own way.
    """
    context = show_change(change)
    if not (context["preview"] and context["preview"].warnings) or context["shown"].was_shown(request):
        return None
    repeated = [
        (name, value)
        for name, values in request.POST.lists()
        for value in values
        if name not in (FIELD, "csrfmiddlewaretoken")
    ]
    context |= {"title": title, "back_url": back_url, "cluster": cluster, "repeated": repeated}
    return render(request, "console/confirm_preview.html", context)
