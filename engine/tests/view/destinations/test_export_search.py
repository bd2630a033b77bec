"""Exports to a real OpenSearch."""

import shutil
from contextlib import suppress
from datetime import UTC, datetime

import httpx
import pytest
from flowplane_engine.protocol.cells import CellMap
from flowplane_engine.view.exports import exporter
from flowplane_engine.view.feeds.rows import records
from flowplane_engine.view.history import retention
from flowplane_engine.view.outbound.errors import RemoteFailed
from tests.node.process import ONE_TASK, NodeProcess
from tests.node.rest.client import result_of
from tests.view.client import ViewClient, measure_view
from tests.view.destinations.opensearch.exported import ExportScenario, Indices
from tests.view.destinations.opensearch.proxy import API_KEY, AWS_KEY, Proxy
from tests.view.destinations.opensearch.server import running_opensearch
from tests.view.receiver import NETWORK, Receiver

from tests.waiting import wait_until

# The first run downloads the server.
pytestmark = [pytest.mark.servers, pytest.mark.timeout(700)]

DAY_SECONDS = 86_400


@pytest.fixture(scope="module")
def opensearch(tmp_path_factory):
    with running_opensearch(tmp_path_factory.mktemp("opensearch")) as client:
        yield client


@pytest.fixture
def proxy(tmp_path, opensearch):
    with Proxy(tmp_path, opensearch) as proxy:
        yield proxy


@pytest.fixture
def indices(tmp_path, opensearch):
    return Indices(opensearch, tmp_path.name.lower())


@pytest.fixture
def scenario(tmp_path, proxy, indices):
    scenario = ExportScenario(tmp_path)
    assert scenario.create_export(proxy.destination(indices.prefix)).status == 200
    return scenario


def day_of(scenario):
    return f"{datetime.fromtimestamp(scenario.now / 1000, UTC):%Y-%m-%d}"


def test_people_find_words_in_values_names_and_messages(scenario, indices):
    days = [day_of(scenario)]
    order = scenario.start_with_json(r'{"customer": {"note": "ring\ntwice", "city": "K\u00f6ln"}, "total": 99.5}')
    scenario.do(scenario.engine.fail_job, scenario.take("pay")[0].key, 0, message="The card was declined")
    scenario.export()
    scenario.wait(DAY_SECONDS)
    days.append(day_of(scenario))
    scenario.finish(total="unknown", large="x" * 100_000, huge=10**400, **{f"name {it}": it for it in range(1100)})
    for text in ("köln", "twice", "name:customer", "message:declined", "name.keyword:total AND number:>99"):
        assert {it["instance_key"] for it in indices.find(text)} == {str(order)}, text

    scenario.resolve()
    scenario.complete("pay", {"total": 5})
    export = scenario.export()
    assert (export["state"], export["lag_ms"], export["error"]) == ("current", 0, None)
    assert indices.names() == [f"{indices.prefix}.{day}" for day in days]
    assert (indices.count()["instance"], indices.count()["variable"]) == (2, 1105)
    (instance,) = indices.find(f"record:instance AND key:{order}")
    assert (instance["state"], instance["is_troubled"], instance["duration_ms"]) == ("completed", True, 86_401_000)
    assert [it["state"] for it in indices.find("record:incident")] == ["resolved"]
    assert [it["value"] for it in indices.find(f"name:total AND instance_key:{order}")] == ["5"]
    for index in indices.request("GET", f"/{indices.prefix}.*/_mapping").values():
        assert {name for it in indices.find() for name in it} <= index["mappings"]["properties"].keys()
        assert len(index["mappings"]["properties"]) < 40


def test_a_new_export_copies_the_history_and_can_leave_variables_out(tmp_path, proxy, indices, monkeypatch):
    monkeypatch.setattr(records, "PAGE_ROWS", 2)
    scenario = ExportScenario(tmp_path)
    keys = [scenario.finish(secret=1) for _ in range(3)]
    destination = proxy.destination(f" {indices.prefix.upper()} ", {"api_key": f"ApiKey {API_KEY}\n"})
    scenario.create_export(destination, includes_variables=False)
    keys.append(scenario.finish(secret=2))
    assert scenario.describe()["state"] == "copying"
    scenario.export()
    assert indices.states() == dict.fromkeys(keys, "completed")
    elements = sum(scenario.ask(f"instances/{key}/timeline")["total"] for key in keys)
    assert indices.count() == {"instance": 4, "element": elements}

    # A server that has lost everything gets it again.
    indices.request("DELETE", f"/{indices.prefix}.*")
    indices.request("DELETE", f"/_index_template/{indices.prefix}")
    monkeypatch.setattr(exporter, "_UNWATCHED_SECONDS", 0)
    keys.append(scenario.finish())
    scenario.export()
    assert indices.states() == dict.fromkeys(keys, "completed")


def test_a_page_is_repeated_until_all_of_it_is_stored(scenario, proxy, indices):
    early = scenario.start()
    scenario.export()
    (first,) = indices.names()
    scenario.wait(DAY_SECONDS)
    scenario.complete("pay")
    late = scenario.finish()

    proxy.loses_bulk_responses = True
    indices.request("PUT", f"/{first}/_settings", {"index.blocks.write": True})
    with pytest.raises(RemoteFailed, match="closed the connection"):
        scenario.export()
    proxy.loses_bulk_responses = False
    with pytest.raises(RemoteFailed, match=r"403 \(cluster_block_exception\)"):
        scenario.export()
    assert (scenario.describe()["state"], indices.states()) == ("failing", {early: "active", late: "completed"})

    indices.request("PUT", f"/{first}/_settings", {"index.blocks.write": False})
    scenario.restart()
    assert scenario.export()["state"] == "current"
    assert (indices.states(), indices.count()["instance"]) == ({early: "completed", late: "completed"}, 2)


def test_a_record_that_does_not_fit_holds_up_no_other(scenario, indices):
    scenario.export()
    mappings = {"properties": {"value": {"type": "long"}}}
    indices.request("PUT", f"/{indices.prefix}.{day_of(scenario)}", {"mappings": mappings})
    scenario.finish(fits=1, other="private")
    export = scenario.export()
    assert (export["state"], export["rejected_count"], indices.count()["variable"]) == ("current", 1, 1)
    assert "private" not in export["error"]


def test_an_outage_loses_only_what_the_view_has_deleted(scenario, indices):
    forgotten = scenario.start()
    scenario.export()
    scenario.complete("pay")
    scenario.finish()
    scenario.wait(8 * DAY_SECONDS)
    kept = scenario.finish()
    list(retention.delete_old(scenario.database, scenario.now))
    scenario.restart()
    assert scenario.export()["lost_count"] == 2
    assert indices.states() == {forgotten: "unknown", kept: "completed"}
    assert indices.find("state:active") == []


def test_a_rebuild_doubles_nothing_and_a_restore_overwrites_nothing(scenario, indices):
    ended, running = scenario.finish(), scenario.start({"n": 1})
    scenario.export()
    before = indices.names(), indices.count(), [it.get("started_at") for it in indices.find()]
    scenario.wait(DAY_SECONDS)
    scenario.rebuild_from_snapshot()
    scenario.export()
    assert indices.find(f"record:instance AND key:{running}")[0]["is_partial"]
    assert (indices.names(), indices.count(), [it.get("started_at") for it in indices.find()]) == before

    scenario.rebuild_from_snapshot(timeline=1)
    scenario.export()
    found = {(it["timeline"], int(it["key"]), it["state"]) for it in indices.find("record:instance")}
    assert found == {(0, ended, "completed"), (0, running, "unknown"), (1, running, "active")}


def test_instances_are_deleted_by_size_age_and_outcome(tmp_path, proxy, indices):
    # This makes the most kinds of requests, so it also has the rules of both Amazon and Elastic Serverless.
    scenario, proxy.is_serverless = ExportScenario(tmp_path), True
    assert scenario.create_export(proxy.destination(indices.prefix, AWS_KEY)).status == 200
    canceled = scenario.start()
    scenario.do(scenario.engine.cancel_instance, canceled)
    scenario.wait(DAY_SECONDS)
    completed = [scenario.finish(text="x" * 10_000) for _ in range(4)]
    scenario.wait(DAY_SECONDS)
    running = scenario.start()
    scenario.export()

    def clean_up(days=0, **settings):
        scenario.wait(days * DAY_SECONDS)
        scenario.restart(**settings)
        scenario.export()
        return {int(it["instance_key"]) for it in indices.find()}

    size = sum(it["bytes"] for it in indices.find())
    assert clean_up(28, max_bytes=(size - 15_000) // 16) == {canceled, *completed[2:], running}
    proxy.responses["_delete_by_query"] = 403, b"{}"
    assert clean_up(2) == {canceled, *completed[2:], running}
    assert (scenario.describe()["state"], "not deleted" in scenario.describe()["error"]) == ("current", True)
    proxy.responses.clear()
    assert (clean_up(), len(indices.names())) == ({canceled, running}, 2)
    assert (clean_up(60, max_bytes=0), len(indices.names())) == ({running}, 1)


def test_each_cell_cleans_up_only_its_own_records_and_indices(tmp_path, proxy, indices):
    # As texts, the keys of partition 10 lie among those of partition 1.
    cells = [ExportScenario(tmp_path / str(cell), partition) for cell, partition in ((1, 1), (2, 10))]
    for number, cell in enumerate(cells, 1):
        (tmp_path / str(number)).mkdir()
        cell.view.follower.progress.cells = CellMap(number, (1, 2), size=9)
        cell.restart(cells=2, cluster="both")
        assert cell.create_export(proxy.destination(indices.prefix)).status == 200
    completed = [cell.finish() for cell in cells]
    running = [cell.start() for cell in cells]
    expected = dict.fromkeys(completed, "completed") | dict.fromkeys(running, "active")

    def clean_up(*chosen):
        for cell in chosen:
            cell.restart()
            assert cell.export()["error"] is None
        return indices.states()

    assert clean_up(*cells, *cells) == expected
    indices.request("DELETE", f"/{indices.prefix}.*")
    indices.request("DELETE", f"/_index_template/{indices.prefix}")
    assert clean_up(*cells) == expected
    for cell, key in zip(cells, completed, strict=True):
        cell.wait(31 * DAY_SECONDS)
        del expected[key]
        assert clean_up(cell) == expected

    used = set(indices.names())
    assert sorted(name.endswith(".cell-2") for name in used) == [False, True]
    first, second, removed = (f"{indices.prefix}.2020-01-06{suffix}" for suffix in ("", ".cell-2", ".cell-3"))
    for cell, kept in zip(cells, ({second, removed}, {first}), strict=True):
        for name in {first, second, removed}.difference(indices.names()):
            indices.request("PUT", f"/{name}")
        clean_up(cell)
        assert set(indices.names()) == used | kept


def test_a_probe_checks_credentials_and_prefix(scenario):
    def probe(**destination):
        return scenario.save(f"exports/{scenario.describe()['id']}", "PATCH", destination=destination)["probe"]

    assert probe(index_prefix="probed")["outcome"] == "passed"
    scenario.export()
    assert probe()["outcome"] == "passed"
    scenario.restart(cluster="other")
    assert "another prefix" in probe()["detail"]
    assert "401" in probe(api_key="wrong")["detail"]


def test_another_cluster_cannot_use_the_same_prefix(scenario):
    scenario.export()
    scenario.restart(cluster="another")
    with pytest.raises(RemoteFailed, match="another prefix"):
        scenario.export()


@pytest.mark.parametrize(
    ("change", "response", "sentence"),
    [
        ({"password": "wrong"}, None, "does not accept the credentials"),
        ({"username": "", "password": "", **AWS_KEY, "aws_region": "us-east-1"}, None, "region is wrong"),
        ({"ca_certificate": ""}, None, "certificate is not trusted"),
        ({}, (200, b"<html>"), "not that of OpenSearch"),
        ({}, (200, b'{"items": []}'), "not that of OpenSearch"),
        ({}, (429, b'{"type": "circuit_breaking_exception", "reason": "private"}'), r"_exception\). It is overloaded"),
    ],
)
def test_a_failure_has_a_sentence_and_loses_nothing(tmp_path, proxy, indices, change, response, sentence):
    scenario = ExportScenario(tmp_path)
    scenario.create_export(proxy.destination(indices.prefix) | change)
    proxy.responses["_bulk"] = response
    scenario.finish()
    pending = scenario.describe()["pending_count"]
    with pytest.raises(RemoteFailed, match=sentence):
        scenario.export()
    assert (scenario.describe()["pending_count"], scenario.describe()["sent_count"]) == (pending, 0)


def test_a_node_exports_through_an_outage_a_crash_and_rebuilds(tmp_path, proxy, indices):
    options = "--view", "yes", "--alert-delay", "1", "--webhook-networks", NETWORK
    (tmp_path / "hook").mkdir()
    with (
        Receiver(tmp_path / "hook") as receiver,
        NodeProcess(tmp_path / "data", *options, environment={"SSL_CERT_FILE": str(receiver.certificate)}) as node,
        ViewClient(node.port, retries=True) as client,
    ):

        def has(key):
            # An index cannot be searched while it is being created.
            with suppress(httpx.HTTPStatusError):
                return key in indices.states()

        def start_and_find():
            key = int(client.start())
            wait_until(lambda: has(key), lambda: (client.ask("exports"), node.errors))

        client.deploy(ONE_TASK)
        client.ask("exports")
        body = {"kind": "search", "destination": proxy.destination(indices.prefix)}
        export = result_of(client.request("POST", "exports", json=body))
        start_and_find()
        assert measure_view(node) < 75_000_000

        proxy.responses["/"] = 503, b""
        client.start()
        wait_until(lambda: "responded with 503" in str(client.ask("stalls")["items"]))
        body = {"url": receiver.url("/hook"), "reasons": ["lagging_export"]}
        secret = result_of(client.request("POST", "webhooks", json=body))["secret"]
        (opened,) = wait_until(lambda: receiver.verify("/hook", secret))
        assert opened["data"]["alert"]["stall"]["subject"] == export["id"]
        wait_until(lambda: node.status()["unviewed_records"] == 0)
        node.kill()
        proxy.responses.clear()
        node.start()
        wait_until(lambda: [it for it in receiver.verify("/hook", secret) if it["type"] == "alert.closed"])
        wait_until(lambda: len(indices.states()) == 2)

        result_of(client.request("POST", "rebuild"))
        start_and_find()
        node.kill()
        shutil.rmtree(node.folder / "view")
        node.start()
        client.ask("exports")
        start_and_find()
        assert indices.count()["instance"] == 4

        assert (node.folder / "exports.json").stat().st_mode & 0o777 == 0o600
        assert not [word for word in ("päss", "exporter", "/search") if word in client.request("GET", "exports").text]
        assert not [word for word in ("päss", indices.prefix + ".", "/search") if word in node.errors]
        result_of(client.request("DELETE", f"exports/{export['id']}"))
        assert not (node.folder / "exports.json").exists()
