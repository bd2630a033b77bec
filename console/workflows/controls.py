"""What uses a cluster's memory, its limits, and the ways to free it. These pages work however far the view lags."""

from __future__ import annotations

import re
from functools import partial
from typing import Any

from django import forms
from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_GET, require_http_methods

from common.errors import ControlPlaneError, InvalidRequest
from console.labels import count_of
from console.previews import FIELD, ShownPreview
from console.views.common import status_of
from console.workflows.page import Json, ViewPage, view_page
from console.workflows.summaries import read_capacity
from provisioning.workflows.contract import members_of
from tenants.roles import Permission
from tenants.typed_numbers import WholeNumberField

_SHORTAGES = {
    "memory_low": "Memory is nearly full, so new work is rejected.",
    "memory_full": "Memory is full, so new work is rejected and timers wait.",
    "disk_low": "A node’s disk is nearly full, so it rejects new work.",
    "disk_full": "A node’s disk is full, so it rejects all commands.",
    "disk_for_keys": "The disk has little room left for idempotency keys. Without room, new instances are rejected.",
    "document_quota": "The quota for documents is nearly used up. Uploads beyond it are rejected.",
    "message_quota": "The quota for buffered messages is nearly used up, so those that nobody waits for are rejected.",
}


class CountField(WholeNumberField):
    """A whole number, which its unit may follow."""

    def __init__(self, member: Json, unit: str, **options: Any) -> None:
        """`member` is from the view's contract. `unit` is a pattern for what may follow the number."""
        super().__init__(min_value=member["minimum"], max_value=member["maximum"], **options)
        self._unit = unit

    def to_python(self, value: Any) -> int | None:
        text = re.sub(f"({self._unit})$", "", str(value or "").strip().lower()).strip()
        return super().to_python(text)


def _make_limit(name: str, label: str, help_text: str) -> CountField:
    unit = "mb" if name.endswith("megabytes") else "steps|documents"
    return CountField(members_of("EngineLimits")[name], unit, label=label, help_text=help_text, required=False)


class LimitsForm(forms.Form):
    """An empty field means the default."""

    instance_megabytes = _make_limit(
        "instance_megabytes",
        "Memory of one instance, in MB",
        "This includes the instances that it has called. A larger instance gets an incident at its next step.",
    )
    chain_steps = _make_limit(
        "chain_steps", "Steps without a wait", "An instance that takes more steps without waiting gets an incident."
    )
    message_megabytes = _make_limit(
        "message_megabytes",
        "Buffered messages, in MB",
        "Beyond this, a message that nobody waits for is rejected. None is deleted.",
    )
    document_megabytes = _make_limit(
        "document_megabytes", "Documents, in MB", "Beyond this, an upload is rejected. Allow eight times as much disk."
    )
    document_count = _make_limit("document_count", "Number of documents", "Beyond this, an upload is rejected.")


@require_GET
@view_page()
def limits(page: ViewPage) -> HttpResponse:
    """Show the limits, and what uses memory and disk."""
    answer = page.query("limits")
    use = answer["use"]
    disk = next((it for it in read_capacity(page)["gauges"] if it.name == "Disk"), None)
    # In a local region, the engine counts the free space of the whole machine.
    if disk and use.get("idempotency_key_room"):
        share = min(max(disk.total - disk.used, 0) * 2**20 / max(use["disk_free_size"], 1), 1)
        use["idempotency_key_room"] = round(use["idempotency_key_room"] * share)
    context = {
        "use": use,
        "disk": disk,
        "shortages": [_SHORTAGES.get(name, name) for name in answer["shortages"]],
        "limits": [(field, answer[field.name], answer["defaults"][field.name]) for field in LimitsForm()],
        "may_change": {Permission.WORKFLOWS_WRITE, Permission.CLUSTERS_DELETE} <= page.actor.permissions,
    }
    return page.render("limits", context)


@require_http_methods(["GET", "POST"])
@view_page(Permission.CLUSTERS_DELETE)
def limits_change(page: ViewPage) -> HttpResponse:
    """Change the limits."""
    answer = page.query("limits")
    form = LimitsForm(page.request.POST if page.request.method == "POST" else None, initial=answer)
    for name, field in form.fields.items():
        field.help_text = f"{field.help_text} Leave it empty for the default, {answer['defaults'][name]:,}."
    if form.is_valid():
        try:
            page.change("set_engine_limits", body=form.cleaned_data)
        except ControlPlaneError as error:
            form.add_error(None, error.message)
        else:
            return _finish(page, "The limits were changed.")
    use = answer["use"]
    # The engine adds up one node of each cell, but an instance or a message must fit on a single node.
    memory_limit = (use["memory_limit"] or 0) // use.get("cell_count", 1)
    return page.render("limits_change", {"form": form, "memory_limit": memory_limit}, status_of(form))


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def remove(page: ViewPage, noun: str) -> HttpResponse:
    """Confirm the cancellation of a process's instances, or the deletion of the messages with a name."""
    name = _read_name(page)
    if noun == "instance":
        send, body, done = partial(page.change, "cancel_process_instances", name), {}, "cancelled"
    else:
        send, body, done = partial(page.change, "delete_messages"), {"name": name}, "deleted"
    if page.request.POST.get(FIELD):
        answer = send(body=body)
        return _finish(page, f"The engine has {done} {count_of(answer['count'], noun)}.")
    preview = send(body={**body, "dry_run": True})
    context = {"name": name, "noun": noun, "preview": preview, "shown": ShownPreview.of_cluster(preview)}
    return page.render("removal", context)


def _read_name(page: ViewPage) -> str:
    names = page.request.GET.getlist("name")
    if len(names) != 1 or not names[0] or len(page.request.GET) != 1:
        raise InvalidRequest("The URL must have exactly one parameter, “name”. Check the link that led you here.")
    return names[0]


def _finish(page: ViewPage, sentence: str) -> HttpResponse:
    messages.success(page.request, sentence)
    return redirect(page.url("limits"))
