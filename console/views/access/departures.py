"""The pages about what former members have left."""

from __future__ import annotations

from functools import partial
from typing import Any
from uuid import UUID

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_http_methods

from console.views.common import call_service, no_store, organization_page, status_of
from provisioning.workflows.departures import MAX_COUNTED, Leftover, list_leftovers, settle_departure, slice_clusters
from tenants import selectors
from tenants.actor import Actor
from tenants.paging import Page, slice_newest_first
from tenants.services.departures import departures_of, get_departure
from tenants.services.former_addresses import former_addresses

_KINDS = {
    "api_credential": "API credential",
    "cluster_credential": "Cluster credential",
    "webhook": "Webhook",
    "scim_token": "SCIM token",
    "tasks": "Tasks in a cluster",
    "cluster_export": "Export of a cluster",
    "cluster_webhook": "Webhook of a cluster",
    "cluster_source": "Kafka source of a cluster",
    "cluster_sender_key": "Sender key of a cluster",
    "cluster_settings": "Exports and webhooks of a cluster",
}
_NOBODY = "nobody"
_RELEASED_TASKS = "A released task without other candidates waits in the list “All” until someone assigns it."


class SettlementForm(forms.Form):
    """What becomes of a former member's leftovers."""

    keeps_credentials = forms.BooleanField(
        label="Hand over the credentials, exports and webhooks too",
        required=False,
        help_text="Their secrets stay valid, so rotate them. Otherwise, they are revoked or deleted.",
    )

    def __init__(self, data: Any, members: list[tuple[UUID, str]]) -> None:
        super().__init__(data)
        # Nothing is preselected, because a release cannot be undone.
        choices = [("", "Choose…"), *members, (_NOBODY, "Nobody: release the tasks")]
        successor = forms.TypedChoiceField(
            label="Successor",
            choices=choices,
            coerce=lambda choice: None if choice == _NOBODY else UUID(choice),
            help_text=_RELEASED_TASKS,
        )
        self.fields = {"successor_id": successor, **self.fields}


@require_GET
@organization_page
def departure_list(request: HttpRequest, actor: Actor) -> HttpResponse:
    """List the former members whom no admin has settled."""
    page = slice_newest_first(departures_of(actor), Page(cursor=request.GET.get("cursor", "")))
    return render(request, "console/departures/list.html", {"departures": page})


@require_http_methods(["GET", "POST"])
@no_store
@organization_page
def departure_page(request: HttpRequest, actor: Actor, departure_id: UUID) -> HttpResponse:
    """Show what a former member has left. On POST, hand it over or revoke it."""
    departure = get_departure(actor, departure_id)
    form = SettlementForm(request.POST or None, selectors.member_addresses(actor))
    left = None
    if form.is_valid():
        settle = partial(settle_departure, actor=actor, departure_id=departure_id, **form.cleaned_data)
        left = call_service(form, settle)
    if left == []:
        if form.cleaned_data["successor_id"]:
            messages.success(request, "Everything is handed over or revoked.")
        else:
            messages.success(request, f"Everything is released or revoked. {_RELEASED_TASKS}")
        return redirect("console:departures")
    cursor = request.GET.get("cursor", "")
    clusters = slice_clusters(actor, cursor)
    leftovers = left or list_leftovers(actor, departure, clusters)
    context = {
        "departure": departure,
        "leftovers": [(_KINDS[it.kind], it, _page_of(it)) for it in leftovers],
        # A settlement asks all clusters, and lists all that remains.
        "asked_clusters": clusters if not left and (cursor or clusters.next_cursor) else None,
        "has_address": former_addresses(actor.organization).filter(membership_id=departure.pk).exists(),
        "is_unfinished": bool(left),
        "max_counted": MAX_COUNTED,
        "form": form,
    }
    return render(request, "console/departures/departure.html", context, status=status_of(form))


def _page_of(item: Leftover) -> str:
    """Return the page of a cluster's setting. Its name and URL are workflow state, which only that page may show."""
    if not item.setting_id:
        return ""
    return reverse(f"console:view_{item.kind.removeprefix('cluster_')}_edit", args=[item.id, item.setting_id])
