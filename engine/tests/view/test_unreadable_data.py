"""What the view cannot read is kept and reported."""

import json
import time

import pytest
from flowplane_engine.protocol.messages import ViewSettings
from flowplane_engine.view.settings.damaged_files import find_damaged_files, release_damaged_view, set_view_aside
from tests.languages.bpmn.build import end, process, start
from tests.view.scenario import ViewScenario

FILES = {
    "webhooks": lambda name: {"url": f"https://localhost/{name}"},
    "monitors": lambda name: {"name": name, "event_types": ["a"]},
    "sources": lambda name: {"kind": "events", "kafka": {"bootstrap_servers": "localhost"}, "topics": name},
    "exports": lambda name: {
        "kind": "search",
        "destination": {"url": "https://localhost", "index_prefix": name, "api_key": "key"},
    },
}


def open_view(folder):
    return ViewScenario(process(start(), end()), settings=ViewSettings(str(folder)))


def add(view, kind, name):
    return view.ask(kind, method="POST", body=FILES[kind](name))["id"]


@pytest.mark.parametrize("kind", FILES)
def test_an_unreadable_entry_and_an_unknown_member_are_written_back(tmp_path, kind):
    first, file = add(open_view(tmp_path), kind, "first"), tmp_path / f"{kind}.json"
    (entry,) = json.loads(file.read_text())
    later = entry | {"id": "later", "created_at": "today"}
    file.write_text(json.dumps([later, entry | {"colour": "red"}]))
    view = open_view(tmp_path)
    assert [it["id"] for it in view.ask(kind)["items"]] == [first]
    assert view.stalls() == [("unreadable_data", file.name, 1)]
    if kind != "exports":  # a cluster has only one for search
        view.ask(f"{kind}/{add(view, kind, 'second')}", method="DELETE")
        assert json.loads(file.read_text()) == [entry | {"colour": "red"}, later]
    view.ask(f"{kind}/{first}", method="DELETE")
    assert json.loads(file.read_text()) == [later]


@pytest.mark.parametrize("kind", FILES)
@pytest.mark.parametrize("content", [b"", b'[{"secret": "whsec_', b"{}"])
def test_a_damaged_file_is_set_aside_and_reported_without_its_content(tmp_path, caplog, kind, content):
    (tmp_path / f"{kind}.json").write_bytes(content)
    add(open_view(tmp_path), kind, "new")
    assert [it.read_bytes() for it in tmp_path.glob("*.damaged-*")] == [content]
    assert open_view(tmp_path).stalls() == [("unreadable_data", f"{kind}.json", 0)]
    assert caplog.messages == [f"{kind}_set_aside reason=file_damaged"]


@pytest.mark.parametrize("change", [("incident", "sla_missed"), ("secret", "secre7"), ("https:", "h77ps:")])
def test_a_changed_webhook_is_not_guessed_at(tmp_path, change):
    open_view(tmp_path).ask("webhooks", method="POST", body={"url": "https://localhost", "reasons": ["incident"]})
    file = tmp_path / "webhooks.json"
    file.write_text(file.read_text().replace(*change))
    assert open_view(tmp_path).stalls() == [("unreadable_data", file.name, 1)]


def test_a_file_that_cannot_be_opened_is_not_replaced(tmp_path):
    (tmp_path / "webhooks.json").symlink_to("webhooks.json")
    view = open_view(tmp_path)
    assert view.request("webhooks", method="POST", body=FILES["webhooks"]("a")).status == 409
    assert view.stalls() == [("unreadable_data", "webhooks.json", 0)]


def test_an_unreadable_monitor_keeps_its_cases_and_a_deleted_one_does_not(tmp_path):
    add(open_view(tmp_path), "monitors", "first")
    (tmp_path / "monitors.json").write_text("[")
    view = open_view(tmp_path)
    view.ask(f"monitors/{add(view, 'monitors', 'second')}", method="DELETE")
    kept = view.view.events.database.execute("SELECT selection FROM monitor_positions WHERE selection NOT NULL")
    assert [json.loads(selection)[0] for (selection,) in kept] == ["first"]


def test_unreadable_rows_do_not_stop_the_view(tmp_path):
    source = add(view := open_view(tmp_path), "sources", "orders")
    view.view.events.database.execute("REPLACE INTO source_tallies VALUES (?, '{')", (source,))
    view = open_view(tmp_path)
    assert view.stalls() == [("lagging_source", source, 0)]
    view.database.execute("INSERT INTO alerts (id, stall_id, opened_at, stall) VALUES (1, 'a', 1, '{')")
    assert view.ask("alerts")["items"][0]["stall"]["reason"] == "unreadable_data"
    repair = view.ask("repairs", method="POST", body={"action": {"type": "cancel"}, "instances": [1]})["id"]
    view.database.execute("""UPDATE repairs SET action = '{"type": "later"}'""")
    assert view.view.repairs._read_actions({repair}) == {}
    assert "cannot read" in view.ask(f"repairs/{repair}/instances")["items"][0]["message"]


def test_a_damaged_view_gives_way_to_the_engine_and_is_reported_for_a_week(tmp_path, monkeypatch):
    (tmp_path / "view").mkdir()
    (tmp_path / "view" / "view.db").touch()
    kept = set_view_aside(tmp_path)
    for needs_space in (False, True):
        release_damaged_view(tmp_path, needs_space=needs_space)
        assert ((kept / "view.db").exists(), len(find_damaged_files(tmp_path))) == (not needs_space, 1)
    later = time.time_ns() + 8 * 86_400 * 10**9
    monkeypatch.setattr(time, "time_ns", lambda: later)
    release_damaged_view(tmp_path, needs_space=False)
    assert not kept.exists()
