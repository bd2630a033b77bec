"""What an export does without its destination."""

import json
import subprocess
import sys
from types import SimpleNamespace

import pytest
from flowplane_engine.languages.variable_types import attach_types
from flowplane_engine.protocol.messages import LogRange
from flowplane_engine.view.destinations.search.server import SearchServer
from flowplane_engine.view.exports import exporter
from flowplane_engine.view.history import retention
from flowplane_engine.view.outbound.errors import RemoteFailed
from tests.view.destinations.opensearch.exported import ExportScenario
from tests.view.destinations.opensearch.proxy import Proxy

DESTINATION = {"url": "https://search.test", "username": "exporter", "password": "hidden"}

TRIGGERS = "sqlite_temp_master WHERE type = 'trigger'"


@pytest.fixture
def scenario(tmp_path):
    return ExportScenario(tmp_path)


def count(scenario, rows):
    return scenario.database.execute(f"SELECT count(*) FROM {rows}").fetchone()[0]


@pytest.mark.parametrize(
    ("change", "sentence"),
    [
        ({"url": "http://search.test"}, "https://"),
        ({"url": "https://127.0.0.2"}, "not public"),
        ({"url": "https://me:hidden@search.test"}, "either"),
        ({"url": "https://search.test/?hidden"}, "query"),
        ({"index_prefix": "hidden*"}, "index prefix"),
        ({"index_prefix": "hidden.a"}, "index prefix"),
        ({"password": ""}, "either"),
        ({"username": "", "password": ""}, "either"),
        ({"api_key": "hidden"}, "either"),
        ({"username": "hidden:a"}, "colon"),
        ({"username": "", "password": "", "api_key": "hidden\r\nx"}, "ASCII"),
        ({"ca_certificate": "hidden"}, "PEM"),
        ({"ca_certificate": "hidden ä"}, "PEM"),
        ({"port": 1}, "port"),
    ],
)
def test_wrong_settings_are_refused_without_being_repeated(scenario, change, sentence):
    refusal = scenario.create_export(DESTINATION | change)
    assert (refusal.status, sentence in refusal.detail, "hidden" in refusal.detail) == (400, True, False)


def test_an_export_needs_the_right_to_read_what_it_sends(scenario):
    write, read = "workflows:write", "workflows:read"
    assert read in scenario.create_export(DESTINATION, {write}, includes_variables=False).detail
    assert "variables:read" in scenario.create_export(DESTINATION, {write, read}).detail
    assert scenario.create_export(DESTINATION, {write, read}, includes_variables=False).status == 200
    assert scenario.create_export(DESTINATION).status == 409


def test_the_journal_is_bounded_by_the_history_and_ends_with_the_export(scenario):
    export = json.loads(scenario.create_export(DESTINATION).body)
    key = scenario.start({"n": 0})
    scenario.set(key, n=1)
    before = count(scenario, "changes")
    for number in range(50):
        scenario.set(key, n=number)
    assert count(scenario, "changes") == before > 0
    scenario.complete("pay")
    list(retention.free_space(scenario.database, 0, scenario.now, scenario.losses))
    assert (count(scenario, "changes"), scenario.describe()["lost_count"]) == (0, 1)

    scenario.start()
    assert scenario.request(f"exports/{export['id']}", method="DELETE").status == 200
    assert scenario.request(f"exports/{export['id']}", method="DELETE").status == 404
    assert (count(scenario, "changes"), count(scenario, TRIGGERS)) == (0, 0)


@pytest.mark.parametrize("has_missed_changes", [False, True])
def test_an_export_copies_again_only_after_a_release_without_exports_has_run(scenario, has_missed_changes):
    scenario.create_export(DESTINATION)
    scenario.database.execute("UPDATE export_positions SET source = 4")
    scenario.start()
    for (name,) in scenario.database.execute("SELECT name FROM sqlite_temp_master WHERE type = 'trigger'").fetchall():
        scenario.database.execute(f"DROP TRIGGER {name}")
    if has_missed_changes:
        scenario.start()
    scenario.restart()
    assert (scenario.describe()["state"] == "copying") == has_missed_changes


def test_an_export_copies_again_to_an_empty_server_that_did_not_confirm_its_template(scenario, tmp_path):
    with Proxy(tmp_path, opensearch=None) as proxy:
        scenario.finish()
        scenario.create_export(proxy.destination("orders"))
        scenario.database.execute("UPDATE export_positions SET source = 4")
        scenario.restart()
        proxy.responses = {"_refresh": (200, b"{}"), "_bulk": (503, b""), "_index_template": (404, b"")}
        with pytest.raises(RemoteFailed, match="404"):
            scenario.export()
        stored = {"index_templates": [{"index_template": {"_meta": {"cluster": str(tmp_path)}}}]}
        proxy.responses["_index_template"] = 200, json.dumps(stored).encode()
        with pytest.raises(RemoteFailed, match="503"):
            scenario.export()
    assert count(scenario, "export_positions WHERE source = 0") == 1


def test_variables_with_the_types_of_camunda_7_are_exported_as_their_plain_json(scenario, tmp_path):
    documents = []

    def receive(_method, _path, content, **_):
        documents.extend(map(json.loads, content.splitlines()))
        return SimpleNamespace(status_code=503, content=b"")

    plain = b'{"count":5,"day":"2027-01-31T10:00:00.250Z","tree":{"a":1}}'
    typed = attach_types(plain, {"count": "Long", "day": "Date", "tree": "Json"})
    with Proxy(tmp_path, SimpleNamespace(request=receive)) as proxy:
        scenario.create_export(proxy.destination("orders"))
        scenario.start_with_json(typed.decode())
        stored = {"index_templates": [{"index_template": {"_meta": {"cluster": str(tmp_path)}}}]}
        proxy.responses = {"_refresh": (200, b"{}"), "_index_template": (200, json.dumps(stored).encode())}
        with pytest.raises(RemoteFailed, match="503"):
            scenario.export()

    assert count(scenario, "variable_types") == 3
    exported = {it["name"]: json.loads(it["value"]) for it in documents if it.get("record") == "variable"}
    assert exported == json.loads(plain)


def leave_unsent(scenario, *, minutes, is_copied=True):
    """Let an instance end whose records the export has not sent for this long."""
    export = json.loads(scenario.create_export(DESTINATION).body)
    scenario.database.execute("UPDATE export_positions SET source = ?", (4 if is_copied else 0,))
    scenario.start()
    scenario.complete("pay")
    scenario.database.execute("UPDATE changes SET noted_at = noted_at - ?", (minutes * 60_000,))
    return export["id"]


def delete_history(scenario):
    list(retention.free_space(scenario.database, 0, scenario.now, scenario.losses))


def list_losses(scenario):
    return [it for it in scenario.view.exports.find_lags() if it.variant == "loss"]


@pytest.mark.parametrize("is_copied", [True, False], ids=["after its first copy", "during it"])
def test_a_paused_export_that_loses_records_is_a_stall(scenario, is_copied):
    export_id = leave_unsent(scenario, minutes=0, is_copied=is_copied)
    scenario.request(f"exports/{export_id}", method="PATCH", body={"is_paused": True})

    delete_history(scenario)

    (stall,) = list_losses(scenario)
    assert stall.reason == "lagging_export"
    assert "Resume the export" in stall.advice


@pytest.mark.parametrize(("minutes", "is_copied"), [(0, True), (2, False)], ids=["a moment ago", "first copy"])
def test_an_export_that_is_at_work_reports_no_loss(scenario, minutes, is_copied):
    leave_unsent(scenario, minutes=minutes, is_copied=is_copied)

    delete_history(scenario)

    assert scenario.describe()["lost_count"] == 1
    assert list_losses(scenario) == []


@pytest.mark.parametrize(("seconds_after_the_end", "expected"), [(1, 0), (0, 1)])
def test_a_second_copy_loses_no_instance_that_was_sent_before(scenario, seconds_after_the_end, expected):
    leave_unsent(scenario, minutes=0, is_copied=False)
    sent_until = json.dumps([scenario.now + 1000 * seconds_after_the_end])
    scenario.database.execute("UPDATE export_positions SET sent_until = ?", (sent_until,))
    scenario.database.execute("DELETE FROM changes")

    delete_history(scenario)

    assert scenario.describe()["lost_count"] == expected


@pytest.mark.parametrize(("hours", "expected"), [(23, 1), (25, 0)])
def test_a_loss_is_reported_for_a_day_also_after_a_restart(scenario, monkeypatch, hours, expected):
    leave_unsent(scenario, minutes=2)
    delete_history(scenario)
    scenario.restart()
    later = exporter.read_wall_ms() + hours * 3_600_000

    monkeypatch.setattr(exporter, "read_wall_ms", lambda: later)

    assert len(list_losses(scenario)) == expected


@pytest.mark.parametrize(
    ("is_active", "sent", "expected"),
    [(True, [59], 1), (True, [], 1), (True, [60], 0), (False, [59], 0)],
    ids=["before the snapshot", "unknown", "still in the log", "standby"],
)
def test_a_rebuild_is_a_loss_only_if_it_skips_unsent_records(scenario, tmp_path, is_active, sent, expected):
    leave_unsent(scenario, minutes=0)
    (only,) = scenario.view.exports.exporters.values()
    only.sent = sent
    for position in (60, 90):
        (tmp_path / f"{position}.snapshot").touch()
    scenario.view.follower.progress.logs[1] = LogRange(51, 100, str(tmp_path))
    if is_active:
        scenario.view.exports.begin_sending()

    scenario.view.follower._clear()

    assert len(list_losses(scenario)) == expected


def test_another_view_takes_over_the_time_of_a_loss(scenario, tmp_path_factory):
    leave_unsent(scenario, minutes=2)
    scenario.database.execute("UPDATE export_positions SET sent_count = 1")
    scenario.restart()
    delete_history(scenario)
    (first,) = scenario.view.exports.exporters.values()
    successor = ExportScenario(tmp_path_factory.mktemp("successor"))
    successor.create_export(DESTINATION)
    (second,) = successor.view.exports.exporters.values()

    second.load_position(first.dump_position())

    assert len(list_losses(successor)) == 1


def test_changes_that_wait_for_five_minutes_are_a_stall(scenario, monkeypatch):
    scenario.create_export(DESTINATION)
    scenario.start()
    (noted_at,) = scenario.database.execute("SELECT min(noted_at) FROM changes").fetchone()
    monkeypatch.setattr(exporter, "read_wall_ms", lambda: noted_at + 299_000)
    assert scenario.stalls() == []
    monkeypatch.setattr(exporter, "read_wall_ms", lambda: noted_at + 300_000)
    (stall,) = scenario.ask("stalls")["items"]
    assert (stall["reason"], stall["summary"]) == ("lagging_export", "The export is 5 min behind")


def test_a_bug_in_an_export_is_a_failure_whose_message_is_not_logged(scenario, monkeypatch, caplog):
    scenario.create_export(DESTINATION)
    monkeypatch.setattr(SearchServer, "prepare", lambda _: int("private"))
    with pytest.raises(RemoteFailed, match="unexpectedly"):
        scenario.export()
    assert (scenario.describe()["state"], "private" in caplog.text) == ("failing", False)


def test_a_webhook_for_this_stall_stays_readable_for_the_previous_release(scenario, tmp_path):
    body = {"url": "https://receiver.test", "reasons": ["incident", "lagging_export"]}
    assert json.loads(scenario.request("webhooks", method="POST", body=body).body)["reasons"] == body["reasons"]
    assert json.loads((tmp_path / "webhooks.json").read_text())[0]["reasons"] == ["incident"]


def test_a_view_without_an_export_does_not_pay_for_one(scenario):
    scenario.finish()
    assert count(scenario, TRIGGERS) == count(scenario, "sqlite_master WHERE name = 'changes'") == 0
    script = "import sys, flowplane_engine.view.process; print(*sys.modules)"
    modules = subprocess.check_output([sys.executable, "-c", script], text=True).split()
    assert not [name for name in modules if name.endswith((".exporter", ".journal", ".search.server", "h11"))]
