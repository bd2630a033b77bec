"""Which view becomes active, and whose files are copied."""

import asyncio
from contextlib import closing

import pytest
from flowplane_engine.node.view_host.view_election import Election
from flowplane_engine.protocol.messages import LogRange, Progress
from flowplane_engine.protocol.roles import Fitness, ViewReport
from flowplane_engine.storage.layout import Layout
from flowplane_engine.view.history.follower import Follower
from flowplane_engine.view.history.tables.database import open_database

DOWN, EARLIER = "down", None


def view(generation=1, fitness=Fitness.CURRENT, **members):
    return ViewReport(generation, fitness=fitness, **members)


def elect(*reports):
    return Election(Layout(1, 3), {node_id: it for node_id, it in enumerate(reports) if it != DOWN})


@pytest.mark.parametrize(
    ("reports", "successor"),
    [
        ((DOWN, view(), view()), 1),
        ((view(), view(is_active=True), view()), None),
        ((view(0), view(fitness=Fitness.BEHIND), DOWN, view()), 1),
        ((view(last_gap=5), view(), DOWN), 1),
        ((view(1), view(2, Fitness.INCOMPLETE), DOWN), 1),
        ((view(fitness=Fitness.INCOMPLETE), view(fitness=Fitness.STARTING), DOWN), None),
        ((DOWN, view(0), view(0)), None),
        ((DOWN, view(), EARLIER), None),
        ((EARLIER, view(), view()), None),
    ],
)
def test_the_most_complete_view_takes_over(reports, successor):
    assert elect(*reports).choose_successor(0) == successor


def test_the_later_of_two_active_views_stays():
    assert elect(view(is_active=True, term=1), view(), view(is_active=True, term=2)).active == 2


def test_a_generation_begins_with_the_files_of_the_last_active_view_and_never_without_a_node():
    used = [view(0, has_files=True, term=term) for term in (1, 2)]
    assert elect(view(0), *used).choose_founder() == 2
    assert [elect(it, *used).choose_founder() for it in (DOWN, EARLIER, view())] == [None] * 3


def test_a_gap_is_not_copied_while_another_view_has_none():
    assert elect(view(last_gap=5, is_active=True), view(fitness=Fitness.BEHIND), view(0)).choose_source(0) == 1
    assert elect(view(), view(), view()).choose_source(2) == 2
    assert [elect(view(), view(), view(0)).choose_source(2, [tried]) for tried in (0, 1)] == [1, 0]
    assert elect(view(), view(last_gap=5), view(0)).choose_source(2, [0, 0]) == 0
    assert elect(view(is_replicated=True), view(), view(0)).choose_source(2, [0]) == 0


@pytest.mark.parametrize(
    ("is_active", "records", "copies"), [(False, 5000, True), (False, 5, False), (True, 5000, False)]
)
def test_an_empty_standby_asks_for_a_copy_instead_of_reading_a_long_log(is_active, records, copies):
    progress = Progress(1, True, {1: LogRange(1, records, "")}, None, 2**40, is_active=is_active)
    with closing(open_database(":memory:")) as database:
        asyncio.run((follower := Follower(database, progress))._try_to_reach(progress))
    assert follower.needs_copy == copies


@pytest.mark.parametrize(("is_restoring", "seconds", "founder"), [(True, 60, 2), (True, 1, None), (False, 60, None)])
def test_a_majority_with_restored_history_waits_only_a_while_for_the_last_node(is_restoring, seconds, founder):
    views = [view(0, has_files=True, is_restoring=is_restoring, term=term) for term in (1, 2)]

    assert elect(DOWN, *views).choose_founder(seconds) == founder
