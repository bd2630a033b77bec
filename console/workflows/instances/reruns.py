"""The page that runs the selected instances again, or all that match a filter."""

from __future__ import annotations

from http import HTTPStatus
from uuid import uuid4

from django import forms
from django.http import HttpResponse
from django.utils import timezone
from django.views.decorators.http import require_http_methods

from common.errors import InvalidRequest
from console.context import reader_zone
from console.previews import PreviewNotShown, ShownPreview
from console.views.common import status_of
from console.workflows.instances.filters import InstanceFilterForm
from console.workflows.page import Json, ViewPage, read_key, view_page
from provisioning.workflows.reads import query
from provisioning.workflows.reruns import MAX_INSTANCES, MAX_REQUEST_ID_LENGTH, Rerun
from tenants.roles import Permission

_SHOWN_ROWS = 10


class RerunForm(forms.Form):
    """It keeps the keys that the page has counted, because a filter would also match the new instances."""

    instances = forms.CharField(widget=forms.HiddenInput)
    request_id = forms.CharField(widget=forms.HiddenInput, max_length=MAX_REQUEST_ID_LENGTH)
    use_latest_version = forms.BooleanField(
        label="Start the latest version",
        help_text="Otherwise, each new instance has the version of its earlier one.",
        required=False,
    )


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def rerun(page: ViewPage) -> HttpResponse:
    """Show which instances would run again, and after the confirmation what has become of each."""
    request = page.request
    wanted = InstanceFilterForm(request.GET, ("selected",), allows_empty=False, zone=reader_zone(request))
    if wanted.problem:
        raise InvalidRequest(wanted.problem)
    context: Json = {"back_url": page.url("instances", **wanted.query | {"key": None})}
    if request.method == "POST":
        form = RerunForm(request.POST)
        keys = [str(read_key(it)) for it in request.POST.get("instances", "").split()]
    else:
        keys = _list_keys(page, wanted)
        form = RerunForm(initial={"instances": " ".join(keys), "request_id": uuid4().hex})
    planned = Rerun(page.actor, page.cluster, keys)
    # Instances end while the page is open, which must not ask for another confirmation.
    shown = ShownPreview(ShownPreview.of(keys).id, planned.warnings)
    if form.is_valid() and not shown.was_shown(request):
        form.add_error(None, PreviewNotShown().message)
    if not form.is_valid():
        context |= {
            "form": form,
            "shown": shown,
            "count": len(planned.instances),
            "samples": list(planned.instances.values())[:_SHOWN_ROWS],
            "refusals": _group(planned.refusals),
        }
        return page.render("rerun", context, status_of(form))
    entered = form.cleaned_data
    outcome = planned.start(entered["request_id"], use_latest_version=entered["use_latest_version"])
    context |= {
        "outcome": outcome,
        "count": len(outcome.results),
        "samples": [planned.instances[key] | it for key, it in outcome.results.items()][:_SHOWN_ROWS],
        "refusals": _group(outcome.refusals),
        "form": RerunForm(initial=entered | {"instances": " ".join(outcome.remaining)}),
        "shown": ShownPreview.of(outcome.remaining),
    }
    return page.render("rerun", context, HTTPStatus.CONFLICT if outcome.refusals else HTTPStatus.OK)


def _list_keys(page: ViewPage, wanted: InstanceFilterForm) -> list[str]:
    """Return the selected keys, or those that match the filter, the oldest first."""
    if "key" in wanted.query:
        return [str(read_key(it)) for it in wanted.query["key"]]
    if "selected" in page.request.GET:
        raise InvalidRequest("No row is selected. Go back, and select at least one.")
    conditions = wanted.to_filter(timezone.now()) | {"order": "asc", "limit": str(MAX_INSTANCES)}
    found = query(page.actor, page.cluster, "instances", conditions, page.view_tokens)
    if found["next_cursor"]:
        raise InvalidRequest(
            f"At most {MAX_INSTANCES:,} instances can run again at once. Narrow the filter, such as by time."
        )
    if not found["items"]:
        raise InvalidRequest("No instance matches this filter, so there is nothing to run again.")
    return [it["key"] for it in found["items"]]


def _group(refusals: dict[str, str]) -> list[tuple[str, list[str]]]:
    """Return each reason with its instances."""
    groups: dict[str, list[str]] = {}
    for key, reason in refusals.items():
        groups.setdefault(reason, []).append(key)
    return list(groups.items())
