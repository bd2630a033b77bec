"""A cluster of the last release without agents, whose team has its own worker for them, is upgraded."""

import pytest
from flowplane_engine.languages.bpmn.agent_providers import AGENT_TYPES
from tests.formats.recorded import LAST_COMMITS, check_out
from tests.languages.bpmn import build as b
from tests.node.cluster.nodes import Cluster
from tests.node.rest.client import result_of
from tests.view.connectors.agents import ChatServer, agent, agent_v2, answer
from tests.view.connectors.parts import OPTIONS, SECRET, ConnectorClient, rest_task

from tests.waiting import wait_until

pytestmark = pytest.mark.faults

OWN_CONTEXT = {"agentContext": {"state": "the worker's own"}}


def start_both(client):
    return {client.start(it, question="Hello.") for it in ("first", "second")}


def serve(client, keys, variables, **result):
    """Do one job of each instance, as the team's worker."""
    waiting = set(keys)

    def take_all():
        for job in (it for job_type in AGENT_TYPES for it in client.take_jobs(job_type)):
            waiting.remove(job["processInstanceKey"])
            body = {"variables": variables, "result": {"type": "adHocSubProcess", **result}}
            client.post(f"jobs/{job['jobKey']}/completion", **body)
        return not waiting

    wait_until(take_all)


def finish(client, keys):
    serve(client, keys, {"agent": {"responseText": "By the worker."}}, isCompletionConditionFulfilled=True)
    wait_until(lambda: keys <= set(client.keys(state="completed")))


def test_the_worker_keeps_all_jobs_until_a_person_switches_agents_on(tmp_path, server):
    program = check_out(LAST_COMMITS["1.9.0"], tmp_path)
    with (
        ChatServer() as chat,
        Cluster(tmp_path, *OPTIONS, program=program) as cluster,
        ConnectorClient(cluster.nodes[0].port, retries=True) as client,
    ):
        url = chat.script(answer("Built in."), answer("Built in."))
        wait = b.user_task("ask", native=True)
        client.deploy(b.process(b.start(), agent(url, wait), process_id="first"))
        client.deploy(b.process(b.start(), agent_v2(url, wait), process_id="second"))
        assert client.ask("connectors")["is_enabled"]
        client.store_secret("KEY", SECRET)
        begun = start_both(client)
        serve(client, begun, OWN_CONTEXT, activateElements=[{"elementId": "ask"}])

        for node_id, node in cluster.nodes.items():
            earlier = start_both(client)
            assert node.stop() == 0
            cluster.start(node_id)
            cluster.wait_for_views()
            keys = earlier | start_both(client)
            # By the end of this call, a built-in agent would have taken its jobs too.
            client.finish(rest_task(server.url))
            finish(client, keys)
        for task in client.find_tasks(state="CREATED"):
            client.post(f"user-tasks/{task['userTaskKey']}/completion")
        finish(client, begun)
        assert not chat.requests

        waiting = start_both(client)
        result_of(client.request("PATCH", "connectors", json={"is_enabled": True, "runs_agents": True}))

        wait_until(lambda: waiting <= set(client.keys(state="completed")))
        assert len(chat.requests) == 2
