"""Which attachments an erasure deletes from the engine."""

import asyncio
import json

import pytest
from flowplane_engine.core.engine import Engine
from flowplane_engine.protocol.messages import Response
from flowplane_engine.view.history.retention import delete_instances
from flowplane_engine.view.node_client.client import NodeClient
from tests.core.uploads import upload
from tests.languages.bpmn.build import end, process, service_task, start
from tests.view.monitors.scenario import MonitorScenario


@pytest.fixture
def scenario(tmp_path):
    return MonitorScenario(tmp_path, process(start(), service_task("pay"), end()))


def erase(scenario, **body):
    scenario.catch_up()
    return scenario.change(path="erasures", **body)["document_count"]


def apply(scenario):
    """Return the ids that are left."""

    async def send(command):
        scenario.do(scenario.engine.delete_attachments, json.loads(command.body)["attachments"])
        return Response(200, b"{}")

    scenario.catch_up()
    scenario.view.erasures.is_active = True
    scenario.view.erasures._node = NodeClient(send)
    asyncio.run(scenario.view.erasures.apply())
    ids = {it.id for it in scenario.engine.state.attachments.rows.values()}
    assert {it["id"] for it in scenario.ask("documents")["items"]} == ids
    return ids


def test_an_instance_takes_what_names_it_and_what_it_has_ever_referred_to(scenario):
    reference = {"camunda.document.type": "camunda", "documentId": "überschrieben"}
    key = scenario.start({"form": ["x" * 70_000, {"scan": reference}], "documentId": "unrelated"})
    for name, instance in (("überschrieben", 0), ("unrelated", 0), ("named", key)):
        upload(scenario, name, instance_key=instance)
    scenario.complete("pay", {"form": None})
    assert scenario.ask("documents", instance=key)["total"] == erase(scenario, instances=[key]) == 2
    scenario.wait(1)
    upload(scenario, "later", instance_key=key)
    assert apply(scenario) == {"unrelated", "later"}
    assert scenario.request("documents", frozenset({"workflows:read"})).status == 403


def test_deleted_ones_are_erased_from_a_restore_also_without_the_history_of_their_instance(scenario):
    key = scenario.start()
    scenario.complete("pay")
    scenario.start()
    for name, instance in (("by id", 0), ("kept", 0), ("named", key)):
        upload(scenario, name, instance_key=instance)
    backup = scenario.engine.snapshot()
    scenario.do(scenario.engine.delete_attachments, ["by id", "named"])
    delete_instances(scenario.database, [(key,)])
    assert erase(scenario, documents=["by id"]) == erase(scenario, instances=[key]) == 0
    assert apply(scenario) == {"kept"}

    scenario.engine = Engine.restore(backup)
    scenario.rebuild_from_snapshot()
    assert apply(scenario) == {"kept"}


def test_what_other_instances_use_stays_also_in_a_restore_from_before_their_start(scenario):
    files = [{"camunda.document.type": "camunda", "documentId": it} for it in ("template", "mine", "theirs")]
    owner, first = scenario.start(), scenario.start({"files": files})
    for name, instance in (("template", 0), ("mine", first), ("theirs", owner)):
        upload(scenario, name, instance_key=instance)
    backup = scenario.engine.snapshot()
    second = scenario.start({"files": files[:2]})
    scenario.do(scenario.engine.cancel_instance, first)
    assert erase(scenario, instances=[first, second], dry_run=True) == 2
    assert scenario.change(path="erasures", instances=[first], dry_run=True)["shared_documents"] == [
        "template",
        "theirs",
    ]
    assert erase(scenario, instances=[first]) == 1
    assert apply(scenario) == {"template", "theirs"}
    assert "leaves 2 documents" in scenario.ask("erasures")["items"][0]["notes"][0]

    scenario.engine = Engine.restore(backup)
    scenario.rebuild_from_snapshot()
    scenario.do(scenario.engine.cancel_instance, first)
    assert apply(scenario) == {"template", "theirs"}
