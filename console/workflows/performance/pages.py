"""A process's performance, its CSV files, and the form of its target time and split."""

from __future__ import annotations

from datetime import timedelta

from django import forms
from django.http import HttpResponse
from django.shortcuts import redirect
from django.utils import timezone
from django.views.decorators.http import require_GET, require_http_methods

from common.errors import ControlPlaneError
from console.context import reader_zone
from console.views.common import status_of
from console.workflows.diagrams.subprocesses import read_diagram
from console.workflows.durations import UNITS, DurationField, write_duration
from console.workflows.instances.business_keys import list_names
from console.workflows.page import Json, ViewPage, view_page
from console.workflows.performance import comparing, figures
from provisioning.domain.releases import Feature
from provisioning.workflows.contract import max_length
from provisioning.workflows.performance import TABLES, download_performance
from tenants.roles import Permission
from tenants.typed_numbers import WholeNumberField

_PERIODS = {"1h": "1 hour", "24h": "24 hours", "7d": "7 days", "30d": "30 days", "90d": "90 days", "1y": "1 year"}


class PerformanceForm(forms.Form):
    """The target time and the split. An empty field removes its setting."""

    target_ms = DurationField(
        label="Target time",
        required=False,
        help_text="How long an instance may take, such as 15 min or 2 days. Nights and weekends count.",
    )
    warning_percent = WholeNumberField(
        label="Alert at this percentage of the target time",
        min_value=1,
        max_value=99,
        help_text="An alert opens as soon as a running instance has used this much of its time.",
    )
    split_variable = forms.CharField(
        label="Split by variable",
        required=False,
        max_length=max_length("PerformanceChoice", "split_variable"),
        help_text="A name or path with up to 50 values, such as customer.country. "
        "If you change it, the split starts again from the instances that the history still has.",
        widget=forms.TextInput(
            {"class": "mono", "autocomplete": "off", "spellcheck": "false", "list": "variable-names"}
        ),
    )

    def clean_target_ms(self) -> int | None:
        """Refuse a target that is too short."""
        target: int | None = self.cleaned_data["target_ms"]
        if target is not None and target < UNITS["s"]:
            raise forms.ValidationError("Enter at least 1 s, or leave the field empty.")
        return target


@require_GET
@view_page()
def performance(page: ViewPage, process_id: str) -> HttpResponse:
    """Show the figures. They do not refresh themselves, so that nothing moves while somebody studies them."""
    wanted = _read_query(page)
    answer = page.query("processes", process_id, "performance", **wanted)
    # A new process would be a single column of the default period.
    for shorter in () if wanted.keys() & {"period", "month"} else ("24h", "1h"):
        if figures.is_all_recent(answer):
            closer = page.query("processes", process_id, "performance", **wanted | {"period": shorter})
            if figures.count_events(closer) >= figures.count_events(answer):
                answer = closer
                wanted["period"] = shorter
    figures.cap_percentiles(answer)
    months = _list_months()
    answer["is_over"] = wanted.get("month", max(months)) < max(months)
    diagram = read_diagram(page, answer["definition_key"])
    of_process = {"process": process_id, "definition": wanted.get("version") and answer["definition_key"]}
    steps = figures.list_steps(answer)
    for step in steps:
        step["url"] = page.url("instances", **of_process, element=step["element_id"], sort="longest")
    target_ms = answer["settings"]["target_ms"]
    context = {
        "home": answer,
        "performance": answer,
        "summary": answer["summary"],
        "is_jammed": figures.is_jammed(answer["summary"]),
        "periods": _PERIODS,
        "period": wanted.get("month") or wanted.get("period", "7d"),
        "months": months,
        "is_month": "month" in wanted,
        "has_months": page.can_use(Feature.CALENDAR_MONTHS),
        "target": target_ms and write_duration(target_ms),
        "charts": figures.plot_slots(answer, reader_zone(page.request)),
        "diagram": diagram,
        "picture": figures.draw_steps(diagram, answer, steps),
        "steps": steps,
        "may_overlap": any(step.get("may_overlap", True) for step in steps),
        "versions": comparing.list_versions(answer),
        "comparison": comparing.compare_versions(answer) if answer["compared"] else [],
        "split": figures.list_values(answer),
        "running_url": page.url("instances", **of_process, sort="longest"),
        "completed_url": page.url("instances", **of_process, state="completed", sort="longest"),
        "settings_url": page.url("performance_settings", process_id),
        "files": {table: page.url("performance_csv", process_id, **wanted, table=table) for table in TABLES},
    }
    return page.render("performance/page", context)


@require_GET
@view_page()
def performance_csv(page: ViewPage, process_id: str) -> HttpResponse:
    """Send one of the page's tables."""
    table = page.request.GET.get("table", "time")
    return download_performance(page.actor, page.cluster, process_id, table, _read_query(page))


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def performance_settings(page: ViewPage, process_id: str) -> HttpResponse:
    """Change the target time and the split."""
    present = page.query("processes", process_id, "performance-settings")
    form = PerformanceForm(page.request.POST if page.request.method == "POST" else None, initial=present)
    if form.is_valid():
        try:
            page.change("set_performance_settings", process_id, body=form.cleaned_data)
        except ControlPlaneError as error:
            form.add_error(None, error.message)
        else:
            return redirect(page.url("performance", process_id))
    context = {"form": form, "process_id": process_id, "variable_names": list_names(page, process=process_id)}
    return page.render("performance/settings", context, status_of(form))


def _list_months() -> dict[str, str]:
    months = {}
    day = timezone.now().date()
    for _ in range(12):
        months[f"{day:%Y-%m}"] = f"{day:%B %Y}"
        day = day.replace(day=1) - timedelta(days=1)
    return months


def _read_query(page: ViewPage) -> Json:
    """In the page's own links, a month is one more period."""
    wanted = {
        name: value for name in ("period", "month", "version", "compare") if (value := page.request.GET.get(name))
    }
    if "-" in wanted.get("period", ""):
        wanted["month"] = wanted.pop("period")
    return wanted
