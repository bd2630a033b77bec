"""Sets and removes the limit of a job type, which can also pause it. The page of jobs shows the limits."""

from __future__ import annotations

from django import forms
from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_http_methods

from common.errors import ControlPlaneError
from console.views.common import status_of
from console.workflows.controls import CountField
from console.workflows.page import Json, ViewPage, view_page
from provisioning.domain.releases import Feature
from provisioning.workflows.contract import max_length, members_of
from tenants.roles import Permission

_MEMBERS = members_of("JobLimitInput")
_NO_JOBS = dict.fromkeys(("ready_count", "activated_count", "retrying_count", "blocked_count"), 0)
# It does not name the type, because a message waits in the session or a cookie, and a job type is workflow data.
_UNKNOWN_TYPE = (
    "The job limit was saved, but no open job and no recent worker has this job type. "
    "Check its spelling: the limit holds only for jobs with exactly this type."
)


class JobLimitForm(forms.Form):
    """An empty number is not limited."""

    type = forms.CharField(
        label="Job type",
        max_length=max_length("JobLimitInput", "type"),
        help_text="Write it exactly as the model does.",
        widget=forms.TextInput(attrs={"autocomplete": "off", "spellcheck": "false", "list": "job-types"}),
    )
    concurrent_jobs = CountField(
        _MEMBERS["concurrent_jobs"],
        "jobs?",
        label="Concurrent jobs",
        help_text="All workers together have at most this many jobs at once. Leave it empty for any number.",
        required=False,
    )
    jobs_per_second = CountField(
        _MEMBERS["jobs_per_second"],
        "jobs?|/s",
        label="Jobs a second",
        help_text="All workers together get at most this many jobs within any second. Leave it empty for any number.",
        required=False,
    )
    jobs_per_minute = CountField(
        _MEMBERS["jobs_per_minute"],
        "jobs?|/min",
        label="Jobs a minute",
        help_text="For a slower rate, give this instead of the jobs a second.",
        required=False,
    )
    is_paused = forms.BooleanField(
        label="Pause this job type",
        help_text="Workers get none of its jobs until you resume it.",
        required=False,
        show_hidden_initial=True,
    )


def add_limits(page: ViewPage, types: list[Json]) -> Json:
    """Return the context for the job types with their limits. A limit without jobs or workers gets a row too."""
    if not page.can_use(Feature.JOB_LIMITS):
        return {"types": types}
    found = page.query_part("job-limits")
    rows = {it["type"]: it for it in types}
    for limit in found["items"]:
        rows.setdefault(limit["type"], {"type": limit["type"], "workers": [], **_NO_JOBS})["limit"] = limit
    return {
        "types": [rows[name] for name in sorted(rows)],
        "shows_limits": "problem" not in found,
        "limits_problem": found.get("problem"),
    }


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def edit(page: ViewPage) -> HttpResponse:
    """Show or save a job type's limit, or remove it."""
    request = page.request
    job_type = request.GET.get("type", "")
    stored = next((it for it in page.query("job-limits")["items"] if it["type"] == job_type), None)
    if "pause" in request.POST:
        is_paused = request.POST["pause"] == "yes"
        page.change("set_job_limit", body={"type": job_type, "is_paused": is_paused})
        messages.success(request, "The job type is paused." if is_paused else "The job type is resumed.")
        return redirect(page.url("jobs"))
    if "remove" in request.POST:
        page.change("delete_job_limit", body={"type": job_type})
        messages.success(request, "The job limit was removed.")
        return redirect(page.url("jobs"))
    form = JobLimitForm(request.POST if request.method == "POST" else None, initial=stored or {"type": job_type})
    form.fields["type"].disabled = bool(job_type)
    if not page.can_use(Feature.SUSPENSIONS):
        del form.fields["jobs_per_minute"], form.fields["is_paused"]
    known = page.query_part("job-types")
    types = [it["type"] for it in known["items"]]
    if form.is_valid():
        # The field strips spaces, which may belong to a type that came from a link.
        job_type = job_type or form.cleaned_data["type"]
        if "is_paused" not in form.changed_data:
            # A colleague may have paused or resumed the job type since the form was opened.
            form.cleaned_data.pop("is_paused", None)
        try:
            page.change("set_job_limit", body=form.cleaned_data | {"type": job_type})
        except ControlPlaneError as error:
            form.add_error(None, error.message)
        else:
            if job_type in types or "problem" in known:
                messages.success(request, "The job limit was saved.")
            else:
                messages.warning(request, _UNKNOWN_TYPE)
            return redirect(page.url("jobs"))
    return page.render("job_limit", {"form": form, "stored": stored, "types": types}, status_of(form))
