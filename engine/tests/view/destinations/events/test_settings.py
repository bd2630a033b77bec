"""What a request for an export of events may say, and where it is kept."""

import json
import subprocess
import sys
from contextlib import closing
from importlib.util import find_spec

import pytest
from flowplane_engine.view.history.tables.database import open_database

URL = {"url": "https://receiver.test/hidden"}
KAFKA = {"kafka": {"bootstrap_servers": "kafka.test"}, "topic": "orders"}


@pytest.mark.parametrize(
    ("destination", "members", "sentence"),
    [
        ({}, {}, "either"),
        (URL | KAFKA, {}, "either"),
        (URL | {"topic": "hidden"}, {}, "either"),
        (KAFKA | {"topic": "hidden topic"}, {}, "topic's name"),
        ({"url": "ftp://receiver.test/hidden"}, {}, "https:// or http://"),
        ({"url": "https://127.0.0.2/hidden"}, {}, "not public"),
        (URL | {"format": "hidden"}, {}, "single or batch"),
        (URL | {"handshake_origin": "hidden\nname"}, {}, "DNS name"),
        (KAFKA | {"headers": {"key": "hidden"}}, {}, "Only a webhook"),
        ({"url": "https://a:hidden@receiver.test", "headers": {"Authorization": "hidden"}}, {}, "either a user"),
        (URL, {"types": ["hidden"]}, "flowplane.instance.started"),
        (URL, {"types": ["variable.*"]}, "needs includes_variables"),
        (URL, {"types": "hidden"}, "types"),
        (URL, {"secret": "hidden"}, "no field `secret`"),
        (URL, {"kind": "hidden"}, "search, events"),
    ],
)
def test_wrong_settings_are_refused_without_being_repeated(scenario, destination, members, sentence):
    refusal = scenario.try_to_create(destination, **members)
    assert (refusal.status, sentence in refusal.detail, "hidden" in refusal.detail) == (400, True, False)


def test_variables_need_their_scope_and_five_exports_are_the_limit(scenario):
    assert scenario.try_to_create(URL, {"workflows:write", "workflows:read"}, includes_variables=True).status == 403
    assert [scenario.try_to_create(URL, processes=[name]).status for name in "abcdef"] == [*[200] * 5, 409]


def test_the_previous_release_finds_only_the_search_export_in_its_file(scenario, tmp_path):
    search = scenario.create(URL | {"api_key": "key"}, kind="search")
    events = scenario.create(KAFKA)
    scenario.restart()
    assert [it["id"] for it in scenario.ask("exports")["items"]] == [search["id"], events["id"]]
    assert [(it["kind"], it["id"]) for it in json.loads((tmp_path / "exports.json").read_text())] == [
        ("search", search["id"])
    ]
    scenario.request(f"exports/{events['id']}", method="DELETE")
    scenario.start()
    assert [it.name for it in tmp_path.iterdir()] == ["exports.json"]
    assert scenario.database.execute("SELECT count(*) FROM transitions").fetchone() == (0,)


def test_a_file_of_the_previous_release_keeps_its_history(tmp_path):
    with closing(open_database(tmp_path / "view.db")) as database:
        database.execute("INSERT INTO elements (key) VALUES (7)")
        database.executescript("DROP TABLE migrations; DROP INDEX partitions_are_migrated")
        for name in ("end_distance", "end_rank", "completed_at"):
            database.execute(f"ALTER TABLE elements DROP COLUMN {name}")
    with closing(open_database(tmp_path / "view.db")) as database:
        assert database.execute("SELECT key, end_rank FROM elements").fetchall() == [(7, None)]


def test_a_view_without_an_export_of_events_does_not_load_one():
    script = "import sys, flowplane_engine.view.process; print(*sys.modules)"
    modules = subprocess.check_output([sys.executable, "-c", script], text=True).split()
    for name in (
        "aiokafka",
        "flowplane_engine.view.destinations.base.event_batches",
        "flowplane_engine.view.feeds.transitions",
    ):
        assert find_spec(name)
        assert name not in modules
