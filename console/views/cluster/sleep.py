"""The page on which a team chooses whether a cluster sleeps when it is unused."""

from __future__ import annotations

from functools import partial
from uuid import UUID

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods

from console.previews import ask_if_warned
from console.views.common import call_service, organization_page, status_of
from provisioning import selectors, services
from provisioning.policy.confirmations import needs_confirmation
from provisioning.selectors.costs import estimate_sleep
from provisioning.selectors.sleep import wakes_slowly
from tenants.actor import Actor
from tenants.roles import Permission


class UnusedSleepForm(forms.Form):
    """Whether a cluster sleeps when it is unused."""

    generation = forms.IntegerField(widget=forms.HiddenInput)
    sleeps_when_unused = forms.BooleanField(
        label="Sleep when unused",
        required=False,
        help_text="The first call after a sleep waits for some seconds. Alerts about unusual waits come later: the "
        "cluster looks for them after 1, 2, 4, 8 and 16 quiet hours, and then daily.",
    )
    sleeps_with_webhooks = forms.BooleanField(
        label="Also sleep with webhooks or sender keys",
        required=False,
        help_text="A sender that gives up during a wake and does not try again loses its call.",
    )
    is_sleep_confirmed = forms.BooleanField(
        label="I confirm that this cluster may sleep",
        required=False,
        help_text="This cluster is protected or not for development.",
    )


@require_http_methods(["GET", "POST"])
@organization_page
def when_unused(request: HttpRequest, actor: Actor, cluster_id: UUID) -> HttpResponse:
    """Choose whether a cluster sleeps when it is unused."""
    actor.require(Permission.CLUSTERS_WRITE)
    detail = selectors.cluster(actor, cluster_id)
    row = detail.row
    initial = {name: getattr(row, name) for name in ("sleeps_when_unused", "sleeps_with_webhooks")}
    form = UnusedSleepForm(request.POST or None, initial=initial | {"generation": row.spec_generation})
    if row.is_sleep_confirmed or not needs_confirmation(row.stage, is_protected=row.is_protected):
        del form.fields["is_sleep_confirmed"]
    if not wakes_slowly(row):
        del form.fields["sleeps_with_webhooks"]
    if form.is_valid():
        fields = dict(form.cleaned_data)
        fields["expected_generation"] = fields.pop("generation")
        change = partial(services.update_cluster, actor=actor, cluster_id=cluster_id, **fields)
        if question := ask_if_warned(request, change, title="Save setting", back_url=request.path, cluster=detail):
            return question
        if call_service(form, change) is not None:
            messages.success(request, "The sleep setting was saved.")
            return redirect("console:cluster_settings", cluster_id)
    context = {
        "cluster": detail,
        "form": form,
        "obstacle": row.sleep_obstacle,
        "cost": estimate_sleep(row),
    }
    return render(request, "console/sleep/unused.html", context, status=status_of(form))
