"""Settings change in place, and keep their secrets and positions."""

import asyncio
import json
from contextlib import closing

import pytest
from flowplane_engine.protocol.messages import ClientRequest
from flowplane_engine.view.app import View
from flowplane_engine.view.dispatch import respond
from flowplane_engine.view.pausing import pause_outbound
from flowplane_engine.view.settings.store import SettingsStore
from tests.view.destinations.events.scenario import ONE_TASK, EventsScenario
from tests.view.receiver import Receiver

# No view with these addresses runs, so nothing connects to them.
URL, OTHER = "https://one.test", "https://two.test"
KAFKA = {"bootstrap_servers": "one.test", "username": "ann", "password": "hidden"}
AWS = {"aws_access_key_id": "ID", "aws_secret_access_key": "hidden", "aws_region": "eu-west-1"}
OUTBOUND = {
    "webhook": ("webhooks", {"url": f"{URL}/hidden", "reasons": ["incident", "lagging_export"]}),
    "search": ("exports", {"kind": "search", "destination": {"url": URL, "api_key": "hidden"}}),
    "traces": ("exports", {"kind": "traces", "destination": {"url": URL, "headers": {"key": "hidden"}}}),
    "receiver": ("exports", {"kind": "events", "destination": {"url": URL}}),
    "topic": ("exports", {"kind": "events", "destination": {"kafka": KAFKA, "topic": "a"}}),
    "source": ("sources", {"kind": "messages", "kafka": KAFKA, "topics": ["a"], "message": {"name": "paid"}}),
}
SETTINGS = OUTBOUND | {"monitor": ("monitors", {"name": "Orders", "event_types": ["order.*"]})}


class Settings(EventsScenario):
    def add(self, kind, **members):
        section, body = SETTINGS[kind]
        return f"{section}/{self.ask(section, method='POST', body=body | members)['id']}"

    def patch(self, path, scopes=None, if_match=None, **body):
        return self.request(path, scopes, "PATCH", body, if_match)

    def reopen(self):
        self.view = View(self.database, self.view.follower.progress, self.view.settings, None)


@pytest.fixture
def view(tmp_path):
    scenario = Settings(tmp_path)
    with closing(scenario.database):
        yield scenario


def read_stored(folder):
    (entry,) = (it for file in folder.glob("*.json") for it in json.loads(file.read_text()))
    return entry | {"revision": None}


@pytest.mark.parametrize("kind", OUTBOUND)
def test_a_change_keeps_the_rest_and_outdates_the_etag(view, tmp_path, kind):
    path = view.add(kind)
    first, stored = view.request(path).etag, read_stored(tmp_path)
    view.finish()
    view.reopen()
    changed = view.patch(path, if_match=first, is_paused=True, **SETTINGS[kind][1])
    assert (changed.status, b"hidden" in changed.body, b"whsec" in changed.body) == (200, False, False)
    assert read_stored(tmp_path) == stored | {"is_paused": True}
    assert view.patch(path, if_match=first, is_paused=False).status == 412
    assert view.request(path, method="DELETE", if_match=first).status == 412
    assert view.request(path, method="DELETE", if_match=changed.etag).status == 200
    assert (view.request(path).status, list(tmp_path.glob("*.json"))) == (404, [])


def test_the_forms_of_if_match(view):
    path = view.add("webhook")
    tag = view.ask(path)["etag"]
    statuses = {"*": 200, f"W/{tag}": 200, f'"a", {tag},': 200, f'{tag[:-1]}-gzip"': 200, '"a"': 412, "": 400, "a": 400}
    assert {it: view.patch(path, if_match=it).status for it in statuses} == statuses
    # A node of release 1.6.0 does not say whether the client has sent the header.
    assert respond(view.view, ClientRequest("DELETE", path, b"", None)).status == 503
    assert respond(view.view, ClientRequest("DELETE", f'{path}?if_match="a"', b"", None)).status == 412


def test_a_monitor_and_its_model_are_guarded(view):
    path, renamed = view.add("monitor"), SETTINGS["monitor"][1] | {"name": "Other"}
    tag = view.request(path).etag
    assert [view.request(path, None, "PUT", renamed, tag).status for _ in range(2)] == [200, 412]
    assert view.request(path, method="DELETE", if_match=tag).status == 412
    path += "/model"
    assert respond(view.view, ClientRequest("PUT", path, ONE_TASK, None, if_match=("*",))).status == 412
    stored = respond(view.view, ClientRequest("PUT", path, ONE_TASK, None, if_match=())).etag
    assert view.ask(path)["etag"] == stored
    assert [view.request(path, method="DELETE", if_match=it).status for it in (tag, stored)] == [412, 200]


@pytest.mark.parametrize(
    ("kind", "change", "words"),
    [
        ("search", {"destination": {"url": OTHER}}, "“api_key” again"),
        ("traces", {"destination": {"url": "http://one.test"}}, "“headers” again"),
        ("topic", {"destination": {"kafka": {"bootstrap_servers": "one.test,two.test"}}}, "“password” again"),
        ("source", {"kafka": {"bootstrap_servers": "one.test:1"}}, "“password” again"),
        ("source", {"kafka": {"tls": False}}, "“password” again"),
        ("source", {"kafka": {"password": ""}}, "SASL needs"),
        ("source", {"start": "earliest"}, "cannot change"),
        ("source", {"message": None}, "not valid"),
        ("search", {"kind": "traces"}, "cannot change"),
        ("search", {"sampling": 1}, "no field `sampling`"),
        ("receiver", {"includes_history": True}, "cannot change"),
        ("receiver", {"secret": "mine"}, "unknown field"),
        ("receiver", {"destination": {"kafka": KAFKA}}, "no field `kafka`"),
        ("topic", {"destination": {"url": URL}}, "cannot become"),
        ("webhook", {"url": "http://one.test"}, "https://"),
    ],
)
def test_a_harmful_change_is_refused(view, tmp_path, kind, change, words):
    path, stored = view.add(kind), read_stored(tmp_path)
    response = view.patch(path, **change)
    assert (response.status, words in response.detail, read_stored(tmp_path)) == (400, True, stored), response.detail


@pytest.mark.parametrize(
    ("kind", "member", "change", "implied"),
    [
        ("search", "destination", {"url": OTHER, "username": "bo", "password": "new"}, {"api_key": ...}),
        ("traces", "destination", {"format": "zipkin"}, {"url": f"{URL}/api/v2/spans"}),
        ("traces", "destination", {"url": f"{OTHER}/a", "headers": {"other": "new"}}, {}),
        ("source", "kafka", {"password": "new"}, {}),
        ("source", "message", {"correlation_key": "key"}, {}),
    ],
)
def test_inner_members_are_merged(view, tmp_path, kind, member, change, implied):
    path, stored = view.add(kind), read_stored(tmp_path)
    view.ask(path, method="PATCH", body={member: change})
    # An ellipsis marks a member that is no longer stored.
    expected = {name: it for name, it in (stored[member] | change | implied).items() if it is not ...}
    assert read_stored(tmp_path) == stored | {member: expected}


def test_an_empty_user_name_removes_the_password(view, tmp_path):
    view.patch(view.add("source"), kafka={"username": ""})
    assert read_stored(tmp_path)["kafka"] == {"bootstrap_servers": "one.test:9092"}


def test_only_a_reader_of_variables_decides_where_they_go(view):
    path, scopes = (
        view.add("receiver", includes_variables=True, types=["incident.*"]),
        {"workflows:read", "workflows:write"},
    )
    assert view.patch(path, scopes, destination={"url": OTHER}).status == 403
    assert view.patch(path, scopes, is_paused=True).status == 200
    assert view.patch(path, scopes, includes_variables=False).status == 200
    assert view.patch(path, scopes, includes_variables=True).status == 403


def test_a_search_export_copies_again_only_for_indices_that_lack_something(view):
    path, changes = view.add("search"), [{"destination": {"api_key": "new"}}, {"destination": {"index_prefix": "b"}}]
    for change, source in zip([*changes, {"includes_variables": True}], (4, 0, 0), strict=True):
        view.database.execute("UPDATE export_positions SET source = 4")
        view.patch(path, **change)
        assert view.database.execute("SELECT source FROM export_positions").fetchone()[0] == source


def test_a_paused_copy_has_no_lag_and_no_file_that_an_earlier_release_reads(view, tmp_path):
    paths = [view.add(kind) for kind in OUTBOUND]
    view.database.execute("UPDATE export_positions SET failing_since = 1")
    view.view.events.database.execute(
        """REPLACE INTO source_tallies VALUES (?, '{"behind_since": 1}')""", (paths[-1].removeprefix("sources/"),)
    )
    view.reopen()
    assert len(view.stalls()) == 2
    before = (tmp_path / "webhooks.json").read_bytes()
    pause_outbound(SettingsStore(tmp_path))
    (tmp_path / "webhooks.json").write_bytes(before)  # as after a crash between the two files
    pause_outbound(SettingsStore(tmp_path))
    view.reopen()
    assert ({view.ask(it)["is_paused"] for it in paths}, view.stalls()) == ({True}, [])
    assert {*tmp_path.glob("*.json")} == {*tmp_path.glob("*-paused.json")}
    assert view.request(f"{paths[0]}/test", method="POST").status == 409


@pytest.mark.parametrize(
    ("kind", "change", "back"),
    [
        ("webhook", {"headers": {"key": "hidden"}}, {"headers": {}}),
        ("search", {"destination": AWS}, {"destination": {"api_key": "hidden"}}),
        ("receiver", {"destination": {"format": "single"}}, {"destination": {"format": "batch"}}),
        ("topic", {"destination": {"kafka": AWS}}, {"destination": {"kafka": KAFKA}}),
        ("source", {"kafka": AWS}, {"kafka": KAFKA}),
    ],
)
def test_later_members_are_in_no_file_that_an_earlier_release_reads(view, tmp_path, kind, change, back):
    path, stored, (file,) = view.add(kind), read_stored(tmp_path), tmp_path.glob("*.json")
    view.ask(path, method="PATCH", body=change)
    assert [it.stem for it in tmp_path.glob("*.json")] == [f"{file.stem}-later"]
    view.reopen()
    view.ask(path, method="PATCH", body=back)
    assert (file.exists(), read_stored(tmp_path)) == (True, stored)


def test_a_pause_that_cannot_be_stored_changes_nothing(view, tmp_path):
    path, _ = view.add("webhook"), view.add("webhook", name="Other")
    (tmp_path / "webhooks.new").mkdir()
    assert view.patch(path, is_paused=True).status == 409
    view.reopen()
    assert not view.ask(path)["is_paused"]


def test_a_queue_waits_through_a_pause_and_uses_a_new_secret_without_backoff(view, tmp_path, monkeypatch):
    async def play(receiver):
        path, alerts = view.add("webhook", url=receiver.url("/old")), view.view.alerts
        view.ask(f"{path}/test", method="POST")
        view.database.execute("UPDATE deliveries SET due_at = due_at + 890000")
        task = asyncio.create_task(alerts.run())
        await asyncio.sleep(0.01)
        view.patch(path, is_paused=True, url=receiver.url("/new"))
        secret = view.ask(f"{path}/rotate-secret", method="POST")["secret"]
        await asyncio.sleep(0.1)
        assert receiver.connections == 0
        view.patch(path, is_paused=False)
        while not task.done() and view.ask(path)["pending_count"]:
            await asyncio.sleep(0.01)
        assert task.cancel(), task.exception()
        assert [it["type"] for it in receiver.verify("/new", secret)] == ["webhook.test"]

    with Receiver(tmp_path) as receiver:
        monkeypatch.setenv("SSL_CERT_FILE", str(receiver.certificate))
        asyncio.run(play(receiver))
