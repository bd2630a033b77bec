"""Whether a cluster's view may be asked now."""

from __future__ import annotations

from provisioning.domain.releases import is_at_least, is_managed
from provisioning.domain.situation import Deletion, Situation
from provisioning.domain.spec import Lifecycle
from provisioning.errors import EngineNotRunning, NoView, ViewUnavailable


def view_refusal(situation: Situation, *, has_endpoint: bool, since: str, lack: str) -> ViewUnavailable | None:
    """Return why a route cannot be used, or None. `since` and `lack` are those of `release_refusal`.

    An unhealthy engine is still asked, because that is when people need its view. A region's maintenance and a pause
    stop only the reconciler, so they do not matter either.
    """
    if situation.deletion is not Deletion.NONE:
        return EngineNotRunning("This cluster is being deleted, so it does not show its workflows.")
    if not situation.is_managed:
        return NoView("This cluster is on a former engine, which has no history. Start it on the new engine first.")
    if refusal := release_refusal(situation.release, since, lack):
        return refusal
    if situation.is_suspended_by_operator:
        return EngineNotRunning("This cluster or its organization was suspended, so it does not show its workflows.")
    if situation.lifecycle is not Lifecycle.RUNNING:
        return EngineNotRunning("This cluster is suspended. Its workflows and tasks are back when an admin resumes it.")
    if not has_endpoint:
        return EngineNotRunning("This cluster’s engine has not started yet. Try again when the cluster is healthy.")
    return None


def release_refusal(release: str, since: str, lack: str) -> NoView | None:
    """Return a refusal if the release is older than `since`. `lack` says what it misses, as in "has no view"."""
    # `view_refusal` has better advice for a former engine.
    if is_at_least(release, since) or not is_managed(release):
        return None
    return NoView(f"Engine release {release} {lack}. Upgrade the cluster to {since} or later.")
