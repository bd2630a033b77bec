"""An import from a Camunda 7.24.0 with expiring tokens, a limit on its lists, other applications and a history."""

import json

import pytest
from tests.core.camunda7.build import external, line, node, tag
from tests.node.imports.engines import CLUSTER_ID, PAGE_LIMIT
from tests.node.imports.gateway import running_gateway
from tests.node.imports.shop import ORDER, PACKING, list_active, open_shop

pytestmark = pytest.mark.servers


def list_decisive(report):
    return [(it["examples"], it["message"]) for it in report["warnings"] if it["importance"] == "decisive"]


def test_an_import_outlasts_its_tokens_and_reads_lists_beyond_the_sources_limit(engines, monkeypatch):
    orders = open_shop(engines.theirs, 2 * PAGE_LIMIT + 1)
    with running_gateway(engines.theirs, lifetime=40) as gateway:
        source = f"{gateway.url}/engine-rest"
        monkeypatch.setenv("FLOWPLANE_SOURCE_TOKEN", gateway.issue())
        stopped = engines.invoke("stage", CLUSTER_ID, source, "--yes")
        monkeypatch.setenv("FLOWPLANE_SOURCE_TOKEN_URL", f"{gateway.url}/token")
        monkeypatch.setenv("FLOWPLANE_SOURCE_CLIENT_ID", "importer")
        monkeypatch.setenv("FLOWPLANE_SOURCE_CLIENT_SECRET", "secret")

        results = [engines.invoke(step, CLUSTER_ID, source, "--yes") for step in ("stage", "commit", "finish")]

        refusal = gateway.source.get("/engine-rest/task?maxResults=1000", headers={"X-Forwarded-User": "admin"})
    assert "has expired. To have it renewed" in stopped.output
    assert [it.output for it in results if it.exit_code] == []
    assert list_active(engines.ours) == set(orders)
    assert len(engines.ours.ids("external-task")) == len(orders)
    assert engines.theirs.get("process-instance") == []
    assert len(gateway.tokens) > 5
    assert refusal.status_code == 400


def test_the_dry_run_names_the_callers_that_stay_behind(engines):
    theirs = engines.theirs
    theirs.deploy(PACKING)
    theirs.deploy(
        line(node("userTask", "wait"), node("callActivity", "call", calledElement="packing"), process_id="old")
    )
    theirs.start("old")
    theirs.deploy(line(node("userTask", "wait"), process_id="old"))
    theirs.deploy(ORDER)
    theirs.deploy(line(node("callActivity", "call", calledElement="${next}"), process_id="router"))
    theirs.deploy(line(node("callActivity", "call", calledElement="order"), process_id="unrelated"))
    theirs.deploy_files({"order.bpmn": ORDER}, tenant_id="other")

    found = list_decisive(engines.run("check", "--process", "packing"))

    messages = {example.partition(":")[0]: message for examples, message in found for example in examples}
    assert sum(len(examples) for examples, _ in found) == 3
    assert "calls “packing”" in messages["old"]
    assert "add --process order." in messages["order"]
    assert "“${next}” may choose an imported process" in messages["router"]


def test_a_caller_that_has_moved_before_is_not_named(engines):
    engines.theirs.deploy(PACKING)
    engines.theirs.deploy(ORDER)
    engines.theirs.put("process-definition/key/order/suspended", suspended=True)

    assert list_decisive(engines.run("check", "--process", "packing")) == []


def test_the_dry_run_counts_the_history_that_stays_behind(engines):
    for key, count in (("profile", 3), ("visit", 1), ("other", 2)):
        engines.theirs.deploy(line(process_id=key))
        for _ in range(count):
            engines.theirs.start(key)
    engines.theirs.deploy(PACKING)
    engines.theirs.start("packing")

    report = engines.run("check", "--process", "visit", "--process", "profile", "--process", "packing")

    ((examples, message),) = list_decisive(report)
    assert report["finished_count"] == 4
    assert examples == ["profile (3)", "visit (1)"]
    assert "4 in all" in message


def test_warnings_are_grouped_with_the_decisive_ones_first(engines):
    for number in range(5):
        engines.theirs.deploy(
            line(external("ship"), process_id=f"p{number}", c_historyTimeToLive="30"), f"{number}.bpmn"
        )
    loop = tag("multiInstanceLoopCharacteristics", isSequential="true", c_collection="items", c_elementVariable="item")
    engines.theirs.deploy(line(node("userTask", "review", loop)), "review.bpmn")

    lines = engines.invoke(CLUSTER_ID, engines.theirs.url).stdout.splitlines()
    warnings = json.loads(engines.invoke(CLUSTER_ID, engines.theirs.url, "--json").stdout)["warnings"]

    assert lines[0].startswith("Important: review.bpmn:")
    assert [it.partition(":")[0] for it in lines if "historyTimeToLive" in it] == ["Note"]
    assert "And 4 more of this kind" in lines[-2]
    assert [(it["count"], it["examples"]) for it in warnings[-5:]] == [(1, [f"{it}.bpmn"]) for it in range(5)]
