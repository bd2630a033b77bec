"""Another view continues an export, although its journal has other numbers."""

import shutil

import pytest
from tests.view.destinations.events.scenario import EventsScenario
from tests.view.receiver import Receiver
from tests.view.settings import list_exported


@pytest.mark.parametrize("has_followed", [True, False])
def test_a_successor_sends_the_rest_and_not_the_whole_history(tmp_path, scenario, monkeypatch, has_followed):
    (folder := tmp_path / "standby").mkdir()
    standby = EventsScenario(folder)

    def finish():
        (key,) = {it.finish() for it in (scenario, standby)}
        for it in (scenario, scenario, standby) if has_followed else (scenario, scenario):
            it.ask("overview")
            it.view.exports.note_progress()
        return str(key)

    with Receiver(tmp_path) as receiver:
        monkeypatch.setenv("SSL_CERT_FILE", str(receiver.certificate))
        export = scenario.create({"url": receiver.url("/export")})
        scenario.view.exports.begin_sending()
        finish()
        shutil.copy(tmp_path / "exports-events.json", folder)
        standby.view.reload()
        finish()
        sent_count = scenario.export(export)["sent_count"]
        unsent = finish()
        active, successor = (it.view.exports.exporters[export["id"]] for it in (scenario, standby))
        successor.load_position(active.dump_position())
        receiver.requests.clear()

        assert (standby.describe(export)["state"] == "copying") != has_followed
        assert standby.export(export)["sent_count"] == sent_count * 3 // 2
        assert [it for _, it in list_exported(receiver)] == standby.list_logged()[unsent]
