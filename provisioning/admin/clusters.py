"""Operator site pages for inspecting clusters."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import asdict
from string import hexdigits
from typing import Any
from uuid import UUID

from django.contrib import admin, messages
from django.db.models import Q, QuerySet
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404, redirect
from django.template.response import TemplateResponse
from django.urls import URLPattern, path
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.text import Truncator, smart_split, unescape_string_literal
from django.views.decorators.http import require_POST

from common.errors import Permanent, Temporary
from provisioning import conditions, forecast, reconciler, selectors, workqueue
from provisioning.admin import status
from provisioning.admin.actions import SuspensionFilter
from provisioning.admin.nodes import describe_nodes
from provisioning.admin.operator_alerts import OperatorAlertFilter
from provisioning.admin.release_order import release_column
from provisioning.backends.engine.names import parse_id
from provisioning.domain.enums import ConditionStatus, ConditionType, PauseReason, label_of
from provisioning.domain.spec import DesiredCluster
from provisioning.domain.steps import declaration_of_step
from provisioning.errors import Unmanaged
from provisioning.former.details import former_engine_table
from provisioning.models import Backup, Cluster, Operation
from provisioning.models.condition_filters import has_condition
from provisioning.monitoring import readings
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS, problem_of
from provisioning.monitoring.survey import MAX_KEYS
from provisioning.services import stale_database
from tenants import audit
from tenants.admin.base import OperatorAdmin, operator_of
from tenants.admin.display import link, list_of, page_of, yes_or_no
from tenants.auth.operators import may_write
from tenants.models import AuditEvent, Credential, Membership, Organization
from tenants.roles import Role
from tenants.tags import (
    format_tags,
)


class ConditionFilter(admin.SimpleListFilter):
    """Filters clusters by the status of one condition."""

    condition: ConditionType

    def lookups(self, request: HttpRequest, model_admin: Any) -> Iterable[tuple[str, str]]:
        """Return the three condition statuses."""
        return [(ConditionStatus.TRUE, "Yes"), (ConditionStatus.FALSE, "No"), (ConditionStatus.UNKNOWN, "Unknown")]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Cluster]) -> QuerySet[Cluster]:
        """Return the clusters whose condition has the selected status."""
        if not self.value():
            return queryset
        return queryset.filter(has_condition(self.condition, self.value()))


class AvailableFilter(ConditionFilter):
    """Filters clusters by whether the engine reports itself healthy."""

    title = "available"
    parameter_name = "available"
    condition = ConditionType.AVAILABLE


class StalledFilter(ConditionFilter):
    """Filters clusters by whether they need manual intervention."""

    title = "stalled"
    parameter_name = "stalled"
    condition = ConditionType.STALLED


class DeletedFilter(admin.SimpleListFilter):
    """Hides soft-deleted clusters by default."""

    title = "deleted"
    parameter_name = "gone"

    def lookups(self, request: HttpRequest, model_admin: Any) -> Iterable[tuple[str, str]]:
        """Return the only choice besides the default."""
        return [("yes", "Only deleted clusters")]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Cluster]) -> QuerySet[Cluster]:
        """Return deleted clusters if selected, and existing ones otherwise. An alert and a page find both."""
        if "/change/" in request.path or (OperatorAlertFilter.parameter_name in request.GET and not self.value()):
            return queryset
        return queryset.exclude(deleted_at=None) if self.value() else queryset.filter(deleted_at=None)


class ArchiveFilter(admin.SimpleListFilter):
    """Filters clusters by whether they archive their log."""

    title = "point-in-time recovery"
    parameter_name = "archive"

    def lookups(self, request: HttpRequest, model_admin: Any) -> Iterable[tuple[str, str]]:
        """Return the two choices."""
        return [("on", "On"), ("off", "Off")]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Cluster]) -> QuerySet[Cluster]:
        """Return the clusters that have it on, or those that have it off."""
        if not self.value():
            return queryset
        return queryset.exclude(archive_days=0) if self.value() == "on" else queryset.filter(archive_days=0)


class PauseFilter(admin.SimpleListFilter):
    """Filters clusters by the reason they are paused."""

    title = "paused"
    parameter_name = "hold"

    def lookups(self, request: HttpRequest, model_admin: Any) -> Iterable[tuple[str, str]]:
        """Return one choice per pause reason, and one for any reason."""
        return [("any", "Any reason"), *((reason.value, label_of(reason)) for reason in PauseReason if reason)]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Cluster]) -> QuerySet[Cluster]:
        """Return the clusters that are paused for the selected reason."""
        if not self.value():
            return queryset
        return (
            queryset.exclude(pause_reason="") if self.value() == "any" else queryset.filter(pause_reason=self.value())
        )


def _match_word(word: str) -> Q:
    """Match as Django's search does, but without its join, and without turning every id into text for any word."""
    if word.startswith(('"', "'")) and word[0] == word[-1]:
        word = unescape_string_literal(word)
    by_name = Q(name__icontains=word) | Q(organization__in=Organization.objects.filter(name__icontains=word))
    if "@" in word:
        members = Membership.objects.filter(user__email__icontains=word)
        by_name |= Q(organization__in=members.values("organization"))
    if "=" in word:
        by_name |= Q(tags__contains=dict([word.split("=", 1)]))
    return by_name | Q(id__contains=word.lower()) if set(word) <= {*hexdigits, "-"} else by_name


@admin.register(Cluster)
class ClusterAdmin(OperatorAdmin):
    """Read-only cluster pages. An operator can preview the next action, trigger a reconciliation, and unpause."""

    list_display = ("name", "organization", "phase", "problem", "region", "engine_release")
    list_filter = (
        "lifecycle",
        AvailableFilter,
        StalledFilter,
        PauseFilter,
        SuspensionFilter,
        "is_rolling_out",
        ArchiveFilter,
        "former_engine_runs",
        ("drill_of", admin.EmptyFieldListFilter),
        "region",
        "release",
        "stage",
        DeletedFilter,
    )
    search_fields = ("name", "id", "organization__name")
    list_select_related = ("organization", "region", "size", "release", "channel")
    ordering = ("-created_at",)
    engine_release = release_column("release_id", "release")
    readonly_fields = (
        "id",
        "created_at",
        "former_engine",
        "generations",
        "owner",
        "related",
        "rolling_out",
        "protected",
        "has_served",
        "tag_list",
    )
    fieldsets = (
        (
            None,
            {
                "fields": (
                    "id",
                    "organization",
                    "owner",
                    "tag_list",
                    "related",
                    "former_engine",
                )
            },
        ),
        (
            "Desired state",
            {"fields": ("lifecycle", "stage", "region", "required_labels", "size", "channel", "release", "partitions")},
        ),
        (
            "Upgrades and restores",
            {
                "fields": (
                    "previous_release",
                    "previous_size",
                    "rolling_out",
                    "rollout_deadline",
                    "timeline",
                    "data_source",
                    "drill_of",
                )
            },
        ),
        (
            "Backups and restore tests",
            {
                "fields": (
                    "backup_every_hours",
                    "backups_kept",
                    "backup_due_at",
                    "drill_every_days",
                    "drill_due_at",
                    "archive_days",
                    "cleanup_due_at",
                    "cleanup_error",
                )
            },
        ),
        ("Deletion", {"fields": ("protected", "delete_after", "deleted_at")}),
        ("Observed state", {"fields": ("generations", "observed_at", "has_served", "endpoint_grpc", "endpoint_rest")}),
        (
            "Reconciliation",
            {
                "fields": (
                    "pause_reason",
                    "due_at",
                    "claimed_at",
                    "fencing_token",
                    "lease_expires_at",
                    "worker_crashes",
                    "failures",
                    "start_attempts",
                    "start_after",
                )
            },
        ),
    )

    rolling_out = yes_or_no("is_rolling_out", "upgrade or restore in progress")
    protected = yes_or_no("is_protected", "protected against deletion")
    has_served = yes_or_no("was_healthy", "has been healthy")

    @admin.display(description="tags")
    def tag_list(self, row: Cluster) -> str:
        """Show the team's tags."""
        return ", ".join(format_tags(row.tags)) or "none"

    def get_queryset(self, request: HttpRequest) -> QuerySet[Cluster]:
        """Add the annotations needed to compute the phase."""
        rows: QuerySet[Cluster] = super().get_queryset(request)
        return selectors.with_operation(rows)

    def get_list_display(self, request: HttpRequest) -> Any:
        """In a tile's list, give each cluster the same reason as the tile does."""
        alert = OPERATOR_ALERTS.get(request.GET.get(OperatorAlertFilter.parameter_name, ""))
        if alert is None or alert.model is not Cluster or (explain := alert.explain) is None:
            return self.list_display

        @admin.display(description="problem")
        def reason(row: Cluster) -> str:
            return explain(row)

        return [reason if column == "problem" else column for column in self.list_display]

    def get_search_results(self, request: HttpRequest, queryset: QuerySet[Cluster], search_term: str) -> Any:
        """Find a whole id by its index. Any other text takes a scan, which the count and the page then share."""
        if cluster_id := parse_id(search_term.strip()):
            return queryset.filter(pk=cluster_id), False
        found = queryset.filter(*map(_match_word, smart_split(search_term)))
        if search_term and len(keys := list(found.order_by().values_list("pk", flat=True)[:MAX_KEYS])) < MAX_KEYS:
            return queryset.filter(pk__in=keys), False
        return found, False

    def get_fieldsets(self, request: HttpRequest, obj: Any = None) -> Any:
        """Fold the named groups, so that the nodes and conditions have the page."""
        return [
            (name, {**group, "classes": ["collapse"] if name else []})
            for name, group in super().get_fieldsets(request, obj)
        ]

    def render_change_form(self, request: HttpRequest, context: dict[str, Any], *args: Any, **kwargs: Any) -> Any:
        """Add the cluster's status and its nodes."""
        row = context["original"]
        has_logs = row.deleted_at is None and row.release.is_managed
        context |= describe_nodes(row) | {
            "badges": status.cluster_badges(row),
            "conditions": status.condition_table(row),
            "may_read_logs": has_logs and may_write(request, "provisioning_cluster_logs"),
            "may_reconcile": may_write(request, "provisioning_cluster_reconcile"),
            "may_unpause": may_write(request, "provisioning_cluster_unpause"),
        }
        return super().render_change_form(request, context, *args, **kwargs)

    def get_urls(self) -> list[URLPattern]:
        """Add the action URLs ahead of the admin's catch-all pattern."""
        wrap = self.admin_site.admin_view
        return [
            path("<uuid:cluster_id>/plan/", wrap(self.show_preview), name="provisioning_cluster_preview"),
            path(
                "<uuid:cluster_id>/reconcile/",
                wrap(require_POST(self.reconcile_now)),
                name="provisioning_cluster_reconcile",
            ),
            path(
                "<uuid:cluster_id>/release/",
                wrap(require_POST(self.unpause)),
                name="provisioning_cluster_unpause",
            ),
            path("<uuid:cluster_id>/logs/", wrap(require_POST(self.read_logs)), name="provisioning_cluster_logs"),
            *super().get_urls(),
        ]

    @admin.display(description="status")
    def phase(self, row: Cluster) -> SafeString:
        """Return badges for the phase, a pause, and the region's state."""
        return status.cluster_badges(row)

    @admin.display
    def problem(self, row: Cluster) -> str:
        """Return the truncated reason why the cluster is stalled or unavailable."""
        return Truncator(problem_of(row)).chars(90)

    @admin.display(description="changes observed / requested")
    def generations(self, row: Cluster) -> str:
        """Return the observed and desired generations."""
        return f"{row.observed_generation} / {row.spec_generation}"

    @admin.display
    def owner(self, row: Cluster) -> str:
        """Return a link to the organization's owner."""
        owner = Membership.objects.for_organization(row.organization_id).filter(role=Role.OWNER).first()
        return link(page_of(owner.user), owner.user) if owner else "None"

    @admin.display(description="see also")
    def related(self, row: Cluster) -> SafeString:
        """Return links to the cluster's operations, backups, credentials and audit events."""
        return format_html(
            "{} · {} · {} · {}",
            link(list_of(Operation, cluster__id__exact=row.pk), "Operations"),
            link(list_of(Backup, cluster__id__exact=row.pk), "Backups"),
            link(list_of(Credential, audience__id__exact=row.audience_id), "Credentials"),
            link(list_of(AuditEvent, target_id=row.pk), "Audit events"),
        )

    @admin.display
    def former_engine(self, row: Cluster) -> str:
        """Return the former engine's details as the cluster's owner sees them."""
        return former_engine_table(row)

    def show_preview(self, request: HttpRequest, cluster_id: UUID) -> HttpResponse:
        """Preview the next action. If this process cannot observe the region, show what a worker last recorded."""
        row = self._get_cluster(cluster_id)
        context = self.admin_site.each_context(request) | {"title": f"Preview for {row.name}", "cluster": row}
        try:
            inputs, observed, action = reconciler.preview_action(cluster_id)
        except Unmanaged as error:
            return TemplateResponse(
                request, "admin/provisioning/cluster/preview.html", context | {"error": error.message}
            )
        except (Temporary, Permanent) as error:
            context |= {
                "reason": error.message,
                "next_action": _recorded_action(row),
                "conditions": status.condition_table(row),
            }
            return TemplateResponse(request, "admin/provisioning/cluster/recorded_preview.html", context)
        context |= {
            "next_action": declaration_of_step(action.step).title if action else "",
            "steps": [declaration_of_step(step).title for step in forecast.list_steps(inputs.desired, observed)],
            "tables": [
                ("Desired state", _desired_rows(inputs.desired)),
                ("Observed state", sorted(asdict(observed).items())),
            ],
        }
        return TemplateResponse(request, "admin/provisioning/cluster/preview.html", context)

    def reconcile_now(self, request: HttpRequest, cluster_id: UUID) -> HttpResponse:
        """Enqueue the cluster for immediate reconciliation."""
        row = self._get_cluster(cluster_id)
        workqueue.enqueue(cluster_id, is_manual=True)
        audit.record(operator_of(request), action="operator.cluster.woken", target=row)
        messages.success(request, f"Cluster “{row.name}” is queued. A worker will reconcile it within seconds.")
        return redirect("admin:provisioning_cluster_change", cluster_id)

    def read_logs(self, request: HttpRequest, cluster_id: UUID) -> HttpResponse:
        """Have the clock process read the nodes' figures and logs."""
        row = get_object_or_404(Cluster.objects.managed(), pk=cluster_id)
        readings.request_logs(actor=operator_of(request), cluster=row)
        return redirect(page_of(row))

    def unpause(self, request: HttpRequest, cluster_id: UUID) -> HttpResponse:
        """Unpause the cluster, so that workers apply its desired state again."""
        row = self._get_cluster(cluster_id)
        if obstacle := stale_database.explain_unsafe_unpausing(row):
            messages.error(request, f"{row.name} stays paused. {obstacle}")
        elif row.pause_reason:
            stale_database.unpause_cluster(actor=operator_of(request), cluster=row)
            messages.success(request, f"{row.name} is no longer paused. A worker will reconcile it within seconds.")
        else:
            messages.info(request, f"{row.name} was not paused.")
        return redirect("admin:provisioning_cluster_change", cluster_id)

    def _get_cluster(self, cluster_id: UUID) -> Cluster:
        row = Cluster.objects.filter(pk=cluster_id).first()
        if row is None:
            raise Http404
        return row


def _desired_rows(desired: DesiredCluster) -> list[tuple[str, Any]]:
    return sorted(asdict(desired).items())


def _recorded_action(row: Cluster) -> str:
    """Return the action that a worker chose when it last observed the cluster, or why none is known."""
    by_type = {condition.type: condition for condition in conditions.from_json(row.conditions)}
    up_to_date, available = by_type.get(ConditionType.UP_TO_DATE), by_type.get(ConditionType.AVAILABLE)
    if up_to_date is None or available is None or up_to_date.observed_generation < row.spec_generation:
        return "Unknown: no worker has observed the cluster since its last change."
    if available.status is ConditionStatus.UNKNOWN:
        return "Unknown: the worker could not observe the cluster either."
    return up_to_date.message or "None: the cluster was in its desired state."
