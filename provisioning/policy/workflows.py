"""Whether a cluster's view may be asked now."""

from __future__ import annotations

from provisioning.domain.situation import Deletion, Situation
from provisioning.domain.spec import (
    FIRST_EVENTS_RELEASE,
    FIRST_EXPORTING_RELEASE,
    FIRST_LIMITS_RELEASE,
    FIRST_VIEW_RELEASE,
    Lifecycle,
    can_export,
    has_limits,
    has_view,
    takes_events,
)
from provisioning.errors import EngineNotRunning, NoView, ViewUnavailable


def view_refusal(
    situation: Situation,
    *,
    has_endpoint: bool,
    is_about_exports: bool = False,
    is_about_events: bool = False,
    is_about_limits: bool = False,
) -> ViewUnavailable | None:
    """Return why the view cannot be asked, or None.

    An unhealthy engine is still asked, because that is when people need its view. A region's maintenance and a pause
    stop only the reconciler, so they do not matter either.
    """
    if situation.deletion is not Deletion.NONE:
        return EngineNotRunning("This cluster is being deleted, so it does not show its workflows.")
    if not situation.is_managed:
        return NoView("This cluster is on a former engine, which has no view. Start it on the new engine first.")
    if is_about_exports and not can_export(situation.release):
        return NoView(
            f"Engine release {situation.release} has no exports. Upgrade the cluster to {FIRST_EXPORTING_RELEASE} or "
            "later to export to a search server."
        )
    if is_about_events and not takes_events(situation.release):
        return NoView(
            f"Engine release {situation.release} takes no outside events and has no monitors. Upgrade the cluster to "
            f"{FIRST_EVENTS_RELEASE} or later."
        )
    if is_about_limits and not has_limits(situation.release):
        return NoView(
            f"Engine release {situation.release} has no adjustable limits, and cannot pause a process or delete "
            f"messages. Upgrade the cluster to {FIRST_LIMITS_RELEASE} or later."
        )
    if not has_view(situation.release):
        return NoView(
            f"Engine release {situation.release} has no view. Upgrade the cluster to {FIRST_VIEW_RELEASE} or later to "
            "see and repair its workflows."
        )
    if situation.lifecycle is not Lifecycle.RUNNING:
        return EngineNotRunning("This cluster is suspended. Resume it to see and repair its workflows.")
    if not has_endpoint:
        return EngineNotRunning("This cluster’s engine has not started yet. Try again when the cluster is healthy.")
    return None


def export_refusal(situation: Situation, kind: str) -> NoView | None:
    """Return why the cluster's release cannot have this kind of export, or None."""
    if kind == "search" or not situation.is_managed or takes_events(situation.release):
        return None
    return NoView(
        f"Engine release {situation.release} exports no {kind}. Upgrade the cluster to {FIRST_EVENTS_RELEASE} or later."
    )
