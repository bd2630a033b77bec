"""The operator site's pages of fleet upgrades. Each change has a reason, then a preview, then the confirmation."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any
from uuid import UUID

from django import forms
from django.contrib import admin, messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404, redirect
from django.template.response import TemplateResponse
from django.urls import URLPattern, path, reverse
from django.utils.timesince import timesince

from common.errors import ControlPlaneError
from provisioning.domain.placement import format_minute
from provisioning.domain.releases import MANAGED_PATTERN, version_order
from provisioning.models import Cluster, FleetUpgrade, Release, WaveMember
from provisioning.policy.waves import REHEARSAL, FleetState, MemberStatus
from provisioning.services.maintenance.waves.controls import CONTROLS, FleetControl, control_upgrade
from provisioning.services.maintenance.waves.planning import NUMBERS, URGENT_HELP, FleetResult, start_upgrade
from tenants.admin.base import OperatorAdmin
from tenants.admin.display import badge, link, list_of, page_of
from tenants.admin.forms import ReasonForm
from tenants.admin.impact import CONFIRMATION_FIELD
from tenants.auth.operators import may_write, operator_of, require_writer
from tenants.typed_numbers import WholeNumberField

_PAGES = "provisioning_fleetupgrade"
_NAMES_PER_WAVE = 5
_NUMBER_LABELS = {
    "notice_days": "Notice in days",
    "observe_minutes": "Observation in minutes",
    "max_parallel": "Upgrades at a time",
}
_TONES: dict[str, str] = {FleetState.STOPPED: "bad", FleetState.PAUSED: "warning", FleetState.COMPLETED: "good"}


class FleetUpgradeForm(ReasonForm):
    """The release, and how fast it reaches the fleet."""

    release = forms.ChoiceField()
    from_release = forms.ChoiceField(label="Only clusters on", required=False)
    is_urgent = forms.BooleanField(label="Urgent", required=False, help_text=URGENT_HELP)
    field_order = ("release", "from_release")

    def __init__(self, data: Any) -> None:
        super().__init__(data)
        rows = Release.objects.filter(version__regex=MANAGED_PATTERN)
        releases = sorted(rows, key=lambda it: version_order(it.pk), reverse=True)
        fields: dict[str, Any] = self.fields
        fields["release"].choices = [(it.pk, it.pk) for it in releases if it.is_offered]
        fields["from_release"].choices = [("", "Any earlier release"), *((it.pk, it.pk) for it in releases[1:])]
        for name, (low, high, text) in NUMBERS.items():
            fields[name] = WholeNumberField(
                label=_NUMBER_LABELS[name], min_value=low, max_value=high, required=False, help_text=text
            )


def describe_upgrade(row: FleetUpgrade) -> dict[str, Any]:
    """Return the context of a fleet upgrade's table of waves. No query."""
    lines = []
    for wave in row.waves:
        number, counts = wave["number"], wave["counts"]
        members = partial(list_of, WaveMember, upgrade=row.pk, wave=number)
        length = timesince(row.created_at, row.created_at + row.observation_of(number))
        extras = {
            "total": sum(counts.values()),
            "observation": "Until healthy" if number == REHEARSAL else length,
            "statuses": [(f"{counts[it]} {it}", members(status__exact=it)) for it in MemberStatus if it in counts],
        }
        lines.append(wave | extras)
    return {"upgrade": row, "waves": lines, "badge": badge(row.get_state_display(), _TONES.get(row.state, "neutral"))}


def _describe_preview(result: FleetResult) -> dict[str, Any]:
    context = describe_upgrade(result.upgrade)
    for wave in context["waves"]:
        keys = [it.cluster_id for it in result.members if it.wave == wave["number"]]
        named = Cluster.objects.filter(pk__in=keys[:_NAMES_PER_WAVE])
        wave["names"] = list(named.order_by("name").values_list("name", "organization__name"))
        wave["unnamed"] = len(keys[_NAMES_PER_WAVE:])
    return context | {
        "is_unstarted": result.upgrade._state.adding,
        "warnings": result.warnings,
        "notes": [it for it in result.notes if it not in result.warnings],
        "confirmation": CONFIRMATION_FIELD,
    }


def describe_with_controls(request: HttpRequest, row: FleetUpgrade | None) -> dict[str, Any]:
    """Add what this operator can do."""
    may_control = may_write(request, _PAGES)
    if row is None:
        return {"may_start": may_control}
    possible = (it for it in CONTROLS if may_control and it.is_possible(row))
    links = [(it.title, reverse(f"admin:{_PAGES}_{it.key}", args=[row.pk])) for it in possible]
    return describe_upgrade(row) | {"controls": links, "may_start": may_control and not row.is_open}


@admin.register(FleetUpgrade)
class FleetUpgradeAdmin(OperatorAdmin):
    """Fleet upgrades and their rollbacks."""

    list_display = ("__str__", "state", "wave", "reason", "created_at")
    list_filter = ("state",)
    ordering = ("-created_at",)
    fields = ("release", "from_release", "created_at")

    def get_urls(self) -> list[URLPattern]:
        """Add the start and the controls."""
        start, control = self.admin_site.admin_view(self._start), self.admin_site.admin_view(self._control)
        return [
            path("start/", start, name=f"{_PAGES}_start"),
            *(path(f"<uuid:object_id>/{it.name}/", control, {"control": it}, f"{_PAGES}_{it.key}") for it in CONTROLS),
            *super().get_urls(),
        ]

    def render_change_form(self, request: HttpRequest, context: dict[str, Any], *args: Any, **kwargs: Any) -> Any:
        """Add the waves and the controls."""
        context |= describe_with_controls(request, context["original"])
        return super().render_change_form(request, context, *args, **kwargs)

    def _start(self, request: HttpRequest) -> HttpResponse:
        context = {
            "title": "Start fleet upgrade",
            "description": "The release is rehearsed on restored backups. Then it goes out in waves, until one fails.",
            "back": reverse("admin:upgrades"),
        }
        return self._ask(request, FleetUpgradeForm(request.POST or None), start_upgrade, context)

    def _control(self, request: HttpRequest, object_id: UUID, control: FleetControl) -> HttpResponse:
        row, form = get_object_or_404(FleetUpgrade, pk=object_id), ReasonForm(request.POST or None)
        form.fields["reason"].help_text = "The audit trail keeps this. Quote no workflow data."
        context = {"title": control.title, "subtitle": row, "description": control.description, "back": page_of(row)}
        return self._ask(request, form, partial(control_upgrade, control, upgrade_id=object_id), context)

    def _ask(
        self, request: HttpRequest, form: forms.Form, service: Callable[..., FleetResult], context: dict[str, Any]
    ) -> HttpResponse:
        require_writer(request)
        if form.is_valid():
            is_dry_run = CONFIRMATION_FIELD not in request.POST
            try:
                result = service(actor=operator_of(request), is_dry_run=is_dry_run, **form.cleaned_data)
            except ControlPlaneError as error:
                form.add_error(error.details.get("field"), error.message)
            else:
                if not is_dry_run:
                    messages.success(
                        request, " ".join([f"“{result.upgrade}” is {result.upgrade.state}.", *result.notes])
                    )
                    return redirect(page_of(result.upgrade))
                context |= _describe_preview(result)
        context |= self.admin_site.each_context(request) | {"form": form, "opts": self.opts}
        return TemplateResponse(request, "admin/provisioning/fleetupgrade/ask.html", context)


@admin.register(WaveMember)
class WaveMemberAdmin(OperatorAdmin):
    """The clusters of fleet upgrades, each with why it waits or has failed."""

    list_display = ("__str__", "cluster__organization", "source", "target", "status", "detail")
    list_filter = ("status",)
    list_select_related = ("cluster__organization",)
    ordering = ("-created_at", "-id")
    fields = ("upgrade", "cluster", "wave", "source", "target", "status", "detail", "planned", "operation")

    @admin.display(description="next attempt")
    def planned(self, row: WaveMember) -> object:
        """Return when its maintenance is due."""
        waiting = row.maintenance
        return format_minute(waiting.due_at) if waiting and waiting.due_at and not waiting.operation_id else "-"

    @admin.display(description="operation")
    def operation(self, row: WaveMember) -> str:
        """Link to its upgrade or its rehearsal."""
        operation = row.maintenance.operation if row.maintenance else row.rehearsal
        return link(page_of(operation), operation) if operation else "-"
