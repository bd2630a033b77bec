"""Shows and sets the job types to which a credential is limited."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django import forms
from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_http_methods

from common.errors import ControlPlaneError, InvalidRequest
from console.views.common import status_of
from console.workflows.fingerprints import fingerprint_of
from console.workflows.page import ViewPage, view_page
from flowplane_shared.job_types import COMPATIBLE_SCOPES, LIMITED_SCOPE
from provisioning import policy
from provisioning.errors import OutcomeUnknown
from provisioning.workflows.job_types import read_job_types, set_job_types
from tenants import selectors
from tenants.cluster_scopes import CLUSTER_SCOPES
from tenants.roles import Permission


class JobTypesForm(forms.Form):
    """All job types of a credential."""

    job_types = forms.CharField(
        label="Job types",
        help_text="Write one on each line, exactly as the models do. Camunda 7 calls them topics.",
        widget=forms.Textarea(attrs={"rows": 6, "autocomplete": "off", "spellcheck": "false"}),
        error_messages={"required": "Enter at least one job type."},
    )

    def clean_job_types(self) -> list[str]:
        """A comma or a space can be part of a job type."""
        lines = (line.strip() for line in self.cleaned_data["job_types"].split("\n"))
        return sorted(set(filter(None, lines)))


@require_http_methods(["GET", "POST"])
@view_page()
def edit(page: ViewPage, credential_id: UUID) -> HttpResponse:
    """Show a credential's job types, or save them. The pages of credentials ask for just their summary."""
    request = page.request
    if page.is_refresh:
        return _summarize(page, credential_id)
    credential = selectors.credential(page.actor, credential_id, page.cluster.row.audience_id)
    held = set(credential.scopes or CLUSTER_SCOPES)
    form = JobTypesForm(request.POST if request.method == "POST" else None)
    if form.is_bound:
        page.actor.require(Permission.CREDENTIALS_WRITE)
    job_types = read_job_types(page.actor, page.cluster, credential, page.view_tokens)
    fingerprint = fingerprint_of({"type": job_types})
    if form.is_valid() and request.POST.get("shown", fingerprint) != fingerprint:
        now = ", ".join(job_types or ["none"])
        form.add_error(None, f"Somebody has changed the job types to these: {now}. Save again to replace them.")
    if form.is_valid():
        scopes = held & COMPATIBLE_SCOPES | {LIMITED_SCOPE}
        try:
            set_job_types(page.actor, page.cluster, credential.pk, form.cleaned_data["job_types"], scopes)
        except (InvalidRequest, OutcomeUnknown) as error:
            form.add_error(None, error.message)
        else:
            messages.success(request, "Job types saved. They apply at once.")
            return redirect("console:credential", page.cluster.row.pk, credential.pk)
    form.initial["job_types"] = "\n".join(job_types or ())
    refusal = policy.job_types_refusal(page.cluster.situation)
    context = {
        "credential": credential,
        "job_types": job_types,
        "shown": fingerprint,
        "form": form if Permission.CREDENTIALS_WRITE in page.actor.permissions else None,
        "lost_scopes": sorted(held - COMPATIBLE_SCOPES - {"jobs:work"}),
        "refusal": refusal and refusal.message,
    }
    return page.render("credential_job_types", context, status_of(form))


def _summarize(page: ViewPage, credential_id: UUID) -> HttpResponse:
    credential = selectors.credential(page.actor, credential_id, page.cluster.row.audience_id)
    context: dict[str, Any] = {"credential": credential}
    try:
        context["job_types"] = read_job_types(page.actor, page.cluster, credential, page.view_tokens)
    except ControlPlaneError as error:
        context["problem"] = error.message
    return page.render("parts/credential_job_types", context)
