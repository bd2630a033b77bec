"""The judge accepts true reports, and catches each kind of false or missing one."""

from dataclasses import replace

import pytest

from tests.pairs.alerts import find_alerts
from tests.pairs.evidence import LASTING_FAULT, Attempt, Evidence, Period, Report
from tests.pairs.judge import DEGRADED_ALERT, DOWN_ALERT, judge

TIMES = range(0, 700, 10)
OUTAGE = range(200, 400)
ATTEMPTS = [Attempt(at, at, at + 1, None if at in OUTAGE else 1000 + at) for at in TIMES]
FOUND = {(attempt.number, attempt.key) for attempt in ATTEMPTS if attempt.key}
WITH_LOSS = FOUND - {(190, 1190)}


def reports(down=range(220, 420), alerted=range(280, 440), alert=DOWN_ALERT, phase="unhealthy"):
    return [
        Report(at, phase if at in down else "healthy", at not in down, frozenset([alert] if at in alerted else []))
        for at in TIMES
    ]


TRUE_REPORTS = Evidence(
    "upgrade",
    "hung_node",
    requested_at=100,
    state="succeeded",
    attempts=ATTEMPTS,
    reports=reports(),
    found=FOUND,
    actual={"release": "old"},
)


@pytest.mark.parametrize(
    "changes",
    [
        {},
        {"found": WITH_LOSS, "announced_losses": [Period(185, 400)]},
        # A request that has failed may still have started its instance.
        {"found": FOUND | {(200, 1200)}},
        {"reports": reports(alerted=(), phase="deleting")},
    ],
)
def test_true_reports_may_lag_a_little(changes):
    assert judge(replace(TRUE_REPORTS, **changes)) == []


@pytest.mark.parametrize(
    ("problem", "changes"),
    [
        ("lost without a report: [190]", {"found": WITH_LOSS}),
        ("lost without a report: [190]", {"found": WITH_LOSS, "announced_losses": [Period(195), Period(0, 185)]}),
        ("given twice: [1190]", {"found": WITH_LOSS | {(200, 1190)}, "announced_losses": [Period(0)]}),
        ("more often than they were requested: [10]", {"found": FOUND | {(10, 7)}}),
        ("API did not report an outage", {"reports": reports(down=())}),
        ("API did not report an outage", {"reports": reports(phase="healthy")}),
        ("API reported an outage while", {"reports": reports(down=range(200, 500))}),
        ("No alert reported an outage", {"reports": reports(alerted=range(200, 220))}),
        ("alert reported an outage while", {"reports": reports(alerted=range(200, 600))}),
        ("had no cause", {"reports": reports(alert="FlowplaneUpgradeFailed")}),
        ("had no cause", {"reports": reports(alert="FlowplaneMajorityLost")}),
        ("outlasted", {"reports": reports(alerted=[690])}),
        ("did not recover", {"reports": reports(down=[690])}),
        ("No alert reported the lost majority", {"remedies": ["continue"]}),
        ("No alert reported the failed", {"state": "failed"}),
        ("hung node was not restarted", {"is_node_left_hanging": True}),
        ("did not end", {"state": "running"}),
        ("does not say why", {"state": "failed", "message": "Flowplane keeps trying."}),
        ("says that the data is kept", {"state": "failed", "message": "It keeps its data.", "found": WITH_LOSS}),
        ("API gives release as new", {"claimed": {"release": "new"}}),
        ("succeeded, but release is old", {"requested": {"release": "new"}}),
        ("later instances remain: [90]", {"undone": {90}}),
        ("lacks instances: [90]", {"backed_up": set(range(90))}),
    ],
)
def test_a_false_or_missing_report_is_caught(problem, changes):
    assert problem in " ".join(judge(replace(TRUE_REPORTS, **changes)))


def degraded(phase="degraded", during=(), alerts=(DEGRADED_ALERT,)):
    return [Report(at, phase if at in during else "degraded", True, frozenset(alerts)) for at in TIMES]


WITHOUT_NODE = replace(
    TRUE_REPORTS,
    operation="revocation",
    fault=LASTING_FAULT,
    attempts=[attempt for attempt in ATTEMPTS if attempt.key],
    reports=degraded(),
)


@pytest.mark.parametrize(
    "changes",
    [
        {"old_token_seconds": 9},
        {"node_lost_at": 50, "reports": degraded("healthy", during=range(100))},
        {"operation": "restore", "state": "refused", "message": "Node 0 is down, so create a new cluster."},
        {"operation": "resize", "state": "failed", "message": "Node 0 is not serving."},
        {"operation": "suspension", "were_survivors_stopped": True},
    ],
)
def test_without_a_node_a_request_succeeds_is_refused_or_fails(changes):
    assert judge(replace(WITHOUT_NODE, **changes)) == []


@pytest.mark.parametrize(
    ("problem", "changes"),
    [
        ("did not succeed on the nodes that are left", {"state": "refused"}),
        ("does not give the way out", {"operation": "restore", "state": "refused", "message": "Node 0 is down."}),
        ("does not name the missing node", {"operation": "resize", "state": "failed", "message": "It is late."}),
        ("accepted for 11 s", {"old_token_seconds": 11}),
        ("could not spare", {"were_survivors_stopped": True}),
        ("worse off", {"attempts": ATTEMPTS}),
        ("called healthy", {"reports": degraded("healthy", during=[110])}),
        ("API did not report the missing node", {"reports": degraded("updating", during=OUTAGE)}),
        ("updating instead of degraded", {"reports": degraded("updating", during=[690])}),
        ("No alert reported the missing node", {"reports": degraded(alerts=())}),
    ],
)
def test_a_request_that_goes_wrong_without_a_node_is_caught(problem, changes):
    assert problem in " ".join(judge(replace(WITHOUT_NODE, **changes)))


def test_the_shipped_rules_are_evaluated_for_each_region():
    metrics = """
flowplane_concerns{concern="unhealthy",region="a"} 1.0
flowplane_concerns{concern="unhealthy",region="b"} 0.0
flowplane_region_silent_seconds{region="a"} 60.0
flowplane_region_silent_seconds{region="b"} 61.0
"""
    assert find_alerts(metrics) == {"a": {DOWN_ALERT}, "b": {"FlowplaneRegionSilent"}}
