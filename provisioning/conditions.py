"""Derive a cluster's conditions from its desired and observed state. Pure; keeps no history."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, fields, replace
from datetime import datetime, timedelta
from typing import Any

from provisioning.domain.cells import HELD_BY_MONITORS
from provisioning.domain.client_limits import explain_refusals
from provisioning.domain.enums import Condition, ConditionStatus, ConditionType, StepKind, is_true
from provisioning.domain.health import RESIZE_WITHOUT_NODE, Health, NodeState, describe_missing
from provisioning.domain.history_losses import ALERTED_FOR, REPORTED_FOR, HistoryState
from provisioning.domain.spec import DesiredCluster, Lifecycle, ObservedCluster
from provisioning.domain.steps import declaration_of_step
from provisioning.planner import Action, RepairDrift

# The reason of `Available` while the engine serves but cannot archive its log.
ARCHIVE_FAILING = "ArchiveFailing"
# The reason of `Applied` while a node runs with earlier settings of its region.
SETTINGS_CHANGED = "RegionSettingsChanged"
_ONCE_TESTED = "The region has new settings. Once they have passed their trial, they"
# The reason of `Applied` while monitors keep an earlier engine's further cells from taking work.
_CELLS_UNUSED = "CellsUnused"
_CLIENTS_CANNOT_CONNECT = "ClientsCannotConnect"
_NEW_WORK_REJECTED = "NewWorkRejected"
# Teams are promised that a revoked token stops working within this time.
MAX_REVOCATION_DELAY = timedelta(minutes=1)
REVOCATION_UNDELIVERED = (
    "A revocation has not reached every node, so revoked tokens may still work. Flowplane keeps trying. "
    "To end all tokens now, choose “Revoke access”, then suspend the cluster and resume it. If this lasts, an "
    "operator must act."
)
_AWAITS_RESTART = (
    "Earlier sender keys and links to documents may still work, because this engine release ends them only with a "
    "restart, which waits until all nodes are healthy. To end them now, suspend the cluster and resume it."
)
_SERVES_WITHOUT = "The other nodes serve all partitions, but another failure may stop the cluster."
_DISK_TOO_SMALL = "A node’s disk is smaller than the cluster’s size says. An operator must enlarge it."
_NAMES = tuple(field.name for field in fields(Condition))
# A condition's status, reason and message.
_Entry = tuple[ConditionStatus, str, str]


@dataclass(frozen=True, slots=True)
class ConditionText:
    """How the console and the operator site show a condition. With `is_negative`, a healthy cluster has it False."""

    title: str
    if_true: str
    if_false: str
    is_negative: bool = False

    def of(self, status: ConditionStatus) -> str:
        """Return the word for a status."""
        return {ConditionStatus.TRUE: self.if_true, ConditionStatus.FALSE: self.if_false}.get(status, "Unknown")

    def is_normal(self, status: ConditionStatus) -> bool:
        """Return whether a healthy cluster has this status."""
        return status is (ConditionStatus.FALSE if self.is_negative else ConditionStatus.TRUE)


TEXTS = {
    ConditionType.ACCEPTED: ConditionText("Request", "Accepted", "Rejected"),
    ConditionType.APPLIED: ConditionText("Configuration", "Applied", "Pending"),
    ConditionType.AVAILABLE: ConditionText("Engine", "Available", "Unavailable"),
    ConditionType.UP_TO_DATE: ConditionText("Up to date", "Yes", "No"),
    ConditionType.STALLED: ConditionText("Stalled", "Yes", "No", is_negative=True),
    ConditionType.DELETING: ConditionText("Deletion", "Requested", "Not requested", is_negative=True),
    ConditionType.MANAGEABLE: ConditionText("Management port", "Reachable", "Unreachable"),
    ConditionType.REVOCATIONS_DELIVERED: ConditionText("Revocations", "Delivered", "Not delivered"),
    ConditionType.HISTORY_KEPT: ConditionText("History", "Complete", "Incomplete"),
    ConditionType.NODES_HEALTHY: ConditionText("Nodes", "Healthy", "Degraded"),
    ConditionType.DISKS_SIZED: ConditionText("Disks", "As sized", "Too small"),
    ConditionType.CLIENTS_ADMITTED: ConditionText("Clients", "Admitted", "Refused"),
}


def derive(
    desired: DesiredCluster,
    observed: ObservedCluster | None,
    action: Action | None,
    *,
    deletion_requested: bool,
    stalled_reason: str = "",
    unobserved_reason: str = "region_unreachable",
    held_reason: str = "",
    message: str = "",
    is_revocation_overdue: bool = False,
    awaits_restart_to_revoke: bool = False,
) -> tuple[Condition, ...]:
    """Return the current conditions, without transition times.

    Args:
        observed: None if the cluster could not be observed.
        action: the next action; None if the cluster has converged.
        stalled_reason: error code of the permanent failure, or "".
        unobserved_reason: error code that explains why `observed` is None.
        held_reason: error code of a refusal that holds back every action, or "". `message` then describes it, and it
            is the reason of each condition that repeats that message.
        message: what the cluster is waiting for, or what went wrong.
    """
    unknown = (ConditionStatus.UNKNOWN, _camel_case(unobserved_reason))
    available, reason, detail = (*unknown, message) if observed is None else _available(desired, observed, message)
    if held_reason and available is not ConditionStatus.TRUE and reason != _NEW_WORK_REJECTED:
        reason = _camel_case(held_reason)
    is_up_to_date = observed is not None and action is None and not stalled_reason
    entries = {
        ConditionType.ACCEPTED: (ConditionStatus.TRUE, "Accepted", ""),
        ConditionType.APPLIED: (*unknown, "") if observed is None else _applied(desired, observed),
        ConditionType.AVAILABLE: (available, reason, detail),
        ConditionType.UP_TO_DATE: (_status(is_up_to_date), *_progress(action, observed, held_reason, message)),
        ConditionType.STALLED: _stalled(stalled_reason, message),
        ConditionType.DELETING: _deleting(deletion_requested),
    }
    if observed is not None and observed.management_failure:
        entries[ConditionType.MANAGEABLE] = (ConditionStatus.FALSE, "PortUnreachable", observed.management_failure)
    if is_revocation_overdue:
        entries[ConditionType.REVOCATIONS_DELIVERED] = (ConditionStatus.FALSE, "NotDelivered", REVOCATION_UNDELIVERED)
    elif awaits_restart_to_revoke:
        entries[ConditionType.REVOCATIONS_DELIVERED] = (ConditionStatus.FALSE, "AwaitsRestart", _AWAITS_RESTART)
    return tuple(
        Condition(kind, *entry, observed_generation=desired.spec_generation) for kind, entry in entries.items()
    )


def derive_nodes(
    desired: DesiredCluster, observed: ObservedCluster | None, health: Health, *, is_changing: bool
) -> tuple[Condition, ...]:
    """Return `NodesHealthy` and `DisksSized`, each only if it is False. A change may restart a node without that."""
    if observed is None or not health.serves:
        return ()
    entries = {}
    missing = health.down_nodes if is_changing else health.missing_nodes
    if missing:
        cause = observed.last_exit if health.list_nodes(NodeState.FAULTY) else ""
        advice = RESIZE_WITHOUT_NODE if health.is_short or health.list_nodes(NodeState.SHORT) else ""
        sentences = (describe_missing(missing), _SERVES_WITHOUT, observed.waits_for or cause, advice)
        entries[ConditionType.NODES_HEALTHY] = "NodeMissing", " ".join(filter(None, sentences))
    elif health.list_nodes(NodeState.SHORT) and not health.is_short and not is_changing:
        entries[ConditionType.NODES_HEALTHY] = "NodeShortOfRoom", observed.waits_for
    if observed.lacks_disk and not desired.is_resizing:
        entries[ConditionType.DISKS_SIZED] = "DiskTooSmall", _DISK_TOO_SMALL
    return tuple(
        Condition(kind, ConditionStatus.FALSE, *entry, observed_generation=desired.spec_generation)
        for kind, entry in entries.items()
    )


def derive_clients(
    desired: DesiredCluster, observed: ObservedCluster | None, *, is_refused_by_edge: bool
) -> tuple[Condition, ...]:
    """Return `ClientsAdmitted` if it is False."""
    if desired.lifecycle is not Lifecycle.RUNNING:
        return ()
    nodes = observed.clients if observed else {}
    entry = explain_refusals(nodes, is_single=desired.size.nodes == 1, is_refused_by_edge=is_refused_by_edge)
    if entry is None:
        return ()
    kind = ConditionType.CLIENTS_ADMITTED
    return (Condition(kind, ConditionStatus.FALSE, *entry, observed_generation=desired.spec_generation),)


def as_failing_over(conditions: Sequence[Condition]) -> tuple[Condition, ...]:
    """Return the conditions of a cluster that stays available while its partitions get new leaders."""
    message = "The nodes are choosing new leaders. Requests may be delayed for a few seconds."
    return tuple(
        replace(condition, status=ConditionStatus.TRUE, reason="FailingOver", message=message)
        if condition.type is ConditionType.AVAILABLE
        else condition
        for condition in conditions
    )


def derive_history(
    desired: DesiredCluster, observed: ObservedCluster | None, previous: Sequence[Condition], *, now: datetime
) -> tuple[Condition, ...]:
    """Return `HistoryKept` if it is False. A known loss stays while the engine cannot tell."""
    state, message = observed.history if observed else (HistoryState.UNKNOWN, "")
    known = next((condition for condition in previous if condition.type is ConditionType.HISTORY_KEPT), None)
    if state == HistoryState.UNKNOWN and known and known.reason != HistoryState.PAUSED:
        age = now - datetime.fromisoformat(known.last_transition_at)
        state = known.reason if age < ALERTED_FOR else HistoryState.DELETED_EARLY
        message = known.message if age < REPORTED_FOR else ""
    if not message or desired.lifecycle is Lifecycle.DELETED:
        return ()
    entry = ConditionStatus.FALSE, str(state), message
    return (Condition(ConditionType.HISTORY_KEPT, *entry, observed_generation=desired.spec_generation),)


def with_transitions(
    conditions: Sequence[Condition], previous: Sequence[Condition], *, now: str
) -> tuple[Condition, ...]:
    """Add transition times: `now` where the status changed, otherwise the previous time."""
    before = {condition.type: condition for condition in previous}

    def since(condition: Condition) -> str:
        old = before.get(condition.type)
        return old.last_transition_at if old and old.status is condition.status else now

    return tuple(replace(condition, last_transition_at=since(condition)) for condition in conditions)


def to_json(conditions: Sequence[Condition]) -> list[dict[str, Any]]:
    """Serialize conditions for the database and the API."""
    # Not `asdict`, which copies deeply and costs as much as the rest of deriving them.
    return [{name: getattr(condition, name) for name in _NAMES} for condition in conditions]


def from_json(rows: Sequence[Mapping[str, Any]]) -> tuple[Condition, ...]:
    """Parse stored conditions. Invalid entries are skipped, because the next reconciliation replaces them all."""
    parsed: list[Condition] = []
    for row in rows if isinstance(rows, list) else ():
        with suppress(KeyError, TypeError, ValueError):
            parsed.append(
                Condition(**{**row, "type": ConditionType(row["type"]), "status": ConditionStatus(row["status"])})
            )
    return tuple(parsed)


def code_of(condition: Condition) -> str:
    """Convert a condition's reason back to its error code."""
    return re.sub(r"(?<!^)(?=[A-Z])", "_", condition.reason).lower()


def health_to_json(health: Health, conditions: Sequence[Condition]) -> dict[str, Any]:
    """Serialize a health value, with a mark of the conditions that were derived with it."""
    return {**health.to_json(), "reason": _reason_of_available(conditions)}


def read_health(stored: Mapping[str, Any] | None, conditions: Sequence[Condition]) -> Health:
    """Parse a stored health value. A worker of a release before 0.5.0 writes only the conditions, which then count."""
    reason = _reason_of_available(conditions)
    with suppress(LookupError, TypeError, ValueError):
        if stored is not None and stored["reason"] == reason:
            return Health.from_json(stored)
    is_short, is_cut_off = reason == _NEW_WORK_REJECTED, reason == _CLIENTS_CANNOT_CONNECT
    return Health(is_short or is_cut_off or is_true(conditions, ConditionType.AVAILABLE), is_short, is_cut_off)


def _reason_of_available(conditions: Sequence[Condition]) -> str:
    return next((condition.reason for condition in conditions if condition.type is ConditionType.AVAILABLE), "")


def message_of(conditions: Sequence[Condition], kind: ConditionType) -> str:
    """Return the message of one condition, or "" if the cluster does not have that condition."""
    return next((condition.message for condition in conditions if condition.type is kind), "")


def archive_warning(conditions: Sequence[Condition]) -> str:
    """Return the message that says why the engine cannot archive its log, or ""."""
    return next((condition.message for condition in conditions if condition.reason == ARCHIVE_FAILING), "")


def cells_warning(conditions: Sequence[Condition]) -> str:
    """Return the message that says why only the first cell takes work, or ""."""
    return next((condition.message for condition in conditions if condition.reason == _CELLS_UNUSED), "")


def _describe_archive_failure(cause: str) -> str:
    return (
        f"The log is not being archived, so the latest changes cannot be restored. {cause} The cluster keeps serving, "
        "and the engine keeps trying. If this lasts, an operator must act."
    )


def _available(desired: DesiredCluster, observed: ObservedCluster, message: str) -> _Entry:
    """Return whether the engine serves clients. `UpToDate` reports whether it matches the desired state."""
    if desired.lifecycle is not Lifecycle.RUNNING:
        return ConditionStatus.FALSE, _camel_case(desired.lifecycle), message
    if observed.data_loss is not None:
        return ConditionStatus.FALSE, "MajorityLost", observed.waits_for
    if observed.frozen_for:
        return ConditionStatus.FALSE, "Moving", f"The engine pauses for a move to another region. {message}".strip()
    archive_failure = observed.archive_failure if desired.archives_log else ""
    # A log that cannot be archived stays on disk, so that failure may be the cause of a shortage.
    note = f" The log is not being archived. {archive_failure}" if archive_failure else ""
    if not observed.available:
        if any(node.is_short for node in observed.nodes):
            message += note
        return ConditionStatus.FALSE, "PartitionsNotHealthy" if observed.running else "EngineNotRunning", message
    if observed.client_failure:
        return ConditionStatus.FALSE, _CLIENTS_CANNOT_CONNECT, observed.client_failure
    if observed.shortage:
        return ConditionStatus.FALSE, _NEW_WORK_REJECTED, observed.shortage + note
    if archive_failure:
        return ConditionStatus.TRUE, ARCHIVE_FAILING, _describe_archive_failure(archive_failure)
    return ConditionStatus.TRUE, "PartitionsHealthy", ""


def _progress(
    action: Action | None, observed: ObservedCluster | None, held_reason: str, message: str
) -> tuple[str, str]:
    if action is None:
        return "Converged", ""
    code = held_reason if held_reason and _is_degraded(action, observed) else action.step
    return _camel_case(code), _describe_action(action, observed, message)


def _stalled(code: str, message: str) -> _Entry:
    return (ConditionStatus.TRUE, _camel_case(code), message) if code else (ConditionStatus.FALSE, "NotStalled", "")


def _deleting(is_requested: bool) -> _Entry:
    return _status(is_requested), "Requested" if is_requested else "NotRequested", ""


def _applied(desired: DesiredCluster, observed: ObservedCluster) -> _Entry:
    if all(observed.node(node_id).digest == desired.digest for node_id in desired.node_ids):
        if observed.has_outdated_settings and observed.sleep.is_away:
            return ConditionStatus.TRUE, SETTINGS_CHANGED, f"{_ONCE_TESTED} arrive without a wake."
        if observed.has_outdated_settings:
            return ConditionStatus.TRUE, SETTINGS_CHANGED, f"{_ONCE_TESTED} apply from the next restart."
        if observed.is_held_by_monitors(desired):
            return ConditionStatus.TRUE, _CELLS_UNUSED, HELD_BY_MONITORS
        return ConditionStatus.TRUE, "DigestMatches", ""
    if observed.has_outdated_settings:
        # A change can stand still for long, and an operator must see meanwhile that the earlier settings are in use.
        return ConditionStatus.FALSE, SETTINGS_CHANGED, f"{_ONCE_TESTED} apply from the next restart."
    return ConditionStatus.FALSE, "DigestDiffers" if observed.exists else "NothingThere", ""


def _describe_action(action: Action, observed: ObservedCluster | None, message: str) -> str:
    title = declaration_of_step(action.step).title
    if observed is None:
        return title
    if isinstance(action, RepairDrift):
        return f"{title}: {observed.drift}"
    # `Available` lacks the message while the cluster serves, so this is the only place that explains an unhealthy node.
    return f"{title}: {message}" if _is_degraded(action, observed) and message else title


def _is_degraded(action: Action, observed: ObservedCluster | None) -> bool:
    """Return whether the cluster serves while one of its nodes is down or unhealthy."""
    if observed is None:
        return False
    return observed.available and action.step in (StepKind.START_ENGINE, StepKind.AWAIT_HEALTHY)


def _status(value: bool) -> ConditionStatus:
    return ConditionStatus.TRUE if value else ConditionStatus.FALSE


def _camel_case(code: str) -> str:
    return "".join(word.capitalize() for word in code.split("_"))
