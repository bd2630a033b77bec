"""Problems and alerts cover all cells."""

import asyncio
import json

import pytest
from tests.core.partitions import key_at
from tests.languages.bpmn.build import catch, end, message, process, service_task, start
from tests.view.cells.scenario import CellScenario


@pytest.fixture
def shop(tmp_path):
    waiting = process(start(), catch("wait", message("paid", "=order")), end(), process_id="waiting")
    return CellScenario(tmp_path, process(start(), service_task("pay"), end()), waiting)


def list_stalls(shop):
    return [(it["reason"], it["count"]) for it in shop.compare("stalls")["items"]]


def list_alerts(shop):
    return sorted((it["stall"]["summary"], it["state"]) for it in shop.several.ask("alerts", at=2)["items"])


def raise_incident(shop, partition, text="Declined"):
    key = shop.start(partition)
    shop.fail(partition, "pay", text)
    return key


def wait_too_long(shop, *partitions):
    """No cell alone has enough of a past to tell."""
    for number in range(8):
        shop.start(number % 2 + 1, {"order": str(number)}, "waiting")
        shop.settle()
        shop.wait(20 + number)
        shop.publish("paid", str(number))
        shop.settle()
    keys = [shop.start(partition, {"order": "late"}, "waiting") for partition in partitions]
    shop.pass_minutes(8)
    return keys


def test_the_stalls_of_several_cells_open_one_alert(shop):
    for partition in 2, 3, 3:
        raise_incident(shop, partition)
    shop.pass_minutes(4)
    (alert,) = shop.compare("alerts")["items"]
    assert alert["stall"]["count"] == 3
    assert [len(view.alerts.evaluator.list_open()) for view in shop.several.views.values()] == [1, 0, 0, 0]


def test_errors_that_begin_alike_are_grouped_across_cells(shop):
    names = "Ada", "Ben", "Cy"
    keys = [raise_incident(shop, at, f"The shop has no customer called {it}") for at, it in enumerate(names, 2)]
    (stall,) = shop.compare("stalls")["items"]
    assert sorted(int(it["key"]) for it in shop.compare("instances", stall=stall["id"])["items"]) == keys


def test_a_missing_worker_also_holds_the_new_jobs_of_another_cell(shop):
    shop.start(2)
    shop.wait(20 * 60)
    shop.start(3)
    assert list_stalls(shop) == [("no_worker", 2)]


def test_a_worker_that_is_busy_in_another_cell_is_not_missing(shop):
    shop.start(2)
    shop.start(3)
    shop.take(3, "pay", seconds=3600)
    shop.wait(20 * 60)
    assert shop.compare("instances", state="stuck")["items"] == []
    assert list_stalls(shop) == []


def test_a_long_wait_is_measured_by_the_past_of_all_cells(shop):
    wait_too_long(shop, 3, 4)
    assert list_stalls(shop) == [("long_wait", 2)]


def test_mistyped_keys_are_compared_with_the_subscriptions_of_other_cells(shop):
    for home in 1, 2, 3:
        shop.start(4, {"order": key_at(home, 4).upper()}, "waiting")
        shop.settle()
        shop.publish("paid", key_at(home, 4))
        shop.wait(1)
    shop.drop_expired_messages()
    (stall,) = shop.compare("stalls")["items"]
    assert stall["count"] == 3
    assert f"“{key_at(2, 4)}” was sent, and “{key_at(2, 4).upper()}” is awaited" in stall["explanation"]


def test_a_missing_cell_is_a_problem_and_closes_no_alert(shop):
    key = raise_incident(shop, 3)
    shop.pass_minutes(4)
    shop.several.down.add(3)
    raise_incident(shop, 2, "Timeout")
    shop.pass_minutes(5)
    assert list_alerts(shop) == [("Cell 3 does not answer", "open"), ("Declined", "open"), ("Timeout", "open")]

    shop.several.down.clear()
    shop.do(3, "cancel_instance", key)
    shop.pass_minutes(3)
    assert list_alerts(shop) == [("Cell 3 does not answer", "closed"), ("Declined", "closed"), ("Timeout", "open")]


def add_channel(shop, **body):
    channel = shop.several.ask("webhooks", method="POST", body={"url": "https://ops.example.com/alerts"} | body)
    copy_settings(shop)
    return f"webhooks/{channel['id']}"


def copy_settings(shop):
    assert asyncio.run(shop.several.views[1].sharing.deliver(100)) == []


def list_messages(shop):
    """Return what the views of all cells have queued."""
    rows = (it.database.execute("SELECT body FROM deliveries ORDER BY id") for it in shop.several.views.values())
    bodies = [json.loads(body) for found in rows for (body,) in found]
    return [(it["type"], it["data"]["alert"]["stall"]["summary"]) for it in bodies]


def test_the_channels_learn_once_that_the_first_cell_is_down_and_once_that_it_is_back(shop):
    add_channel(shop)
    add_channel(shop, name="Only incidents", reasons=["incident"])
    shop.pass_minutes(3)
    shop.several.down.add(1)
    shop.pass_minutes(4)
    assert list_messages(shop) == [("alert.opened", "Cell 1 does not answer")]
    shop.several.down.clear()
    shop.pass_minutes(4)
    assert list_messages(shop)[1:] == [("alert.closed", "Cell 1 does not answer")]


def test_only_the_second_cell_has_a_copy_of_a_channel_and_resolves_its_incident_after_a_deletion(shop, tmp_path):
    def list_cells_with_key(section):
        files = tmp_path.glob(f"*-of-4/{section}*.json")
        return sorted(it.parent.name for it in files if "k" * 32 in it.read_text())

    path = add_channel(shop, kind="pagerduty", url="https://events.pagerduty.com/v2/enqueue", routing_key="k" * 32)
    assert list_cells_with_key("") == ["cell-1-of-4", "cell-2-of-4"]
    shop.several.down.add(1)
    shop.pass_minutes(2)
    shop.several.down.clear()

    shop.several.ask(path, method="DELETE")
    copy_settings(shop)

    assert (list_cells_with_key("webhooks"), list_messages(shop)) == ([], [])
    assert [len(it.incidents) for it in shop.several.views[2].alerts.retired.entries.values()] == [1]


def test_all_is_not_well_while_a_cell_cannot_tell(shop):
    evaluator = shop.several.views[1].alerts.evaluator
    shop.pass_minutes(3)
    assert evaluator.attention == 0
    shop.several.views[3].follower.progress.is_current = False
    shop.pass_minutes(1)
    assert evaluator.attention is None


def test_an_alert_stays_open_when_another_cell_has_lost_the_past(shop):
    (key,) = wait_too_long(shop, 3)
    # This is what a rebuild from a snapshot leaves.
    shop.several.views[2].database.executescript("DELETE FROM pace; PRAGMA user_version = 9")
    shop.pass_minutes(7)
    assert shop.several.ask("stalls")["items"] == []
    assert [state for _, state in list_alerts(shop)] == ["open"]

    shop.do(3, "cancel_instance", key)
    shop.pass_minutes(4)
    assert [state for _, state in list_alerts(shop)] == ["closed"]


def test_nodes_are_named_by_their_ids_in_the_cluster(shop):
    for cell in 2, 3:
        shop.several.views[cell].follower.progress.missing_nodes = {0: shop.now}
    assert [it["summary"] for it in shop.several.ask("stalls")["items"]] == ["Node 1 is down", "Node 2 is down"]
