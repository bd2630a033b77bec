"""Agents with the element template of Camunda 8.10, which has its own job type and its own names for the provider."""

import pytest
from tests.languages.bpmn import build as b
from tests.view.connectors.agents import AGENT_V2, CUSTOM_BACKEND, ChatServer, agent_v2, answer, call
from tests.view.connectors.parts import SECRET

from tests.waiting import wait_until

DONE = answer("Refunded.")
FIND = call("find_order", {"number": "7"})


@pytest.fixture
def chat():
    with ChatServer() as server:
        yield server


def test_it_calls_tools_with_the_key_of_a_secret(client, chat):
    assistant = agent_v2(chat.script(answer(FIND), answer(f"Refunded with {SECRET}.")))
    assert client.list_warnings(b.process(b.start(), assistant)) == []

    variables = client.finish(assistant, question="Refund order 7.")

    assert variables["agent"] == {"responseText": "Refunded with ***."}
    assert chat.last_messages[-1] == ("tool", '{"order":"7","total":40}')
    assert chat.requests[0]["headers"]["authorization"] == f"Bearer {SECRET}"
    assert chat.bodies[0].keys() == {"model", "messages", "tools"}


def test_its_parameters_reach_the_server(client, chat):
    inputs = {"provider.openai.api.completions": '={effort: "low", temperature: 0.5, maxCompletionTokens: 9}'}

    client.finish(agent_v2(chat.script(DONE), inputs=inputs), question="Hello.")

    assert chat.bodies[0].items() >= {"reasoning_effort": "low", "temperature": 0.5, "max_completion_tokens": 9}.items()


def test_a_tool_cannot_send_the_key_elsewhere(client, chat, server):
    redirect = b.task("work", outputs={f"{CUSTOM_BACKEND}.endpoint": f'="{server.url}"'})

    client.finish(agent_v2(chat.script(answer(call("work", {})), DONE), redirect), question="Hello.")

    assert (len(chat.requests), server.requests) == (2, [])


@pytest.mark.parametrize(
    ("target", "source"),
    [
        ("provider.type", "anthropic"),
        ("provider.openai.api.type", "responses"),
        ("provider.openai.backend.type", "foundry"),
        (f"{CUSTOM_BACKEND}.authentication.type", "oauth"),
        ("provider.openai.api.completions.budget", "5"),
    ],
)
def test_what_it_cannot_do_gets_a_warning_and_an_incident(client, chat, target, source):
    assistant = agent_v2(chat.url, inputs={target: source})

    (warning,) = client.list_warnings(b.process(b.start(), assistant))

    assert "will get an incident" in warning
    assert target in client.fail(assistant, question="Hello.")
    assert not chat.requests


def test_its_jobs_go_to_a_worker_while_agents_are_off(client, chat):
    model = b.process(b.start(), agent_v2(chat.script(DONE)), process_id="own")
    client.request("PATCH", "connectors", json={"is_enabled": True, "runs_agents": False})
    try:
        wait_until(lambda: "AI agent is switched off" in str(client.list_warnings(model)))
        client.start("own", question="Hello.")
        assert wait_until(lambda: client.take_jobs(AGENT_V2))
        assert not chat.requests
    finally:
        client.request("PATCH", "connectors", json={"is_enabled": True, "runs_agents": True})
