"""What events say, and how they reach a webhook."""

import json
import socket

import pytest
from flowplane_engine.view.exports import exporter
from flowplane_engine.view.history import retention
from flowplane_engine.view.outbound.errors import RemoteFailed
from tests.view.destinations.events.scenario import drop_repeats, group_ids, parse
from tests.view.receiver import Receiver


class Hook:
    """An export to a receiver."""

    def __init__(self, scenario, receiver, path="/events", **members):
        self.scenario, self.receiver, self.path = scenario, receiver, path
        destination = {"url": f" {receiver.url(path)} ", "ca_certificate": receiver.certificate.read_text()}
        self.export = scenario.create(destination, **members)

    def send(self):
        """Return the new events, also those of refused requests."""
        self.state = self.scenario.export(self.export)
        events = [parse(it) for batch in self.receiver.verify(self.path, self.export["secret"]) for it in batch]
        self.receiver.requests.clear()
        return events


@pytest.fixture
def receiver(tmp_path):
    with Receiver(tmp_path) as receiver:
        yield receiver


def list_types(events):
    return [it["type"].removeprefix("flowplane.") for it in events]


def test_events_explain_themselves(scenario, receiver):
    hook = Hook(scenario, receiver, includes_variables=True)
    assert hook.send() == []
    key = scenario.start({"order": {"total": 1.10}})
    (job,) = scenario.take("pay")
    scenario.do(scenario.engine.fail_job, job.key, 0, 0, "declined")
    scenario.wait(2)
    scenario.set(key, order="x" * 70_000)
    scenario.do(scenario.engine.cancel_instance, key)
    scenario.export(hook.export)
    assert receiver.requests[0].headers["content-type"] == "application/cloudevents-batch+json; charset=utf-8"
    events = hook.send()
    assert list_types(events) == [
        *("instance.started", "variable.set", "element.started", "element.completed", "element.started"),
        *("incident.raised", "variable.set", "incident.resolved", "element.terminated", "instance.canceled"),
    ]
    instance = {"instance_key": str(key), "is_partial": False, "process_id": "process", "process_name": "process"}
    instance |= {"version": 1, "definition_key": str(scenario.engine.state.latest["process"].key)}
    assert events[-1] == {
        "specversion": "1.0",
        "id": f"{key}-terminated",
        "source": "/flowplane/clusters/orders/timelines/0",
        "type": "flowplane.instance.canceled",
        "subject": str(key),
        "time": "2027-01-15T08:00:02Z",
        "datacontenttype": "application/json",
        "data": instance | {"started_at": "2027-01-15T08:00:00Z", "duration_ms": 2000},
    }
    small, task, incident, large = (events[it]["data"] for it in (1, 4, 5, 6))
    assert small == instance | {"name": "order", "value": {"total": 1.1}}
    assert large == instance | {"name": "order", "is_shortened": True}
    assert (task["element_id"], task["element_kind"]) == ("pay", "serviceTask")
    assert incident.items() >= (task | {"reason": "no_retries", "message": "declined"}).items()
    assert hook.export["secret"] not in json.dumps(scenario.ask("exports"))


def test_each_export_has_its_own_filters_and_beginning(scenario, receiver):
    earlier, running = scenario.finish(n=1), scenario.start()
    scenario.wait(1)
    everything = Hook(scenario, receiver, includes_history=True, includes_variables=True)
    ends = Hook(scenario, receiver, types=[" Instance.Completed", "flowplane.incident.*"], processes=["process "])
    others = Hook(scenario, receiver, includes_history=True, processes=["other"])
    scenario.complete("pay")
    assert [it["id"] for it in ends.send()] == [f"{running}-completed"]
    assert others.send() == []
    assert {key: len(ids) for key, ids in group_ids(everything.send()).items()} == {str(earlier): 9, str(running): 8}
    later = scenario.finish(n=2)
    assert [it["id"] for it in ends.send()] == [f"{later}-completed"]
    assert len(everything.send()) == 9


def test_a_retry_goes_on_with_the_refused_batch_under_its_id(scenario, receiver, monkeypatch):
    monkeypatch.setattr("flowplane_engine.view.destinations.events.receiver.BATCH_BYTES", 1500)
    hook = Hook(scenario, receiver)
    scenario.finish()
    receiver.statuses["/events"] = [204, 400, 302]
    for sentence in ("responded with 400", "Redirects are not followed"):
        with pytest.raises(RemoteFailed, match=sentence):
            hook.send()
    assert scenario.describe(hook.export)["state"] == "failing"
    scenario.export(hook.export)
    first, *same, last = [it.headers["webhook-id"] for it in receiver.requests[:5]]
    assert (len(set(same)), len({first, last, *same})) == (1, 3)
    assert group_ids(drop_repeats(hook.send())) == scenario.list_logged()
    assert (hook.state["state"], hook.state["sent_count"]) == ("current", 8)


def test_what_is_too_large_is_split_and_then_shortened(scenario, receiver):
    hook = Hook(scenario, receiver, types=["variable.set"], includes_variables=True)
    scenario.start({"a": "x" * 5000, "b": 1})
    receiver.statuses["/events"] = [413, 413]
    *_, first, second = (it["data"] for it in hook.send())
    assert (first["name"], first["is_shortened"], "value" in first, second["value"]) == ("a", True, False, 1)
    assert (hook.state["rejected_count"], "too large" in hook.state["error"]) == (1, True)


def test_an_export_whose_events_all_arrive_shortened_is_no_stall(scenario, receiver, monkeypatch):
    hook, began = Hook(scenario, receiver, types=["variable.set"], includes_variables=True), exporter.read_wall_ms()
    for now in (began, began + 301_000):
        monkeypatch.setattr(exporter, "read_wall_ms", lambda now=now: now)
        scenario.start({"a": "x" * 5000})
        receiver.statuses["/events"] = [413]
        hook.send()
    assert (hook.state["rejected_count"], hook.state["state"], scenario.stalls()) == (2, "current", [])


def test_what_the_view_deletes_first_is_counted_as_lost(scenario, receiver):
    hook = Hook(scenario, receiver)
    scenario.finish()
    hook.send()
    scenario.finish()
    running = scenario.start()
    list(retention.free_space(scenario.database, 0, scenario.now, scenario.losses))
    assert (list(group_ids(hook.send())), hook.state["lost_count"]) == ([str(running)], 1)
    assert scenario.database.execute("SELECT count(*) FROM transitions").fetchone() == (0,)


def test_history_is_lost_only_to_an_export_that_wants_it(scenario, receiver):
    scenario.finish()
    hooks = [Hook(scenario, receiver, includes_history=it) for it in (True, False)]
    list(retention.free_space(scenario.database, 0, scenario.now, scenario.losses))
    assert [scenario.describe(hook.export)["lost_count"] for hook in hooks] == [1, 0]


def test_an_instance_that_ends_in_a_gap_of_the_log_has_an_end(scenario, receiver):
    hook = Hook(scenario, receiver)
    key = scenario.start()
    scenario.do(scenario.engine.fail_job, scenario.take("pay")[0].key, 0, 0, "declined")
    hook.send()
    scenario.is_following = False
    scenario.do(scenario.engine.cancel_instance, key)
    scenario.continue_from_snapshot()
    assert list_types(hook.send()) == ["incident.resolved", "instance.ended"]


def test_a_rebuild_from_a_snapshot_starts_nothing_twice_and_warns_of_what_was_not_sent(scenario, receiver):
    hooks = [Hook(scenario, receiver, includes_history=it) for it in (True, False)]
    scenario.start()
    sent = [hook.send() for hook in hooks]
    scenario.wait(1)
    scenario.do(scenario.engine.cancel_instance, scenario.start())
    scenario.rebuild(from_snapshot=True)
    scenario.wait(1)
    scenario.complete("pay")
    for hook, earlier in zip(hooks, sent, strict=True):
        ((key, ids),) = group_ids(drop_repeats(earlier + hook.send())).items()
        assert (ids, "rebuilt before" in hook.state["error"]) == (scenario.list_logged()[key], True)


@pytest.mark.parametrize(("values", "expected"), [([1], 0), ([1, 2], 1)], ids=["one value", "an earlier value"])
def test_a_rebuild_is_a_loss_if_it_drops_an_unsent_value_of_a_variable(scenario, receiver, values, expected):
    hook = Hook(scenario, receiver, includes_variables=True)
    key = scenario.start()
    hook.send()
    for value in values:
        scenario.wait(1)
        scenario.set(key, n=value)
    scenario.view.exports.begin_sending()

    scenario.view.follower._clear()

    assert len([it for it in scenario.view.exports.find_lags() if it.variant == "loss"]) == expected


def test_a_restore_changes_the_source(scenario, receiver):
    hook = Hook(scenario, receiver, includes_history=True, types=["instance.started"])
    scenario.start()
    (before,) = hook.send()
    scenario.rebuild(from_snapshot=True, timeline=2)
    (after,) = hook.send()
    assert (after["id"], after["source"]) == (before["id"], "/flowplane/clusters/orders/timelines/2")


def test_http_reaches_only_the_networks_of_the_operator(scenario):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        export = scenario.create({"url": f"http://127.0.0.1:{closed.getsockname()[1]}/"})
        scenario.start()
        with pytest.raises(RemoteFailed, match="accepts no connection"):
            scenario.export(export)
        scenario.restart(networks=())
        with pytest.raises(RemoteFailed, match="Without TLS"):
            scenario.export(export)
