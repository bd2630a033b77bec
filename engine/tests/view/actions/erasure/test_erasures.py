"""What an erasure and the retention delete from the view, and what they leave."""

import asyncio
import json

import pytest
from flowplane_engine.storage.records import StoredBatch
from flowplane_engine.view.actions.erasure import deletions, removal, routes
from flowplane_engine.view.actions.erasure.cleanings import Cleaning
from flowplane_engine.view.actions.erasure.search import list_quoted_places
from flowplane_engine.view.destinations.webhook.channel import Webhook
from flowplane_engine.view.disk_use import delete_expired, keep_within_limit
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.history.retention import delete_instances
from flowplane_engine.view.history.tables.database import clear_tables
from msgspec.structs import replace
from tests.languages.bpmn.build import call, catch, end, message, process, service_task, start
from tests.languages.dmn.build import DISCOUNT
from tests.view.actions.erasure.applying import apply, dump
from tests.view.monitors.scenario import MonitorScenario

ANN = "änn.o'neil@example.org"
DAY = 86_400


@pytest.fixture
def scenario(tmp_path):
    child = process(start(), service_task("pay"), end(), process_id="child")
    scenario = MonitorScenario(tmp_path, child, process(start(), call("call", "child"), end()))
    scenario.define(processes=["process"], variable_key="customer.mail", event_key="data.mail")
    return scenario


def run(scenario, variables=None, **options):
    key = scenario.start(variables, **options)
    scenario.complete("pay")
    return key


def erase(scenario, **body):
    scenario.catch_up()
    report = scenario.change(path="erasures", **body)
    apply(scenario)
    return report


def test_a_business_id_outlives_a_snapshot_and_needs_the_right_to_read_variables(scenario):
    key = scenario.start(business_id=ANN)
    scenario.start()
    scenario.restore_from_snapshot()
    scenario.rebuild_from_snapshot()
    assert scenario.keys(business_id=ANN) == scenario.keys(root=key)
    assert scenario.ask(f"instances/{key}")["business_id"] == ANN
    viewer = frozenset({"workflows:read"})
    assert b"neil" not in scenario.request("instances", viewer).body
    assert scenario.request("instances", viewer, business_id=ANN).status == 403


def test_a_business_key_erases_its_instances_events_and_cases_and_nothing_else(scenario, tmp_path):
    run(scenario, {"note": "neil"}, business_id=ANN)
    run(scenario, {"customer": {"mail": ANN}})
    other = run(scenario, {"customer": {"mail": "bob"}}, business_id="bob")
    pairs = (ANN, "order-1"), (None, ANN), ("bob", "bob")
    scenario.send(*(scenario.event(subject, "placed", data={"mail": mail}) for subject, mail in pairs))
    preview = erase(scenario, business_key=f" {ANN}\n", dry_run=True)
    assert [preview[f"{it}_count"] for it in ("instance", "event", "case")] == [4, 2, 1]
    assert len(scenario.keys()) == 6

    report = erase(scenario, business_key=ANN)
    assert scenario.ask(f"erasures/{report['id']}")["state"] == "erased"
    assert (scenario.keys(), scenario.case_keys()) == (scenario.keys(root=other), ["bob"])
    assert "neil" not in dump(scenario) + (tmp_path / "erasures.json").read_text()
    assert scenario.view.events.database.execute("SELECT count FROM event_types").fetchall() == [(1,)]


def test_records_that_are_read_again_are_erased_again_and_later_ones_stay(scenario):
    run(scenario, business_id=ANN)
    earlier = StoredBatch(scenario.now, list(scenario.log))
    erase(scenario, business_key=ANN)
    scenario.send(scenario.event(ANN, "old", data={"mail": ANN}))
    apply(scenario)
    assert "neil" not in dump(scenario)

    clear_tables(scenario.database)
    scenario.projection = Projection(scenario.database)
    scenario.projection.store_batches([earlier], scenario.position)
    scenario.wait(1)
    later = run(scenario, business_id=ANN)
    scenario.send(scenario.event(ANN, "new", ago=DAY, data={"mail": ANN}))
    scenario.restart()
    apply(scenario)
    assert (len(scenario.keys()), scenario.keys(order="asc")[0], scenario.path(ANN)) == (2, later, ["new"])


def test_another_clusters_instance_with_the_same_key_stays(scenario):
    erase(scenario, instances=[run(scenario)])
    clear_tables(scenario.database)
    Projection(scenario.database).store_batches([StoredBatch(scenario.now - 5, scenario.log)], scenario.position)
    apply(scenario)
    assert len(scenario.keys()) == 2


@pytest.mark.parametrize(("key_source", "kept_count"), [("copy/1", 0), ("original/1", 0), ("original/2", 2)])
@pytest.mark.parametrize("unknown", ["erased", "restored"])
def test_a_key_without_a_known_start_erases_only_in_its_own_clusters_data(scenario, key_source, kept_count, unknown):
    def restore(source):
        clear_tables(scenario.database)
        Projection(scenario.database).store_batches([StoredBatch(scenario.now, scenario.log)], scenario.position)
        if unknown == "restored":
            scenario.database.execute("UPDATE instances SET is_partial = 1, started_at = started_at + 1")
        scenario.view.settings = replace(
            scenario.view.settings, key_sources=frozenset({source, source.partition("/")[0]})
        )
        scenario.restart()
        asyncio.run(scenario.view.erasures.prepare())
        apply(scenario)
        return len(scenario.keys())

    key = run(scenario)
    scenario.catch_up()
    sources = {"key_sources": frozenset({"original/1", "original"}), "own_sources": ("original/1", "copy")}
    scenario.view.settings = replace(scenario.view.settings, **sources)
    scenario.restart()
    scenario.database.execute("UPDATE instances SET is_partial = ?", (unknown == "erased",))
    name = erase(scenario, instances=[key])["id"]

    # The second is this cluster's own backup of the restored data.
    assert restore(key_source) == restore("copy/2") == kept_count
    assert ("another cluster" in str(scenario.ask(f"erasures/{name}")["notes"])) == bool(kept_count)


def test_alerts_and_deliveries_lose_the_error_of_an_erased_instance(scenario):
    key, alerts = scenario.start(), scenario.view.alerts
    (job,) = scenario.take("pay")
    scenario.do(scenario.engine.fail_job, job.key, 0, message=f"No card of {ANN}")
    for seconds in (0, 200, 400):
        alerts.evaluator.evaluate(scenario.view.find_stalls(scenario.now), scenario.now, seconds, is_complete=True)
    alerts.add_webhook(Webhook(url="https://example.org", name="Hook", created_at=0))
    assert b"neil" in scenario.database.execute("SELECT body FROM deliveries").fetchone()[0]
    scenario.do(scenario.engine.cancel_instance, key)
    erase(scenario, instances=[str(key)])
    assert "neil" not in dump(scenario)
    assert scenario.ask("alerts")["items"][0]["stall"]["summary"] == "Erased"


def test_a_correlation_key_erases_the_instances_that_it_started_or_that_waited_with_it(tmp_path):
    started = process(start(event=message("placed")), end(), process_id="started")
    scenario = MonitorScenario(tmp_path, started, process(start(), catch("wait", message("paid", "=id")), end()))
    scenario.start({"id": ANN})
    scenario.publish("paid", ANN)
    scenario.publish("placed", ANN)
    waiting, other = scenario.start({"id": ANN}), scenario.start({"id": "bob"})
    preview = erase(scenario, business_key=ANN, dry_run=True)
    assert (preview["instance_count"], preview["running_count"]) == (3, 1)
    assert scenario.request("erasures", method="POST", body={"business_key": ANN}).status == 409
    scenario.do(scenario.engine.cancel_instance, waiting)
    scenario.catch_up()
    scenario.change(path="erasures", business_key=ANN)
    asyncio.run(scenario.view.erasures.prepare())
    assert scenario.keys() == [other]
    assert scenario.database.execute("SELECT id FROM correlation_keys").fetchall() == [("bob",)]


@pytest.fixture
def waiting(tmp_path):
    return MonitorScenario(tmp_path, process(start(), catch("wait", message("paid", "=id")), end()))


def wait_and_cancel(scenario, correlation_key):
    key = scenario.start({"id": correlation_key})
    scenario.do(scenario.engine.cancel_instance, key)
    scenario.catch_up()
    return key


def is_duplicate(scenario, correlation_key):
    scenario.publish("paid", correlation_key)
    scenario.catch_up()
    return scenario.database.execute("SELECT state FROM messages ORDER BY key DESC").fetchone() == ("late",)


def test_a_correlation_key_goes_with_the_last_instance_that_waited_with_it(waiting):
    own, shared, _ = (wait_and_cancel(waiting, it) for it in (ANN, "bob", "bob"))
    erase(waiting, instances=[own, shared])
    assert "neil" not in dump(waiting)
    assert (is_duplicate(waiting, ANN), is_duplicate(waiting, "bob")) == (False, True)


@pytest.mark.parametrize("is_from_earlier_release", [False, True])
@pytest.mark.parametrize("is_by_business_key", [False, True])
def test_an_expired_instance_leaves_no_hash_of_its_correlation_key(
    waiting, is_from_earlier_release, is_by_business_key
):
    key = wait_and_cancel(waiting, ANN)
    if is_from_earlier_release:
        waiting.database.execute("UPDATE topics SET correlation_key = ?", (ANN,))
    waiting.database.execute("INSERT INTO topics VALUES ('paid', 'carl', ?)", (waiting.now,))
    wait_and_cancel(waiting, "bob")
    delete_instances(waiting.database, [(key,)])
    assert is_duplicate(waiting, "carl")
    erase(waiting, **{"business_key": ANN} if is_by_business_key else {"instances": [key]})
    assert "neil" not in dump(waiting)
    # An earlier release has not noted whose key "carl" is, so it may be that of the erased instance.
    assert [is_duplicate(waiting, it) for it in (ANN, "bob", "carl")] == [False, True, is_by_business_key]


@pytest.mark.parametrize("is_in_other_cell", [False, True])
def test_an_alert_loses_the_correlation_key_of_an_erased_instance(waiting, is_in_other_cell):
    key = waiting.start({"id": ANN})
    for number in range(3):
        waiting.publish("paid", str(number))
    waiting.catch_up()
    for seconds in (0, 200, 400):
        stalls = waiting.view.find_stalls(waiting.now)
        waiting.view.alerts.evaluator.evaluate(stalls, waiting.now, seconds, is_complete=True)
    assert "neil" in str(waiting.ask("alerts"))
    waiting.do(waiting.engine.cancel_instance, key)
    if is_in_other_cell:
        places = list_quoted_places(waiting.database, [key])
        delete_instances(waiting.database, [(key,)])
        waiting.view.erasures.clean_for_cell(Cleaning("er_1", 2, is_logs_only=False, quoted_places=places))
        apply(waiting)
    else:
        erase(waiting, instances=[key])
    assert "neil" not in dump(waiting)


def test_the_same_error_in_another_process_keeps_its_alert(tmp_path):
    models = (process(start(), service_task("pay"), end(), process_id=it) for it in ("other", "process"))
    scenario = MonitorScenario(tmp_path, *models)
    key, _ = scenario.start(), scenario.start(process_id="other")
    for job in [*scenario.take("pay"), *scenario.take("pay")]:
        scenario.do(scenario.engine.fail_job, job.key, 0, message="timeout")
    for seconds in (0, 200, 400):
        stalls = scenario.view.find_stalls(scenario.now)
        scenario.view.alerts.evaluator.evaluate(stalls, scenario.now, seconds, is_complete=True)
    scenario.do(scenario.engine.cancel_instance, key)
    erase(scenario, instances=[key])
    summaries = {it["stall"]["process_id"]: it["stall"]["summary"] for it in scenario.ask("alerts")["items"]}
    assert summaries == {"process": "Erased", "other": "timeout"}


def test_a_restore_of_an_expired_called_instance_erases_it_and_reopens_the_report(scenario):
    run(scenario)
    (called,), other = scenario.keys(process="child"), scenario.start()
    delete_instances(scenario.database, [(called,)])
    report, erasures = erase(scenario, instances=[called]), scenario.view.erasures
    erasures.add(replace(erasures.entries[report["id"]], clean_at=1))
    clear_tables(scenario.database)
    Projection(scenario.database).store_batches([StoredBatch(scenario.now, scenario.log)], scenario.position)
    asyncio.run(erasures.prepare())
    assert scenario.keys() == scenario.keys(root=other)
    scenario.restart()
    apply(scenario)
    assert scenario.ask(f"erasures/{report['id']}")["state"] == "erased"


def test_an_erasure_waits_for_the_store_and_each_node(scenario):
    name, erasures = erase(scenario, business_key=ANN)["id"], scenario.view.erasures
    progress = scenario.view.follower.progress
    progress.uploaded_erasures, progress.rewritten_erasures = (), {1: (name,), 2: ()}
    store, standby = erasures.list_obstacles(erasures.entries[name])
    assert "backup store" in store
    assert "node 2" in standby
    progress.uploaded_erasures = progress.rewritten_erasures[2] = (name,)
    assert erasures.list_obstacles(erasures.entries[name]) == []
    progress.missing_nodes, progress.nodes_with_old_data = {1: 0}, [2]
    down, old = erasures.list_obstacles(erasures.entries[name])
    assert "Node 1 is down" in down
    assert "Node 2 keeps data for a rollback" in old


def test_the_key_of_a_job_or_an_incident_is_refused(scenario):
    scenario.start()
    (job,) = scenario.take("pay")
    scenario.do(scenario.engine.fail_job, job.key, 0)
    scenario.start()
    scenario.catch_up()
    for key in (job.key, *scenario.keys("incidents")):
        assert "not of an instance" in scenario.request("erasures", method="POST", body={"instances": [key]}).detail


def test_a_mistake_erases_nothing(scenario, monkeypatch):
    ended, running = run(scenario), scenario.start()
    for body, status in (
        ({"business_key": " "}, 400),
        ({"business_key": "a", "instances": [ended]}, 400),
        ({"instances": [ended, running + 1000]}, 404),
        ({"instances": [ended, running]}, 409),
        ({"instances": [ended], "max_instances": 1}, 409),
    ):
        assert scenario.request("erasures", method="POST", body=body).status == status
    assert scenario.ask("erasures")["total"] == 0
    report = erase(scenario, business_key=str(ended))
    assert len(scenario.keys()) == 4
    assert scenario.request(f"erasures/{report['id']}", method="DELETE").status == 409
    monkeypatch.setattr(routes, "MAX_ERASURES", 1)
    assert "at most" in scenario.request("erasures", method="POST", body={"business_key": "a"}).detail


@pytest.mark.parametrize("days", [1, 200])
def test_the_retention_decides_when_history_and_events_go(scenario, days):
    run(scenario, {"customer": {"mail": ANN}}, business_id=ANN)
    scenario.send(scenario.event(ANN, "placed"))
    scenario.change("PATCH", "retention", completed_days=days, event_days=days)
    scenario.restart()
    for seconds, count in ((days * DAY - 1000, 1), (2000, 0)):
        scenario.wait(seconds)
        scenario.catch_up()
        list(delete_expired(scenario.view)), list(keep_within_limit(scenario.view))
        assert len(scenario.keys(process="process")) == len(scenario.case_keys()) == count
        assert len(scenario.ask("events")["items"]) == count
    assert "neil" not in dump(scenario)


def test_the_retention_refuses_bad_changes_and_keeps_everything_while_it_is_damaged(scenario, tmp_path):
    etag = scenario.ask("retention")["etag"]
    for days, status in ((0, 400), (3651, 400), (1.5, 400), (None, 400), (400, 200), (5, 412)):
        assert scenario.request("retention", method="PATCH", body={"event_days": days}, if_match=etag).status == status
    (tmp_path / "retention.json").write_text(json.dumps([{"event_days": "?"}]))
    scenario.view.retention.reload()
    assert scenario.ask("retention")["event_days"] == 3650


def delete(scenario, key, kind="process"):
    scenario.catch_up()
    return scenario.call(f"POST /{kind}-instances/{{key}}/deletion", key).status


def test_a_deletion_spares_the_rest_of_the_tree_and_outlasts_a_rebuild(scenario):
    scenario.do(scenario.engine.deploy, [("discount.dmn", DISCOUNT)])
    *_, evaluation = scenario.do(scenario.engine.evaluate_decision, "discount", 0, b'{"total": 1}')
    first, second, running = run(scenario), run(scenario), scenario.start()
    called = max(scenario.keys(root=second))
    kept = set(scenario.keys()) - {first, called}
    assert [delete(scenario, it) for it in (first, called, first, running, evaluation)] == [204, 204, 404, 409, 404]
    assert [delete(scenario, it, "decision") for it in (evaluation, second)] == [204, 404]
    assert (set(scenario.keys()), scenario.ask("erasures")["total"]) == (kept, 1)

    clear_tables(scenario.database)
    Projection(scenario.database).store_batches([StoredBatch(scenario.now, scenario.log)], scenario.position)
    apply(scenario)
    assert (set(scenario.keys()), scenario.find("decision-instances")) == (kept, [])


def test_deletions_wait_only_for_the_cleaning_and_leave_the_room_for_erasures(scenario, monkeypatch):
    for name, value in {"COLLECTING_SECONDS": 0, "MAX_UNFINISHED": 1, "MAX_REMEMBERED": 2}.items():
        monkeypatch.setattr(deletions, name, value)
    monkeypatch.setattr(routes, "MAX_ERASURES", 1)
    entries, waiting = scenario.view.erasures.entries, run(scenario)
    for number in range(1, 6):
        assert (delete(scenario, run(scenario)), delete(scenario, waiting)) == (204, 503)
        apply(scenario)
        entries.put_all([replace(it, clean_at=number) for it in entries.values() if it.erased_at and not it.clean_at])
    assert sorted((it.counts["instance_count"], len(it.roots)) for it in entries.values()) == [(1, 1), (4, 2)]
    erase(scenario, instances=[waiting])


def test_the_latest_deletions_are_remembered_although_earlier_ones_were_cleaned_again(scenario, monkeypatch):
    monkeypatch.setattr(deletions, "COLLECTING_SECONDS", 0)
    monkeypatch.setattr(deletions, "MAX_REMEMBERED", 1)
    erasures = scenario.view.erasures
    for name, created_at, clean_at in ("earlier", 1, 9), ("latest", 2, 3):
        draft = erasures.draft(created_at, ("",))
        erasures.add(replace(draft, roots={name: 1}, is_deletion=True, erased_at=clean_at, clean_at=clean_at))
    delete(scenario, run(scenario))
    apply(scenario)
    assert [(it.roots, it.clean_at) for it in erasures.entries.values() if it.clean_at] == [({"latest": 1}, 9)]


def test_a_deletion_does_not_make_a_cancelled_batch_look_done(scenario):
    key = run(scenario)
    batch = scenario.read("POST /process-instances/deletion", filter={"processInstanceKey": key})
    scenario.call("POST /batch-operations/{name}/cancellation", batch["batchOperationKey"])
    assert delete(scenario, key) == 204
    assert [it["state"] for it in scenario.find("batch-operation-items")] == ["CANCELED"]


def test_an_erasure_deletes_the_saved_views_that_quote_its_key(scenario):
    for name, value in {"List": f"bo, {ANN}", "Condition": f'mail = "{ANN}"', "Other": "bo"}.items():
        scenario.ask("saved-views", method="POST", body={"page": "jobs", "name": name, "query": f"filter={value}"})
    erase(scenario, business_key=ANN)
    assert [it["name"] for it in scenario.ask("saved-views")["items"]] == ["Other"]


def test_a_gap_after_its_start_does_not_hide_an_erased_instance_in_another_clusters_data(scenario):
    erase(scenario, instances=[run(scenario)])
    clear_tables(scenario.database)
    Projection(scenario.database).store_batches([StoredBatch(scenario.now, scenario.log)], scenario.position)
    scenario.database.execute("UPDATE instances SET is_partial = 1")
    scenario.view.settings = replace(scenario.view.settings, key_sources=frozenset({"other"}))
    scenario.restart()

    apply(scenario)

    assert scenario.keys() == []


def test_a_view_that_only_has_its_files_to_rewrite_withholds_nothing_after_a_restart(scenario):
    erase(scenario, instances=[run(scenario)])

    scenario.restart()

    asyncio.run(asyncio.wait_for(scenario.view.erasures.wait_until_erased(), 5))


@pytest.mark.parametrize(("restored_to", "is_reported"), [(1000, True), (3000, False)])
def test_a_restore_from_before_a_forgotten_deletion_is_reported(scenario, monkeypatch, restored_to, is_reported):
    monkeypatch.setattr(deletions, "COLLECTING_SECONDS", 0)
    monkeypatch.setattr(deletions, "MAX_REMEMBERED", 2)
    erasures = scenario.view.erasures

    def delete_at(*times):
        for time in times:
            delete(scenario, run(scenario))
            apply(scenario)
            (new,) = (it for it in erasures.entries.values() if not it.clean_at)
            erasures.entries.put(replace(new, clean_at=1, created_at=time))

    delete_at(2000, 4000, 6000, 7000)
    scenario.database.execute("INSERT INTO undone_periods VALUES (?, 8000)", (restored_to,))
    asyncio.run(erasures.prepare())
    delete_at(9000, 9001, 9002, 9003)

    assert ("no longer remembers" in str(scenario.ask("erasures"))) is is_reported


@pytest.mark.parametrize(("spare_gib", "is_rewritten"), [(9, False), (10, True)])
def test_a_file_of_five_gibibytes_is_rewritten_if_there_is_room(scenario, monkeypatch, spare_gib, is_rewritten):
    monkeypatch.setattr(removal, "measure_bytes", lambda _: (5 * 2**30, 0))

    assert removal.rewrite_file(scenario.view.events.database, spare_gib * 2**30) is is_rewritten


@pytest.mark.parametrize("is_rebuilt", [False, True])
def test_only_older_data_makes_an_unfinished_deletion_withhold_the_history(scenario, is_rebuilt):
    delete(scenario, run(scenario))
    if is_rebuilt:
        clear_tables(scenario.database)
    scenario.restart()

    asyncio.run(scenario.view.erasures.prepare())

    assert scenario.view.erasures.may_be_undone is is_rebuilt
