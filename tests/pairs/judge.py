"""Compare what clients saw with what Flowplane said. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from itertools import groupby

from tests.pairs.evidence import LASTING_FAULT, Evidence, Report

# A report may lag behind by a failover and a killed worker's lease. The rest is for a busy machine.
API_LAG_SECONDS = 60
# An alert also waits for the end of a planned pause, and for the next survey of the fleet.
ALERT_LAG_SECONDS = API_LAG_SECONDS + 80
REVOCATION_SECONDS = 10
# A few requests in a row may time out on a busy machine.
TOLERATED_OUTAGE_SECONDS = 20

DEGRADED_ALERT = "FlowplaneClustersDegraded"
DOWN_ALERT = "FlowplaneClustersDown"
FAILURE_ALERTS = {"upgrade": "FlowplaneUpgradeFailed", "move": "FlowplaneMoveFailed"}
_ENDING_PHASES = ("deleting", "deleted")
_STOPPING_OPERATIONS = ("suspension", "deletion")
_MAJORITY_OPERATIONS = ("revocation", "backup", *_STOPPING_OPERATIONS)
# What a refusal for a missing node must advise.
_WAYS_OUT = {
    "upgrade": "an operator must act",
    "resize": "suspend the cluster, resize it",
    "restore": "create a new cluster",
    "move": "create a new cluster",
}
# The tests' engines may run the older log server of their wheel.
_ALWAYS_TRUE = {"FlowplaneLogServerOutdated"}
# Any fault can hold up an operation or a node. These alerts must end with it.
_PASSING = {DOWN_ALERT, DEGRADED_ALERT, "FlowplaneOperationsWaiting", "FlowplaneRepairsFailing"}
_PASSING_BY_FAULT = {
    "store_down": {"FlowplaneStoreCleanupFailing", "FlowplaneStoreUpkeepFailing", "FlowplaneMoveRemains"},
    "disk_full": {"FlowplaneHistoryLost", "FlowplaneRegionSilent"},
    "two_folders": {"FlowplaneMajorityLost"},
}


def judge(evidence: Evidence) -> list[str]:
    """Return each loss or outage that Flowplane has not reported, and each report that is false."""
    checks = (_check_instances, _check_availability, _check_operation, _check_alerts, check_last_report)
    if evidence.fault == LASTING_FAULT:
        checks += (_check_outcome_without_node, _check_service_without_node)
    return [problem for check in checks for problem in check(evidence)]


def _check_instances(evidence: Evidence) -> Iterator[str]:
    unreported = [
        attempt.number
        for attempt in evidence.lost
        if not any(loss.start <= attempt.ended_at and attempt.sent_at <= loss.end for loss in evidence.announced_losses)
    ]
    if unreported:
        yield f"Acknowledged instances were lost without a report: {unreported}."
    known = evidence.found | {(attempt.number, attempt.key) for attempt in evidence.acknowledged}
    if keys := [key for key, count in Counter(key for _, key in known).items() if count > 1]:
        yield f"Keys were given twice: {keys}."
    started = Counter(number for number, _ in evidence.found)
    if surplus := started - Counter(attempt.number for attempt in evidence.attempts):
        yield f"Instances exist more often than they were requested: {sorted(surplus)}."


def _check_availability(evidence: Evidence) -> Iterator[str]:
    def says_up(report: Report) -> bool:
        return report.is_available or report.phase == "healthy"

    def says_down(report: Report) -> bool:
        return not report.is_available or report.phase == "unhealthy"

    if evidence.is_node_left_hanging:
        yield "The hung node was not restarted."
    if _measure_claim(evidence, says_up, is_served=False) > API_LAG_SECONDS:
        yield "The API did not report an outage."
    if _measure_claim(evidence, says_down, is_served=True) > API_LAG_SECONDS:
        yield "The API reported an outage while clients were served."
    if _measure_claim(evidence, lambda report: DOWN_ALERT not in report.alerts, is_served=False) > ALERT_LAG_SECONDS:
        yield "No alert reported an outage."
    if _measure_claim(evidence, lambda report: DOWN_ALERT in report.alerts, is_served=True) > ALERT_LAG_SECONDS:
        yield "An alert reported an outage while clients were served."


def _measure_claim(evidence: Evidence, claims: Callable[[Report], bool], *, is_served: bool) -> float:
    """Return the longest time for which all reports made a claim, while all attempts were served or all were not."""
    longest = 0.0
    for start, end in list_spans(evidence, is_served=is_served):
        reports = [it for it in evidence.reports if start <= it.at <= end and it.phase not in _ENDING_PHASES]
        for is_claimed, group in groupby(reports, claims):
            times = [report.at for report in group]
            if is_claimed:
                longest = max(longest, times[-1] - times[0])
    return longest


def list_spans(evidence: Evidence, *, is_served: bool) -> Iterator[tuple[float, float]]:
    """Yield the start and the end of each time in which all attempts were served, or all were not."""
    for has_key, group in groupby(evidence.attempts, lambda attempt: attempt.key is not None):
        attempts = list(group)
        if has_key == is_served:
            yield attempts[0].sent_at, attempts[-1].ended_at


def _check_operation(evidence: Evidence) -> Iterator[str]:
    for name, value in evidence.claimed.items():
        if evidence.actual[name] != value:
            yield f"The API gives {name} as {value}, but it is {evidence.actual[name]}."
    if evidence.state in ("pending", "running"):
        yield "The operation did not end."
    if evidence.state == "failed":
        if not evidence.message or "keeps trying" in evidence.message:
            yield "The failed operation does not say why it has ended."
        if evidence.lost and any(
            claim in evidence.message for claim in ("all its data", "keeps its data", "with its data")
        ):
            yield "The failed operation says that the data is kept, but instances are lost."
    if evidence.state == "succeeded":
        yield from _check_success(evidence)


def _check_success(evidence: Evidence) -> Iterator[str]:
    for name, value in evidence.requested.items():
        if evidence.actual[name] != value:
            yield f"The operation succeeded, but {name} is {evidence.actual[name]} instead of {value}."
    if remaining := evidence.undone & {number for number, _ in evidence.found}:
        yield f"The operation succeeded, but later instances remain: {sorted(remaining)}."
    earlier = {attempt.number for attempt in evidence.acknowledged if attempt.ended_at < evidence.requested_at}
    if evidence.backed_up is not None and (missing := earlier - evidence.backed_up):
        yield f"The backup succeeded, but lacks instances: {sorted(missing)}."


def _check_outcome_without_node(evidence: Evidence) -> Iterator[str]:
    if evidence.operation in _MAJORITY_OPERATIONS:
        if evidence.state != "succeeded":
            yield "The operation did not succeed on the nodes that are left."
    elif evidence.state == "refused" and _WAYS_OUT[evidence.operation] not in evidence.message:
        yield "The refusal does not give the way out."
    if evidence.state in ("refused", "failed") and "Node 0" not in evidence.message:
        yield "The operation does not name the missing node."
    if evidence.old_token_seconds > REVOCATION_SECONDS:
        yield f"A revoked token was accepted for {evidence.old_token_seconds:.0f} s."


def _check_service_without_node(evidence: Evidence) -> Iterator[str]:
    if any(report.phase == "healthy" for report in evidence.reports if report.at > evidence.requested_at):
        yield "The cluster was called healthy while it lacked a node."
    if evidence.operation in _STOPPING_OPERATIONS:
        return

    def hides_loss(report: Report) -> bool:
        return report.at >= evidence.node_lost_at and report.phase != "degraded"

    if _measure_claim(evidence, hides_loss, is_served=True) > API_LAG_SECONDS:
        yield "The API did not report the missing node."
    if evidence.were_survivors_stopped:
        yield "A node was stopped that the cluster could not spare."
    outages = (end - max(start, evidence.requested_at) for start, end in list_spans(evidence, is_served=False))
    if max(outages, default=0) > TOLERATED_OUTAGE_SECONDS:
        yield "Clients were worse off after the request."


def _check_alerts(evidence: Evidence) -> Iterator[str]:
    justified = _list_lasting_alerts(evidence) | _PASSING | _PASSING_BY_FAULT.get(evidence.fault, set())
    if (evidence.operation, evidence.fault) == ("growth", "one_folder"):
        # Until the other nodes have joined, that folder has the only data.
        justified.add("FlowplaneMajorityLost")
    if unfounded := evidence.alerts - justified:
        yield f"Alerts had no cause: {sorted(unfounded)}."
    if "continue" in evidence.remedies and "FlowplaneMajorityLost" not in evidence.alerts:
        yield "No alert reported the lost majority."


def check_last_report(evidence: Evidence) -> Iterator[str]:
    """Yield what is wrong with the report about a cluster that has recovered as far as its fault allows."""
    last = evidence.reports[-1]
    expected = "degraded" if evidence.fault == LASTING_FAULT else "healthy"
    if last.phase not in (expected, "deleted"):
        yield f"The cluster did not recover, and is {last.phase} instead of {expected}."
    if last.phase == "degraded" and DEGRADED_ALERT not in last.alerts:
        yield "No alert reported the missing node."
    if outdated := last.alerts - _list_lasting_alerts(evidence):
        yield f"Alerts outlasted their cause: {sorted(outdated)}."
    alert = FAILURE_ALERTS.get(evidence.operation)
    if evidence.state == "failed" and alert and alert not in last.alerts:
        yield "No alert reported the failed operation."


def _list_lasting_alerts(evidence: Evidence) -> set[str]:
    """Return the alerts that may remain, because they are about the past or about a fault that lasts."""
    alerts = set(_ALWAYS_TRUE)
    if evidence.state == "failed":
        alerts.add("FlowplaneOperationsWaiting")
    if evidence.state == "failed" and evidence.operation in FAILURE_ALERTS:
        alerts.add(FAILURE_ALERTS[evidence.operation])
    if evidence.fault in ("disk_full", "one_folder", "two_folders", LASTING_FAULT):
        alerts.add("FlowplaneClustersRestarting")
    if evidence.fault == LASTING_FAULT and evidence.reports[-1].phase != "deleted":
        alerts |= {DEGRADED_ALERT, "FlowplaneRepairsFailing"}
    if "continue" in evidence.remedies:
        alerts.add("FlowplaneHistoryLost")
    return alerts
