"""A repair covers all cells, and a cell that fails delays its share but never loses or doubles it."""

import asyncio
import json

import pytest
from flowplane_engine.protocol.messages import Response
from flowplane_engine.view.actions.repairs import runner
from flowplane_engine.view.actions.repairs.handover import HANDOVER_PATH
from tests.view.cells.orders import compare, play_orders, read

CANCEL = "POST /process-instances/cancellation"
BATCH = "GET /batch-operations/{name}"
ITEMS = "POST /batch-operation-items/search"
ACTIVE = {"state": "ACTIVE"}


@pytest.fixture
def orders(tmp_path):
    return play_orders(tmp_path)


def lose_handovers(orders, monkeypatch, cell, *, arrives=False):
    send = orders.several.send

    async def lose(call, at=1):
        if call.cell != cell or HANDOVER_PATH not in call.rest_route:
            return await send(call, at)
        if arrives:
            await send(call, at)
        return Response(503)

    monkeypatch.setattr(orders.several, "send", lose)


def begin_without(orders, monkeypatch, cell, *, arrives=False):
    """Start a batch operation whose handover to a cell gets no answer, and return its key."""
    with monkeypatch.context() as patch:
        lose_handovers(orders, patch, cell, arrives=arrives)
        return compare(orders, CANCEL, filter=ACTIVE)["batchOperationKey"]


def hand_over(orders, key):
    assert asyncio.run(orders.several.views[1].handover.deliver_repair(int(key))) == []


@pytest.mark.parametrize(
    ("action", "wanted"),
    [
        ("cancel", {"state": "active"}),
        ("retry", {"message": "Declined 0"}),
        ("cancel", {"variable": ["total>=0", "order!=o15"]}),
    ],
)
def test_a_dry_run_and_its_repair_take_the_same_instances_as_with_one_cell(orders, action, wanted):
    orders.wait(600)
    body = {"action": {"type": action}, "filter": wanted}
    preview = orders.compare("repairs", method="POST", body=body | {"dry_run": True})
    count = preview["instance_count"]
    assert orders.several.request("repairs", method="POST", body=body | {"max_instances": count - 1}).status == 409
    orders.start(3, {"total": 1, "order": "later"})

    repair = orders.compare("repairs", method="POST", body=body | {"preview_id": preview["preview_id"]})

    assert repair["pending_count"] == orders.compare(f"repairs/{repair['id']}/instances")["total"] == count > 1
    assert orders.compare(f"repairs/{repair['id']}/stop", method="POST")["skipped_count"] == count
    assert len(orders.compare("repairs")["items"]) == 1


@pytest.mark.parametrize(
    ("route", "conditions"),
    [
        (CANCEL, ACTIVE),
        ("POST /process-instances/incident-resolution", ACTIVE),
        ("POST /process-instances/deletion", {"state": "COMPLETED"}),
        ("POST /decision-instances/deletion", {"state": "EVALUATED"}),
    ],
)
def test_a_batch_operation_is_one_in_every_state(orders, route, conditions):
    key = compare(orders, route, filter=conditions)["batchOperationKey"]
    for change, state in (("suspension", "SUSPENDED"), ("resumption", "ACTIVE"), ("cancellation", "CANCELED")):
        compare(orders, f"POST /batch-operations/{{name}}/{change}", key)
        (batch,) = compare(orders, "POST /batch-operations/search", filter={"state": state})["items"]
        assert batch["operationsTotalCount"] == len(compare(orders, ITEMS)["items"]) > 1
    compare(orders, "POST /process-instances/search", filter={"batchOperationKey": key})


def test_a_retry_takes_no_other_incident_if_its_problem_ends_while_the_cells_are_asked(orders, monkeypatch):
    (stall,) = orders.several.ask("stalls", reason="incident")["items"]
    send, view = orders.several.send, orders.several.views[2]

    async def replace_incident(call, at=1):
        if (call.cell, call.rest_route) == (2, "POST /repair-plans"):
            (incident,) = view.database.execute("SELECT key FROM incidents").fetchone()
            (job,) = view.database.execute("SELECT key FROM waits WHERE kind = 'job' AND state = 'blocked'").fetchone()
            orders.do(2, "update_job_retries", job, 1)
            orders.do(2, "resolve_incident", incident)
            orders.fail(2, "pay", "The card was charged twice")
            view.stalls.forget()
        return await send(call, at)

    monkeypatch.setattr(orders.several, "send", replace_incident)
    orders.several.ask("repairs", method="POST", body={"action": {"type": "retry"}, "filter": {"stall": stall["id"]}})

    (action,) = view.database.execute("SELECT action FROM repairs").fetchone()
    assert json.loads(action).get("incidents") == []


def test_another_cell_checks_the_scopes_of_the_client(orders):
    body = {"action": {"type": "cancel"}, "instances": orders.orders[-3:-2], "dry_run": True}
    scopes = frozenset({"workflows:write"})
    assert orders.compare("repairs", method="POST", body=body, scopes=scopes)["samples"] == []


def test_a_filter_starts_nothing_without_all_cells_but_listed_keys_need_only_theirs(orders):
    orders.several.down = {4}
    assert orders.several.call(CANCEL, filter=ACTIVE).status == 503
    body = {"action": {"type": "cancel"}, "instances": orders.orders[-4:]}
    assert orders.several.request("repairs", method="POST", body=body).status == 503
    assert orders.several.ask("repairs")["items"] == []
    body["instances"].pop()
    assert orders.several.ask("repairs", method="POST", body=body)["pending_count"] == 3


@pytest.mark.parametrize("arrives", [False, True])
def test_an_unconfirmed_share_counts_as_pending_and_arrives_once(orders, monkeypatch, arrives):
    key = begin_without(orders, monkeypatch, 2, arrives=arrives)
    compare(orders, BATCH, key)
    hand_over(orders, key)
    compare(orders, ITEMS)


@pytest.mark.parametrize("is_resumed", [False, True])
def test_a_late_handover_does_not_undo_a_later_change(orders, monkeypatch, is_resumed):
    send, sent = orders.several.send, []

    async def record(call, at=1):
        if (call.cell, call.rest_route) == (2, f"POST {HANDOVER_PATH}"):
            sent.append(call)
        return await send(call, at)

    monkeypatch.setattr(orders.several, "send", record)
    key = read(orders.several, CANCEL, filter=ACTIVE)["batchOperationKey"]
    for change in ("suspension", "resumption")[: 1 + is_resumed]:
        read(orders.several, f"POST /batch-operations/{{name}}/{change}", key)

    assert asyncio.run(send(sent[-2])).status == 200

    states = orders.several.views[2].database.execute("SELECT DISTINCT state FROM repair_items").fetchall()
    assert states == [("pending" if is_resumed else "suspended",)]


@pytest.mark.parametrize(
    "look",
    [
        lambda orders, key: orders.compare(f"repairs/{key}/instances"),
        lambda orders, key: compare(orders, ITEMS),
        lambda orders, key: compare(orders, ITEMS, filter={"processInstanceKey": str(orders.orders[-3])}),
        lambda orders, key: compare(orders, "POST /process-instances/search", filter={"batchOperationKey": key}),
        lambda orders, key: compare(
            orders, BATCH, compare(orders, CANCEL, filter={"batchOperationId": key})["batchOperationKey"]
        ),
    ],
    ids=["outcomes", "items", "items of one instance", "instances", "another batch operation"],
)
def test_the_items_include_a_share_whose_handover_has_failed(orders, monkeypatch, look):
    look(orders, begin_without(orders, monkeypatch, 2))


def test_no_list_leaves_out_a_share_that_cannot_be_handed_over(orders, monkeypatch):
    key = begin_without(orders, monkeypatch, 2)
    lose_handovers(orders, monkeypatch, 2)
    assert orders.several.call(ITEMS).status == 503
    assert orders.several.ask(f"repairs/{key}/instances")["view"]["missing_cells"] == [2]


def test_the_limit_of_items_is_that_of_all_cells(orders, monkeypatch):
    """Otherwise a full cell would refuse its share, or forget its items of an operation that is still listed."""
    key = compare(orders, CANCEL, filter=ACTIVE)["batchOperationKey"]
    monkeypatch.setattr(runner, "MAX_ITEMS", 2 * compare(orders, BATCH, key)["operationsTotalCount"] - 1)
    assert orders.one.call(CANCEL, filter=ACTIVE).status == orders.several.call(CANCEL, filter=ACTIVE).status == 409
    compare(orders, "POST /batch-operations/{name}/cancellation", key)
    orders.wait(1)
    later = compare(orders, CANCEL, filter=ACTIVE)["batchOperationKey"]
    assert {it["batchOperationKey"] for it in compare(orders, ITEMS)["items"]} == {later}


def test_a_stop_is_not_confirmed_before_every_cell_has_it(orders):
    key = compare(orders, CANCEL, filter=ACTIVE)["batchOperationKey"]
    orders.several.down = {2}
    assert orders.several.call("POST /batch-operations/{name}/cancellation", key).status == 503
    assert read(orders.several, BATCH, key)["state"] == "ACTIVE"
    orders.several.down = set()
    hand_over(orders, key)
    assert read(orders.several, BATCH, key)["state"] == "CANCELED"
    assert {it["state"] for it in read(orders.several, ITEMS)["items"]} == {"CANCELED"}


def test_a_share_that_waits_in_a_backup_does_not_run_after_the_restore(orders, monkeypatch):
    key = begin_without(orders, monkeypatch, 2)
    orders.several.views[1].database.execute("UPDATE repairs SET rebuilds = 0")
    hand_over(orders, key)
    assert {it["state"] for it in read(orders.several, ITEMS)["items"]} == {"CANCELED"}


def test_a_share_that_its_cell_has_lost_fails_and_is_not_run_again(orders):
    key = read(orders.several, CANCEL, filter=ACTIVE)["batchOperationKey"]
    orders.several.views[2].repairs.delete([int(key)])
    hand_over(orders, key)
    batch = read(orders.several, BATCH, key)
    remaining = len(read(orders.several, ITEMS)["items"])
    assert batch["operationsFailedCount"] == batch["operationsTotalCount"] - remaining > 0


def test_the_cells_forget_a_repair_with_the_first_one(orders):
    earlier = read(orders.several, CANCEL, filter=ACTIVE)["batchOperationKey"]
    orders.several.views[1].repairs.delete([int(earlier)])
    orders.wait(1)
    later = read(orders.several, CANCEL, filter=ACTIVE)["batchOperationKey"]
    assert {it["batchOperationKey"] for it in read(orders.several, ITEMS)["items"]} == {later}


def test_a_misspelt_key_is_paired_with_the_subscription_in_another_cell(orders):
    for number in (9, 10, 11):
        orders.publish("confirmed", f"O-{number}", ttl=60)
    found = orders.several.ask("awaited-events", name="confirmed")
    assert {it["sent"]: it["awaited"] for it in found["near_matches"]} == {f"O-{n}": f"o{n}" for n in (9, 10, 11)}
    assert (found["message_names"], found["signal_names"]) == (["confirmed", "return"], ["recall"])
