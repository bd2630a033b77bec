"""How long a cluster keeps its history, and the erasure of instances and business keys."""

from __future__ import annotations

import re
from typing import Any

from django import forms
from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_GET, require_http_methods

from common.errors import ControlPlaneError
from console.previews import FIELD, ShownPreview
from console.views.common import status_of
from console.workflows.controls import CountField
from console.workflows.editing import read_etag
from console.workflows.page import Json, ViewPage, view_page
from provisioning.domain.releases import Feature
from provisioning.workflows.contract import max_length, members_of
from tenants.roles import Permission


def _make_days(name: str, label: str) -> CountField:
    return CountField(members_of("RetentionChange")[name], "days?|d", label=label)


class RetentionForm(forms.Form):
    """Each period is in days."""

    completed_days = _make_days("completed_days", "Instances that completed without an incident")
    troubled_days = _make_days("troubled_days", "Instances that were cancelled or had an incident")
    message_days = _make_days("message_days", "Messages that were received or have expired")
    event_days = _make_days("event_days", "Outside events, and the cases of monitors")


class ErasureForm(forms.Form):
    """The view checks that exactly one field is filled."""

    business_key = forms.CharField(
        required=False,
        max_length=max_length("NewErasure", "business_key"),
        help_text="The exact business id, key of a monitor’s case, subject of events or correlation key of messages.",
        widget=forms.TextInput(attrs={"autocomplete": "off", "spellcheck": "false"}),
    )
    instances = forms.CharField(
        required=False,
        label="Or the keys of instances",
        help_text="Separate them by spaces, commas or lines.",
        widget=forms.Textarea(attrs={"rows": 2}),
    )
    documents = forms.CharField(
        required=False,
        label="Or the ids of documents",
        help_text="One on each line.",
        widget=forms.Textarea(attrs={"rows": 2}),
    )

    def clean_documents(self) -> list[str]:
        """Return the ids, which may have spaces and commas."""
        return list(filter(None, map(str.strip, self.cleaned_data["documents"].splitlines())))

    def clean_instances(self) -> list[str]:
        """Return the keys."""
        keys = re.findall(r"[^\s,;]+", self.cleaned_data["instances"])
        if not all(re.fullmatch("[0-9]{1,18}", key) for key in keys):
            raise forms.ValidationError("An instance’s key is a number, such as 2251799813685249.")
        return keys


@require_GET
@view_page()
def retention(page: ViewPage) -> HttpResponse:
    """Show the periods and the erasures."""
    periods = page.query("retention")
    rows = [(field.label, periods[field.name]) for field in RetentionForm()]
    return page.render("retention", {"periods": rows, "erasures": page.query("erasures")["items"]})


@require_http_methods(["GET", "POST"])
@view_page(Permission.CLUSTERS_DELETE)
def retention_change(page: ViewPage) -> HttpResponse:
    """Change the periods. A shorter one needs a confirmation of exactly that number."""
    periods = page.query("retention")
    form = RetentionForm(page.request.POST if page.request.method == "POST" else None, initial=periods)
    context: dict[str, Any] = {"form": form, "etag": read_etag(page, periods)}
    if form.is_valid():
        wanted = form.cleaned_data
        context["shorter"] = [(form[name].label, days) for name, days in wanted.items() if days < periods[name]]
        context["confirmed"] = "-".join(map(str, wanted.values()))
        if not context["shorter"] or page.request.POST.get("confirmed") == context["confirmed"]:
            try:
                page.change("change_retention", body=wanted, if_match=context["etag"])
            except ControlPlaneError as error:
                form.add_error(None, error.message)
            else:
                messages.success(page.request, "The retention was changed.")
                return redirect(page.url("retention"))
    return page.render("retention_change", context, status_of(form))


@require_http_methods(["GET", "POST"])
@view_page(Permission.CLUSTERS_DELETE)
def erasure_new(page: ViewPage) -> HttpResponse:
    """Count what would be erased, and erase it after a confirmation. The business key is in no address."""
    sent = page.request.POST
    form = ErasureForm(
        sent if page.request.method == "POST" else None, initial={"instances": page.request.GET.get("instance")}
    )
    context: Json = {"form": form, "can_keep_evaluations": page.can_use(Feature.KEPT_EVALUATIONS)}
    if form.is_valid():
        try:
            preview = page.change("start_erasure", body=form.cleaned_data | {"dry_run": True})
            shown = ShownPreview.of([form.cleaned_data, preview["instance_count"]])
            context |= {"preview": preview, "shown": shown}
            if FIELD in sent:
                shown.require(page.request)
                consent = {"max_instances": preview["instance_count"], "cancel_running": "cancel_running" in sent}
                if sent.get("keep_evaluations"):
                    consent["keep_evaluations"] = True
                erasure_id = page.change("start_erasure", body=form.cleaned_data | consent)["id"]
                return redirect(page.url("erasure", erasure_id))
        except ControlPlaneError as error:
            form.add_error(None, error.message)
    return page.render("erasure_new", context, status_of(form))


@require_GET
@view_page()
def erasure(page: ViewPage, erasure_id: str) -> HttpResponse:
    """Show an erasure's report."""
    report = page.query("erasures", erasure_id)
    return page.render_list("erasure", {"report": report}, {"state": report["state"]})
