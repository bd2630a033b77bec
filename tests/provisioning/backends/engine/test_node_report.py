"""What the control plane reads from a node's status."""

from types import SimpleNamespace

import pytest

from provisioning.backends.engine.node import Node, NodeStatus


@pytest.mark.parametrize(
    ("fields", "cause"),
    [
        ({}, ""),
        ({"archive_failure": ""}, ""),
        ({"archive_failure": "store_refused"}, "The backup store denies the engine access."),
        (
            {"archive_failure": "of_a_later_release"},
            "The cause is unknown. «For operators: The engine's log names the cause.»",
        ),
    ],
)
def test_a_failing_archive_is_described_and_leaves_the_node_healthy(fields, cause):
    response = SimpleNamespace(content={"state": "serving", "reason": "", **fields})
    report = Node(SimpleNamespace(request=lambda *_, **__: response)).report()
    assert (report.status, report.archive_failure) == (NodeStatus.SERVING, cause)


@pytest.mark.parametrize(("sent", "read"), [(0, 0), (7, 7), (None, None), ("order 7", None), (-1, None), (2**63, None)])
def test_only_a_number_is_read_about_alerts(sent, read):
    response = SimpleNamespace(content={"state": "serving", "reason": "", "attention": sent})
    report = Node(SimpleNamespace(request=lambda *_, **__: response)).report()
    assert (report.status, report.attention) == (NodeStatus.SERVING, read)


@pytest.mark.parametrize(("runs", "led", "expected"), [(3, 3, True), (6, 5, False), (10, 10, True), (0, 3, False)])
def test_a_node_is_judged_by_the_partitions_that_it_runs(runs, led, expected):
    content = {"state": "serving", "reason": "", "partitions": [{}] * runs, "healthy_partitions": led}
    report = Node(SimpleNamespace(request=lambda *_, **__: SimpleNamespace(content=content))).report()
    assert report.has_all_leaders(6) is expected
