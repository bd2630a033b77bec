"""Agents on a real node: with their worker, its leases, kills and upgrades."""

from datetime import UTC, datetime, timedelta

import pytest
from flowplane_engine.storage.versions import Origin
from flowplane_engine.view.connectors.worker import CALLS_PER_HOST, LEASE_SECONDS
from tests.languages.bpmn import build as b
from tests.node.process import NodeProcess
from tests.node.rest.client import result_of
from tests.view.client import find_view
from tests.view.connectors.agents import AGENT, ASK_CLERK, FIND_ORDER, ChatServer, agent, answer, call
from tests.view.connectors.parts import OPTIONS, ConnectorClient, rest_task

from tests.waiting import wait_until

DONE = answer("Refunded.")
FIND, ASK = call("find_order", {"number": "7"}), call("ask_clerk", {"amount": 40})


@pytest.fixture
def chat():
    with ChatServer() as server:
        yield server


def list_steps(client, key):
    return [it["element_id"] for it in client.ask(f"instances/{key}/timeline")["items"]]


def test_a_new_cluster_runs_an_agent_whose_tools_are_a_connector_and_a_person(client, chat, server):
    inputs = {"queryParameters.order": "=fromAi(toolCall.order)"}
    shop = rest_task(server.url, inputs, resultExpression="={toolCallResult: response.body.path}")
    url = chat.script(answer(call("unknown", {})), answer(call("call", {"order": "7"}), ASK), DONE)
    model = b.process(b.start(), agent(url, shop, ASK_CLERK), b.end())
    assert client.list_warnings(model) == []
    key = client.start(question="Refund order 7.")

    (task,) = wait_until(lambda: client.find_tasks(processInstanceKey=key))
    client.post(f"user-tasks/{task['userTaskKey']}/completion", variables={"approved": True})

    wait_until(lambda: key in client.keys(state="completed"))
    assert chat.last_messages[-2:] == [("tool", "/?order=7"), ("tool", "true")]
    assert len(chat.requests) == 3
    assert client.ask(f"instances/{key}/conversations")["items"][0]["messages"][-1]["text"] == "Refunded."


@pytest.mark.parametrize(
    ("options", "warning"),
    [
        ({"inputs": {"provider.type": "bedrock"}}, "has the provider 'bedrock'"),
        ({"inputs": {"data.memory.storage.type": "camunda-document"}}, "has the memory"),
        ({"inputs": {"data.userPrompt.documents": "=files"}}, "documents"),
        ({"inputs": {"data.userPrompt.prompt": "{{secrets.KEY}}"}}, "stays plain text"),
        ({"results": "results"}, "lacks the output collection"),
        ({"headers": {"errorExpression": "=if"}}, "unreadable errorExpression"),
    ],
)
def test_a_deployment_warns_of_what_the_agent_cannot_do(client, options, warning):
    (found,) = client.list_warnings(b.process(b.start(), agent("http://127.0.0.1", **options)))
    assert warning in found


@pytest.mark.parametrize(("source", "count"), [("=true", 1), ("true", 1), ("=false", 0)])
def test_a_deployment_warns_of_a_tool_that_stores_its_response_as_a_document(client, source, count):
    tool = rest_task("http://127.0.0.1", {"storeResponse": source})
    found = client.list_warnings(b.process(b.start(), agent("http://127.0.0.1", tool)))
    assert ["gets only its reference" in it for it in found] == [True] * count


def test_a_deployment_warns_of_a_tool_that_stands_for_another_server(client):
    gateway = b.tag("zeebe:property", name="io.camunda.agenticai.gateway.type", value="mcpClient")
    tool = b.task("files", extensions=b.tag("zeebe:properties", gateway))
    (found,) = client.list_warnings(b.process(b.start(), agent("http://127.0.0.1", tool)))
    assert "no MCP or A2A tools" in found


@pytest.mark.product
def test_a_slow_chat_model_keeps_its_jobs_and_delays_nobody_else(client, chat):
    count = 2 * CALLS_PER_HOST
    client.deploy(b.process(b.start(), agent(chat.script(*[DONE] * count, base="/slow")), process_id="slow"))
    keys = [client.start("slow", question="Wait.") for _ in range(count)]
    wait_until(lambda: len(chat.requests) == CALLS_PER_HOST)
    job = client.post("jobs/search", filter={"processInstanceKey": keys[0]})["items"][0]

    # Even the same host takes the calls of another connector.
    client.finish(rest_task(chat.url))
    with ChatServer() as other:
        assert client.finish(agent(other.script(DONE)), question="Hurry.")["agent"] == {"responseText": "Refunded."}
    deadline = datetime.fromisoformat(job["deadline"])
    wait_until(lambda: datetime.now(UTC) > deadline + timedelta(seconds=2), seconds=2 * LEASE_SECONDS)
    chat.may_respond.set()

    wait_until(lambda: set(client.keys(process="slow", state="completed")) == set(keys))
    assert chat.paths.count("/slow/chat/completions") == count
    attempts = client.ask(f"instances/{keys[0]}/step", element_id="assistant")["job_attempts"]
    assert [it["outcome"] for it in attempts] == ["completed"]


@pytest.mark.faults
@pytest.mark.parametrize("victim", ["view", "node"])
def test_a_kill_during_a_model_call_repeats_that_call_and_no_tool(tmp_path, chat, victim):
    work = call("work", {})
    # The killed call's answer is lost.
    url = chat.script(answer(work), answer(FIND), answer(FIND), DONE, base="/slow")
    with NodeProcess(tmp_path / "data", *OPTIONS) as node, ConnectorClient(node.port, retries=True) as client:
        client.deploy(b.process(b.start(), agent(url, b.service_task("work"), FIND_ORDER), b.end()))
        chat.may_respond.set()
        key = client.start(question="Refund order 7.")
        (job,) = wait_until(lambda: client.take_jobs("work"))
        chat.may_respond.clear()
        client.post(f"jobs/{job['jobKey']}/completion")
        wait_until(lambda: len(chat.requests) == 2)

        if victim == "view":
            find_view(node).kill()
        else:
            node.kill()
            node.start()
        wait_until(lambda: len(chat.requests) == 3, seconds=3 * LEASE_SECONDS)
        chat.may_respond.set()

        wait_until(lambda: key in client.keys(state="completed"))
        assert list_steps(client, key) == ["start", "assistant", "work", "find_order", "end"]
    assert chat.bodies[1] == chat.bodies[2]


@pytest.mark.product
@pytest.mark.parametrize("stored", [None, '[{"is_enabled": true, "id": "connectors"}]'])
def test_an_upgrade_leaves_the_agents_to_their_worker_until_a_person_chooses(tmp_path, chat, server, stored):
    model = b.process(b.start(), agent(chat.script(DONE)), process_id="agent")
    with NodeProcess(tmp_path / "data", *OPTIONS) as node, ConnectorClient(node.port, retries=True) as client:
        node.stop()
        Origin(release="1.9.0").write(node.folder)
        if stored:
            (node.folder / "connectors.json").write_text(stored)
        node.start()
        assert "AI agent is switched off" in str(client.list_warnings(model))
        client.start("agent", question="Hello.")
        # The other connectors run as before, and a request of an earlier client changes nothing for agents.
        client.finish(rest_task(server.url))
        client.switch(True)
        assert not client.ask("connectors")["runs_agents"]
        assert "switched off" in str(client.ask("stalls")["items"])
        assert len(client.take_jobs(AGENT)) == 1
        key = client.start("agent", question="Hello.")
        assert not chat.requests

        result_of(client.request("PATCH", "connectors", json={"is_enabled": True, "runs_agents": True}))

        wait_until(lambda: key in client.keys(state="completed"))
        wait_until(lambda: not client.list_warnings(model))
