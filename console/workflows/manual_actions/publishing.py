"""The page that publishes a message or broadcasts a signal."""

from __future__ import annotations

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_http_methods

from common.errors import ControlPlaneError
from console.views.common import status_of
from console.workflows.manual_actions.run_forms import MessageForm, SignalForm
from console.workflows.page import ViewPage, view_page
from tenants.roles import Permission

_SENT = {"message": "The message was published", "signal": "The signal was broadcast"}


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def publish(page: ViewPage, kind: str) -> HttpResponse:
    """Send it, and show who has received it. If nobody has, keep the form, beside the keys that nearly match."""
    query = page.request.GET
    form_class, operation = (MessageForm, "publish_message") if kind == "message" else (SignalForm, "broadcast_signal")
    form = form_class(page, name=query.get("name", ""), correlation_key=query.get("key", ""))
    if sent := form.send(operation):
        if sent["instance_keys"] != []:
            return show_receivers(page, kind, sent["instance_keys"])
        if form.cleaned_data.get("time_to_live_seconds"):
            messages.success(page.request, "No instance waits for this message yet, so it is kept.")
            return redirect(page.url("messages", name=form.cleaned_data["name"]))
        form.allow_repeat(f"{_SENT[kind]}, but no instance has received it. The spelling must be exact, also in case.")
    try:
        awaited = page.query("awaited-events", name=form["name"].value() if kind == "message" else "")
    except ControlPlaneError:
        if not form.is_bound:
            raise
        awaited = {}
    context = {"form": form, "kind": kind, "awaited": awaited, "names": awaited.get(f"{kind}_names")}
    return page.render("publish", context, status_of(form))


def show_receivers(page: ViewPage, kind: str, keys: list[str] | None) -> HttpResponse:
    """Lead to the instances that a message or a signal has reached, if they are known."""
    messages.success(page.request, f"{_SENT[kind]}.")
    if keys and len(keys) == 1:
        return redirect(page.url("instance", keys[0]))
    return redirect(page.url("instances", state="all", key=keys))
