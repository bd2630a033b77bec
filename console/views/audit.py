"""The audit trail, with its filters and its download."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any
from urllib.parse import urlencode

from django import forms
from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.utils import timezone
from django.views.decorators.http import require_GET

from console.audit_links import link_target
from console.audit_sentences import sentence_for
from console.context import reader_zone
from console.times import UnreadableTime, parse_time
from console.views.common import organization_page, status_of
from provisioning.selectors import audit_targets
from provisioning.selectors.audit_trail import audit_events_of
from provisioning.selectors.names import load_display_names
from provisioning.services.audit_download import download_audit_trail
from tenants.actor import Actor
from tenants.paging import Page, Slice


class AuditFilterForm(forms.Form):
    """The filters, under their names in the REST API."""

    actor = forms.CharField(required=False)
    action = forms.CharField(required=False)
    cluster = forms.UUIDField(required=False)
    target_id = forms.CharField(required=False)
    since = forms.CharField(required=False, max_length=100)
    until = forms.CharField(required=False, max_length=100)
    order = forms.ChoiceField(required=False, choices=[("desc", "desc"), ("asc", "asc")])

    def __init__(self, request: HttpRequest) -> None:
        super().__init__(request.GET)
        self._zone = reader_zone(request)

    def clean_since(self) -> datetime | None:
        """Read a time, or the start of a day."""
        return self._read_time("since", days=0)

    def clean_until(self) -> datetime | None:
        """Read a time, or the end of a day."""
        return self._read_time("until", days=1)

    def _read_time(self, name: str, *, days: int) -> datetime | None:
        if not (text := self.cleaned_data[name]):
            return None
        try:
            return parse_time(text, timezone.now(), self._zone)
        except UnreadableTime:
            try:
                return parse_time(f"{text} 00:00", timezone.now(), self._zone).astimezone(self._zone) + timedelta(days)
            except UnreadableTime, OverflowError:
                raise forms.ValidationError("Enter a time such as 2027-03-31, 31 Mar 14:00 or 2 hours ago.") from None

    @property
    def filters(self) -> dict[str, Any]:
        """The filters that are set."""
        return {name: value for name, value in self.cleaned_data.items() if value}


@require_GET
@organization_page
def audit(request: HttpRequest, actor: Actor) -> HttpResponse:
    """List the matching audit events."""
    return _render(request, actor, AuditFilterForm(request))


@require_GET
@organization_page
def audit_csv(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Send all matching audit events."""
    form = AuditFilterForm(request)
    return download_audit_trail(actor, form.filters) if form.is_valid() else _render(request, actor, form)


def _render(request: HttpRequest, actor: Actor, form: AuditFilterForm) -> HttpResponse:
    events: Slice[Any] = Slice(())
    if form.is_valid():
        events = audit_events_of(actor, Page(cursor=request.GET.get("cursor", ""), filters=form.filters))
    clusters, names = audit_targets.audited_clusters(actor, events), audit_targets.target_names(actor, events)
    actions = {*audit_targets.recent_actions(actor), form.filters.get("action", "")} - {""}
    typed = {name: request.GET[name] for name in form.fields if request.GET.get(name)}
    context = {
        "form": form,
        "events": [
            (
                it,
                link_target(actor, it, names.get(it.target_id), clusters.get(it.target_id)),
                clusters.get(it.target_id),
            )
            for it in events
        ],
        "next_cursor": events.next_cursor,
        "names": load_display_names(),
        "actions": sorted((sentence_for(it), it) for it in actions),
        "clusters": audit_targets.all_clusters(actor),
        "typed": typed,
        "query": urlencode({"organization": actor.organization, **typed}),
    }
    return render(request, "console/audit.html", context, status=status_of(form))
