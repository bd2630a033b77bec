"""Operator site pages for the orphan list and the stale database report."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from typing import Any
from uuid import UUID

from django.contrib import admin, messages
from django.contrib.admin.utils import label_for_field
from django.db.models import QuerySet
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.urls import URLPattern, path, reverse
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString
from django.utils.text import capfirst
from django.utils.timesince import timesince
from django.views.decorators.http import require_POST

from common.errors import Conflict
from provisioning.domain.enums import OrphanKind, OrphanState, PauseReason
from provisioning.models import Cluster, Installation, Orphan
from provisioning.monitoring.installation import measure_authority_seconds, measure_backup_seconds
from provisioning.monitoring.keys import report_keys
from provisioning.services import orphans, stale_database
from tenants.admin.base import OperatorAdmin, operator_of

# The cluster fields shown in the adoption preview, in display order.
_ADOPTION_FIELDS = (
    "organization",
    "name",
    "stage",
    "region",
    "size",
    "channel",
    "release",
    "partitions",
    "timeline",
    "data_source",
    "archive_days",
    "lifecycle",
    "pause_reason",
    "spec_generation",
)

MAX_SHOWN_NEEDS = 50


class ClosedFilter(admin.SimpleListFilter):
    """Hides closed entries by default."""

    title = "closed"
    parameter_name = "ended"

    def lookups(self, request: HttpRequest, model_admin: Any) -> Iterable[tuple[str, str]]:
        """Return the only choice besides the default."""
        return [("yes", "Only closed entries")]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Orphan]) -> QuerySet[Orphan]:
        """Return closed entries if selected, and open ones otherwise. The detail page finds both."""
        if "/change/" in request.path:
            return queryset
        return queryset.exclude(ended_at=None) if self.value() else queryset.filter(ended_at=None)


@admin.register(Orphan)
class OrphanAdmin(OperatorAdmin):
    """Resources that belong to no known cluster, and clusters that are missing from their region."""

    list_display = ("name", "state", "region", "organization", "age", "reason", "attempts", "error_message")
    list_filter = ("state", "kind", "region", ClosedFilter)
    search_fields = ("cluster_id", "reference", "organization__name", "reason")
    list_select_related = ("region", "organization")
    ordering = ("-found_at",)
    fields = readonly_fields = (
        "name",
        "state",
        "reason",
        "region",
        "organization",
        "age",
        "found_at",
        "since",
        "resources",
        "manifest_table",
        "attempts",
        "due_at",
        "error_message",
        "ended_at",
    )

    def get_urls(self) -> list[URLPattern]:
        """Add the adopt and remove URLs ahead of the admin's catch-all pattern."""
        wrap = self.admin_site.admin_view
        return [
            path(f"<uuid:orphan_id>/{name}/", wrap(require_POST(view)), name=f"provisioning_orphan_{name}")
            for name, view in (("adopt", self.adopt), ("remove", self.remove))
        ] + super().get_urls()

    def change_view(
        self, request: HttpRequest, object_id: str, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Add previews of adopting and deleting the orphan."""
        entry = self.get_object(request, object_id)
        previews = _preview_context(entry) if entry is not None and entry.state == OrphanState.FOUND else {}
        return super().change_view(request, object_id, form_url, (extra_context or {}) | previews)

    def adopt(self, request: HttpRequest, orphan_id: UUID) -> HttpResponse:
        """Recreate the cluster's row from its manifest."""

        def action(entry: Orphan) -> str:
            row = orphans.adopt(actor=operator_of(request), orphan_id=entry.pk)
            message = f"“{row.name}” belongs to {row.organization.name} again. Its credentials must be recreated."
            messages.success(request, message)
            return reverse("admin:provisioning_cluster_change", args=[row.pk])

        return self._run_action(request, orphan_id, action)

    def remove(self, request: HttpRequest, orphan_id: UUID) -> HttpResponse:
        """Schedule the orphan's removal."""

        def action(entry: Orphan) -> str:
            orphans.remove(actor=operator_of(request), orphan_id=entry.pk)
            messages.success(
                request, "The orphan will be deleted as soon as the region allows. This page shows progress."
            )
            return reverse("admin:provisioning_orphan_change", args=[entry.pk])

        return self._run_action(request, orphan_id, action)

    @staticmethod
    def _run_action(request: HttpRequest, orphan_id: UUID, action: Callable[[Orphan], str]) -> HttpResponse:
        entry = Orphan.objects.filter(pk=orphan_id).first()
        if entry is None:
            raise Http404
        try:
            return redirect(action(entry))
        except Conflict as error:
            messages.error(request, error.message)
            return redirect("admin:provisioning_orphan_change", orphan_id)

    @admin.display(ordering="kind")
    def name(self, entry: Orphan) -> str:
        """Return the entry's kind and id."""
        return str(entry)

    @admin.display(ordering="since")
    def age(self, entry: Orphan) -> str:
        """Return the resource's age, or the time since it was found if its age is unknown."""
        return timesince(entry.since or entry.found_at)

    @admin.display
    def resources(self, entry: Orphan) -> SafeString | str:
        """Return the resources that were found, such as processes, folders and ports."""
        fallback = "None." if entry.state == OrphanState.MISSING else "None recorded."
        return _html_list(entry.found) or fallback

    @admin.display(description="manifest")
    def manifest_table(self, entry: Orphan) -> SafeString | str:
        """Return the cluster manifest that was found with the engine."""
        return _html_table(sorted(entry.manifest.items())) or "None."


def _preview_context(entry: Orphan) -> dict[str, Any]:
    if entry.kind == OrphanKind.VOLUMES:
        return {}
    row, error = orphans.preview_adoption(entry)
    adoption = [_describe_field(row, name) for name in _ADOPTION_FIELDS] if row else []
    return {
        "adoption": adoption,
        "adoption_error": error,
        "resources": entry.found,
        "deletes_backups": orphans.has_unknown_backups(entry),
    }


def _describe_field(row: Cluster, name: str) -> tuple[str, object]:
    """Return a field's label and value, with a choice's label instead of its stored value."""
    display = getattr(row, f"get_{name}_display", None)
    return capfirst(str(label_for_field(name, Cluster))), display() if display else getattr(row, name)


@admin.register(Installation)
class InstallationAdmin(OperatorAdmin):
    """Shows the keys, whether the database is stale, and which clusters and credentials that affects."""

    list_display = ("__str__", "state", "own_backup", "authority", "paused_clusters", "credential_count", "sequence")
    fields = readonly_fields = (
        "state",
        "stale_since",
        "paused_clusters",
        "credential_count",
        "credential_table",
        "not_repeated",
        "key_table",
        "sequence",
    )

    @admin.display(description="Flowplane’s last backup")
    def own_backup(self, _: Installation) -> str:
        """Return the age of the newest backup of Flowplane itself."""
        seconds = measure_backup_seconds()
        if math.isinf(seconds):
            return "None. The manual’s page “Backing up the control plane” shows how to take one."
        return f"{seconds / 3600:,.0f} h ago"

    @admin.display(description="certificate authority")
    def authority(self, _: Installation) -> str:
        """Return how long the authority is still valid."""
        seconds = measure_authority_seconds()
        return f"Expires in {seconds / 86400:,.0f} days" if seconds > 0 else "Expired or unreadable"

    @admin.display(description="keys")
    def key_table(self, _: Installation) -> SafeString:
        """List the keys, and what still needs the earlier ones."""
        rows = []
        for report in report_keys():
            needs = report.needs[:MAX_SHOWN_NEEDS]
            if hidden := len(report.needs) - len(needs):
                needs.append(f"The command check_keys lists {hidden:,} more.")
            rows.append((report.kind, report.fingerprint, report.state, _html_list(needs)))
        return _html_table(rows, head=("key", "fingerprint", "state", "needed by"))

    def get_urls(self) -> list[URLPattern]:
        """Add the acknowledge URL ahead of the admin's catch-all pattern."""
        acknowledge = self.admin_site.admin_view(require_POST(self.acknowledge))
        return [path("acknowledge/", acknowledge, name="provisioning_installation_acknowledge"), *super().get_urls()]

    def acknowledge(self, request: HttpRequest) -> HttpResponse:
        """Acknowledge the stale database report, so that deletions resume."""
        row = stale_database.get_installation()
        if row is None:
            raise Http404
        if row.stale_since is None:
            messages.info(request, "There is nothing to acknowledge: the database is not stale.")
        else:
            stale_database.acknowledge(actor=operator_of(request))
            messages.success(
                request,
                "Deletions have resumed. Clusters that differ from their desired state stay paused until you "
                "unpause them.",
            )
        return redirect("admin:provisioning_installation_change", row.pk)

    @admin.display
    def state(self, row: Installation) -> str:
        """Return whether the database is current or stale, as a message."""
        if row.stale_since is None:
            return "Current: no region has seen a newer database."
        return "Stale: a region has seen a newer database. This one was restored from an older copy."

    @admin.display
    def paused_clusters(self, row: Installation) -> SafeString | str:
        """Return the number of paused clusters, linked to their list."""
        count = Cluster.objects.live().exclude(pause_reason=PauseReason.NONE.value).count()
        url = reverse("admin:provisioning_cluster_changelist")
        return format_html('<a href="{}?hold=any">{}</a>', url, count) if count else "0"

    @admin.display(description="credentials that differ")
    def credential_count(self, row: Installation) -> int:
        """Return the number of credentials issued or revoked since the database copy was taken."""
        return len(row.report.get("credentials", ()))

    @admin.display(description="access to withdraw by hand")
    def not_repeated(self, row: Installation) -> SafeString | str:
        """List the lost removals and suspensions that Flowplane could not repeat."""
        return _html_table(row.report.get("not_repeated", ()), head=("kind", "id", "obstacle")) or "None."

    @admin.display(description="affected credentials")
    def credential_table(self, row: Installation) -> SafeString | str:
        """List the affected credentials. Lost ones must be replaced."""
        names = ("state", "client_id", "secret", "name", "organization", "cluster", "created_at", "revoked_at")
        affected = row.report.get("credentials", ())
        return (
            _html_table([[credential.get(name, "") for name in names] for credential in affected], head=names)
            or "None."
        )


def _html_list(parts: Iterable[str]) -> SafeString:
    lines = format_html_join("", "<li>{}</li>", ((part,) for part in parts))
    return format_html("<ul>{}</ul>", lines) if lines else lines


def _html_table(rows: Iterable[Iterable[Any]], *, head: Iterable[str] = ()) -> SafeString:
    heading = format_html_join("", "<th>{}</th>", ((name.replace("_", " "),) for name in head))
    lines = format_html_join(
        "", "<tr>{}</tr>", ((format_html_join("", "<td>{}</td>", ((cell,) for cell in row)),) for row in rows)
    )
    return format_html("<table><tr>{}</tr>{}</table>", heading, lines) if lines else lines
