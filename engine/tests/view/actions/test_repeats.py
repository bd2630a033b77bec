"""A request with an idempotency key or a request id takes effect once."""

import asyncio
import json

import pytest
from flowplane_engine.protocol.messages import ClientRequest, Response
from flowplane_engine.view.dispatch import respond_later
from flowplane_engine.view.node_client.client import NodeClient
from flowplane_engine.view.settings.replication.part import Origin
from flowplane_engine.view.settings.replication.rows import Rows
from flowplane_engine.view.startup import REPLICATED_TABLES
from msgspec.structs import replace
from tests.languages.bpmn.build import boundary, end, message, process, service_task, signal, start
from tests.node.process import NodeProcess
from tests.view.client import ViewClient
from tests.view.scenario import ViewScenario

from tests.waiting import wait_until

HOUR_MS = 3_600_000
START = {"process_id": "process"}
SIGNAL = {"name": "go"}


class RepeatScenario(ViewScenario):
    """`commands` has what the view has sent to its node, which answers with `status`."""

    def __init__(self):
        super().__init__(process(start(), service_task("pay"), [boundary("stop", "pay", message("m", "=1")), end()]))
        self.start()
        self.commands = []
        self.status = 200
        self.view.node = NodeClient(self._answer)

    async def _answer(self, command):
        self.commands.append(command)
        await asyncio.sleep(0)
        key = len(self.commands)
        result = {"processInstanceKey": key, "messageKey": key, "instance_keys": [key], "title": "", "detail": "No."}
        return Response(self.status, json.dumps(result).encode())

    async def send(self, path, body, key="key", actor="ann"):
        waits = dict(self.database.execute("SELECT kind, key FROM waits"))
        scopes = frozenset({"workflows:write", f"actor:{actor}"})
        call = ClientRequest("POST", path.format(**waits), json.dumps(body).encode(), scopes)
        if key:
            call.idempotency_key = key
        return await respond_later(self.view, call)

    def post(self, *arguments, **options):
        return asyncio.run(self.send(*arguments, **options))

    def use_timeline(self, timeline):
        self.view.settings = replace(self.view.settings, timeline=timeline)


@pytest.fixture
def scenario():
    return RepeatScenario()


@pytest.mark.parametrize(
    ("path", "body"),
    [
        ("instances", START),
        ("messages", SIGNAL),
        ("signals", SIGNAL),
        ("waits/{job}/completion", {}),
        ("waits/{job}/error", {"code": "LOW"}),
        ("waits/{message}/trigger", {}),
    ],
)
@pytest.mark.parametrize(("key", "request_id", "status"), [("key", "", 422), ("key", "id", 422), ("", "id", 200)])
def test_equal_json_gets_the_first_result_and_only_a_key_refuses_another_body(
    scenario, path, body, key, request_id, status
):
    def post(variables):
        return scenario.post(path, body | {"variables": variables, "request_id": request_id}, key)

    first = post({"a": 1, "b": {"c": "ä", "d": 0.1}})
    assert (first.status, first.is_replay) == (200, False)
    replay = replace(first, is_replay=True)
    assert post({"b": {"d": 0.1, "c": "ä"}, "a": 1.0}) == post('{"b":{"c":"ä","d":0.10},"a":1}') == replay
    assert len(scenario.commands) == 1
    assert post('{"a":1,"b":{"c":"ä","d":0.10000000000000000001}}').status == status
    assert len(scenario.commands) == (2 if status == 200 else 1)


def test_a_key_belongs_to_one_caller_and_one_path(scenario):
    paths = ("waits/{job}/failure", "waits/{job}/failure", "waits/{job}/completion", "waits/1/failure")
    assert [scenario.post(it, {}).status for it in paths] == [200, 200, 422, 422]
    assert (scenario.post(paths[0], {}, actor="bob").status, len(scenario.commands)) == (200, 2)


def test_a_request_id_still_counts_if_each_attempt_has_a_new_key(scenario):
    for key in ("first", "second"):
        assert scenario.post("signals", SIGNAL | {"request_id": "id"}, key).status == 200
    assert len(scenario.commands) == 1


def test_a_repeat_waits_for_the_first_request(scenario):
    async def send_together():
        return await asyncio.gather(*(scenario.send("signals", {"name": it}) for it in "aab"))

    assert ([it.status for it in asyncio.run(send_together())], len(scenario.commands)) == ([200, 200, 422], 1)


def test_a_refused_request_leaves_its_key_free(scenario):
    assert [scenario.post("instances", it).status for it in ({}, START)] == [400, 200]


def test_only_a_start_is_sent_again_if_its_outcome_is_unknown(scenario):
    scenario.status = 503
    scenario.post("signals", SIGNAL, "other")
    scenario.post("instances", START | {"variables": {"a": 1, "b": 2}, "request_id": "id"})
    scenario.status = 200
    assert scenario.post("signals", SIGNAL, "other").status == 409
    assert scenario.post("instances", START | {"variables": {"b": 2, "a": 1}, "request_id": "id"}).status == 200
    _, first, second = scenario.commands
    assert first.idempotency_key == second.idempotency_key != ""


def test_an_unconfirmed_start_is_refused_once_the_engine_has_forgotten_it(scenario):
    scenario.status = 503
    scenario.post("instances", START)
    scenario.view.follower.progress.now += 26 * HOUR_MS
    assert scenario.post("instances", START).status == 409


def test_another_view_remembers_a_key_for_two_days(scenario):
    scenario.post("signals", {"name": "private"}, "private")
    successor = RepeatScenario()
    for table in REPLICATED_TABLES:
        source = Rows(scenario.database, table)
        for entry_id in source.list_ids():
            assert b"private" not in source.read(entry_id)
            Rows(successor.database, table).write(entry_id, source.read(entry_id), Origin.REPLICA)
    for hours, count in ((47, 0), (2, 1)):
        successor.view.follower.progress.now += hours * HOUR_MS
        assert successor.post("signals", {"name": "private"}, "private").status == 200
        assert len(successor.commands) == count


@pytest.mark.parametrize("path", ["signals", "messages"])
def test_a_request_from_before_a_restore_is_neither_confirmed_nor_sent_again(scenario, path):
    scenario.post(path, SIGNAL)
    scenario.use_timeline(1)
    assert [scenario.post(path, it).status for it in (SIGNAL, {"name": "other"})] == [409, 422]
    assert len(scenario.commands) == 1


@pytest.mark.parametrize("key", ["key", ""])
def test_the_engine_decides_about_a_start_after_a_restore_and_after_its_rollback(scenario, key):
    instance_keys = []
    for timeline in (0, 1, 1, 0):
        scenario.use_timeline(timeline)
        response = scenario.post("instances", START | {"request_id": "id"}, key)
        instance_keys.append(json.loads(response.body)["instance_key"])
    assert instance_keys == ["1", "2", "2", "3"]
    assert len({it.idempotency_key for it in scenario.commands}) == 1


@pytest.mark.product
def test_a_node_remembers_a_key_after_a_restart(tmp_path):
    def broadcast(name):
        return client.request("POST", "signals", json={"name": name}, headers={"Idempotency-Key": "key"}).status_code

    for _ in range(2):
        with NodeProcess(tmp_path, "--view", "yes") as node, ViewClient(node.port, retries=True) as client:
            client.deploy(process(start(event=signal("go")), service_task("pay")))
            client.ask("processes")
            assert [broadcast(it) for it in ("go", "stop")] == [200, 422]
            assert len(wait_until(client.keys)) == 1
            assert node.stop() == 0


def test_a_view_at_its_limit_refuses_new_keys_and_forgets_none(scenario):
    scenario.post("signals", SIGNAL, "oldest")
    scenario.database.execute(
        """WITH numbers (number) AS (SELECT 2 UNION ALL SELECT number + 1 FROM numbers WHERE number < 50000)
        INSERT INTO first_attempts (request, expires_at) SELECT number, ? FROM numbers""",
        (scenario.view.follower.progress.now + HOUR_MS,),
    )
    refusal = scenario.post("signals", SIGNAL, "new")
    assert scenario.post("signals", SIGNAL, "oldest").is_replay
    assert (refusal.status, refusal.title, len(scenario.commands)) == (409, "RESOURCE_EXHAUSTED", 1)
    assert "Try again in 60 minutes" in refusal.detail
    assert scenario.post("signals", SIGNAL, key="").status == 200
    scenario.view.follower.progress.now += HOUR_MS
    assert scenario.post("signals", SIGNAL, "new").status == 200
    assert scenario.post("signals", SIGNAL, "oldest").is_replay
