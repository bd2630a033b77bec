"""A page of events continues after the last event of the previous one, in any view's file."""

import re

import pytest
from tests.view.events.sending import event
from tests.view.events.storing import DAY_SECONDS, MEGABYTE, add, ids, start_view, trim

# The events 0 to 7 are stored, and a first page has four of them.
REST = {"asc": list("4567"), "desc": list("3210")}
pytestmark = pytest.mark.parametrize("order", REST)


def store(folder, offset=0, count=8):
    """Return a view in which the numbers of the events are so much higher."""
    folder.mkdir(exist_ok=True)
    scenario = start_view(folder)
    add(scenario, [event("deleted")] * offset + [event(number) for number in range(count)])
    scenario.view.events.database.execute("DELETE FROM events WHERE id = 'deleted'")
    return scenario


def read_first_page(scenario, order):
    page = scenario.ask("events", limit=4, order=order)
    return page["items"][-1], page["next_cursor"]


def erase(scenario, item):
    scenario.view.events.database.execute("DELETE FROM events WHERE id = ?", (item["id"],))


@pytest.mark.parametrize("offset", [0, 1, 2, 50])
def test_it_continues_in_a_file_with_other_numbers(tmp_path, order, offset):
    views = [store(tmp_path / "first"), store(tmp_path / "second", offset)]
    for issuer, other in (views, reversed(views)):
        _, cursor = read_first_page(issuer, order)
        assert ids(other, order=order, cursor=cursor) == REST[order]


def test_it_continues_after_an_erased_event(tmp_path, order):
    scenario = store(tmp_path)
    last, cursor = read_first_page(scenario, order)
    erase(scenario, last)
    assert ids(scenario, order=order, cursor=cursor) == REST[order]


def test_it_continues_after_the_retention_of_its_event(tmp_path, order):
    scenario = store(tmp_path)
    _, cursor = read_first_page(scenario, order)
    scenario.wait(100 * DAY_SECONDS)
    add(scenario, event("new"))
    trim(scenario, MEGABYTE)
    assert ids(scenario, order=order, cursor=cursor) == {"asc": ["new"], "desc": []}[order]


def test_it_continues_in_a_view_that_is_behind(tmp_path, order):
    _, cursor = read_first_page(store(tmp_path / "first"), order)
    behind = store(tmp_path / "second", count=3)
    assert ids(behind, order=order, cursor=cursor) == {"asc": [], "desc": list("210")}[order]


def test_it_is_refused_if_its_event_is_gone_and_another_has_its_number(tmp_path, order):
    last, cursor = read_first_page(store(tmp_path / "first"), order)
    other = store(tmp_path / "second", offset=2)
    erase(other, last)
    refusal = other.request("events", order=order, cursor=cursor)
    assert refusal.status == 400
    assert refusal.detail.endswith("Begin again with the first page.")


def store_each_second(folder, offset):
    scenario = store(folder, offset, count=0)
    for number in range(8):
        scenario.wait(1)
        add(scenario, event(number))
    return scenario


def test_it_is_refused_if_its_event_is_gone_and_its_time_does_not_fit(tmp_path, order):
    views = [store_each_second(tmp_path / "first", 1), store_each_second(tmp_path / "second", 50)]
    pages = [read_first_page(it, order) for it in views]
    for other, (last, cursor) in zip(reversed(views), pages, strict=True):
        erase(other, last)
        assert other.request("events", order=order, cursor=cursor).status == 400


def test_it_is_refused_if_its_event_is_over_10000_events_away(tmp_path, order):
    _, cursor = read_first_page(store(tmp_path / "first"), order)
    other = store(tmp_path / "second", count=0)
    for batch in range(11):
        add(other, [event(f"{batch}-{number}") for number in range(1000)])
    add(other, [event(number) for number in range(8)])
    assert other.request("events", order=order, cursor=cursor).status == 400


def test_the_views_of_release_0_5_0_and_of_this_one_read_each_others_cursors(tmp_path, order):
    scenario = store(tmp_path)
    last, cursor = read_first_page(scenario, order)
    assert ids(scenario, order=order, cursor="{0}_{0}".format(last["number"])) == REST[order]

    # That release has this pattern, and compares the pair with an event's number in both places.
    position = tuple(map(int, re.fullmatch("([0-9]{1,18})_([0-9]{1,18})", cursor).groups()))
    pairs = {it["id"]: (it["number"], it["number"]) for it in scenario.ask("events", order=order)["items"]}
    following = [name for name, pair in pairs.items() if (pair > position if order == "asc" else pair < position)]
    assert following == REST[order]
