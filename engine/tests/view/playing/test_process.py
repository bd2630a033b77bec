"""A real node plays in a process of its own, which no model can make the view wait for."""

from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor

import psutil
import pytest
from tests.languages.bpmn.build import call, end, exclusive, process, script_task, service_task, start, task
from tests.node.process import NodeProcess
from tests.node.rest.client import result_of
from tests.view.client import ViewClient, find_view
from tests.view.playing.claims import claim, play, work
from tests.view.playing.scenario import describe_files

from tests.waiting import wait_until

pytestmark = pytest.mark.product


def test_a_run_takes_called_models_from_drafts_or_the_cluster_and_a_replay_reads_the_history(client):
    caller = process(start(), call("claim", "process"), end(), process_id="caller")
    draft = process(start(), service_task("drafted"), end())
    client.deploy(claim())
    for score in (10, 80, 99):
        client.start()
        work(client, "score", "review", "pay", score=score)
    body = {"name": "Claim", "file_type": "bpmn", "content_base64": b64encode(draft).decode()}
    result_of(client.request("PUT", "drafts/claim", json=body))
    client.ask("instances")

    deployed, drafted = (play(client, "test-runs", caller, uses_drafts=it) for it in (False, True))
    replay = wait_until(lambda: (it := play(client, "replays", claim("=risk > 85"))) and not it["is_cut_short"] and it)

    assert [deployed["waits"][0]["element_id"], deployed["models"][0]["version"]] == ["score", 1]
    assert [drafted["waits"][0]["element_id"], drafted["models"][0]["draft_id"]] == ["drafted", "claim"]
    assert replay["summary"] == '1 of 3 would take another path at "Check risk".'
    assert len(client.keys()) == 3


def test_the_view_answers_while_the_player_hangs_and_the_next_run_gets_a_new_one(node, client):
    endless = process(start(), exclusive("again"), task("spin"), "again")
    assert play(client, "test-runs", endless)["state"] == "stopped"
    (player,) = find_view(node).children()

    player.suspend()
    with ThreadPoolExecutor() as threads:
        hanging = threads.submit(client.request, "POST", "test-runs", json={"files": describe_files(claim())})
        assert client.keys() == []
        refusal = hanging.result()

    assert (refusal.status_code, refusal.json()["title"]) == (422, "TOO_LARGE")
    wait_until(lambda: not psutil.pid_exists(player.pid))
    assert play(client, "test-runs", claim())["state"] == "waiting"


def test_a_model_that_takes_too_much_memory_ends_only_the_player(node, client):
    greedy = process(start(), script_task("count", "=count(lists)", "count"))
    lists = ",".join(["[" * 50 + "]" * 50] * 35_000)
    variables = f'{{"lists": [{lists}]}}'
    play(client, "test-runs", claim())
    (player,) = find_view(node).children()

    refusal = client.request("POST", "test-runs", json={"files": describe_files(greedy), "variables": variables})

    assert refusal.status_code == 422, refusal.text[:500]
    wait_until(lambda: not psutil.pid_exists(player.pid))
    assert play(client, "test-runs", claim())["state"] == "waiting"


def test_a_node_without_spare_memory_plays_nothing(tmp_path):
    options = "--view", "yes", "--memory-limit", "200", "--memory-size", "220"
    with NodeProcess(tmp_path, *options) as node, ViewClient(node.port) as client:
        client.ask("instances")
        refusal = client.request("POST", "test-runs", json={"files": describe_files(claim())})

        assert (refusal.status_code, find_view(node).children()) == (409, [])
