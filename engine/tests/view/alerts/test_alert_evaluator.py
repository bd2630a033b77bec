"""When alerts open and close, with a delay of a minute and a look every 15 s."""

from contextlib import closing

import pytest
from flowplane_engine.view.alerts.evaluator import Evaluator
from flowplane_engine.view.history.tables.database import clear_tables, open_database
from flowplane_engine.view.stalls.finder import MAX_STALLS
from flowplane_engine.view.stalls.stall import Reason, Stall, Tokens


def stall(reason, subject="", tokens=None):
    return Stall(reason, "summary", "x" * 5000, "advice", 1, 0, subject, tokens=tokens)


INCIDENT = stall(Reason.INCIDENT)
NO_WORKER = stall(Reason.NO_WORKER)
LAG = stall(Reason.LAGGING_VIEW)


class Watch:
    def __init__(self, database):
        self.database = database
        self.seconds = 1_800_000_000
        self.restart()

    def restart(self):
        self.evaluator = Evaluator(self.database, 60)

    def see(self, seconds, *stalls, is_complete=True):
        """Return what has changed while these stalls were found."""
        changes = []
        for _ in range(seconds // 15):
            self.seconds += 15
            changed = self.evaluator.evaluate(stalls, self.seconds * 1000, self.seconds, is_complete=is_complete)
            changes += [f"{it['state']} {it['stall']['reason']}" for it in map(self.evaluator.describe, changed)]
        return changes


@pytest.fixture
def watch():
    with closing(open_database(":memory:")) as database:
        watch = Watch(database)
        watch.see(150)
        yield watch


def test_an_alert_opens_once_for_a_stall_that_lasts_and_closes_when_it_stays_away(watch):
    assert watch.see(60, INCIDENT) + watch.see(15) + watch.see(60, INCIDENT) == []
    assert watch.evaluator.attention == 0
    assert watch.see(15, INCIDENT) == ["open incident"]
    first = watch.evaluator.attention
    assert len(watch.evaluator.describe(first)["stall"]["explanation"]) == 1000
    assert watch.see(120) + watch.see(15, INCIDENT) + watch.see(120) == []
    assert watch.see(15) == ["closed incident"]
    assert watch.evaluator.attention == 0
    assert watch.see(600, INCIDENT) == ["open incident"]
    assert watch.evaluator.attention > first


def test_a_restart_keeps_alerts_and_gives_workers_time_to_reconnect(watch):
    watch.see(75, INCIDENT)
    attention = watch.evaluator.attention
    watch.restart()
    assert watch.see(165, NO_WORKER) + watch.see(600, INCIDENT) == []
    assert watch.evaluator.attention == attention


def test_a_new_view_does_not_say_that_all_is_well_before_it_has_looked(watch):
    watch.restart()
    assert watch.see(180, INCIDENT) == []
    assert watch.evaluator.attention is None
    assert watch.see(15, INCIDENT) == ["open incident"]


def test_a_view_that_cannot_look_closes_nothing_and_reports_only_itself(watch):
    watch.see(75, INCIDENT)
    assert watch.see(600, is_complete=False) == []
    assert watch.see(600, LAG, is_complete=False) == ["open lagging_view"]
    assert watch.see(165, NO_WORKER) == []
    assert watch.see(600, INCIDENT) == ["closed lagging_view"]


def test_a_full_list_of_stalls_closes_nothing(watch):
    watch.see(75, NO_WORKER)
    changes = watch.see(150, *(stall(Reason.INCIDENT, str(number)) for number in range(MAX_STALLS)))
    assert changes == ["open incident"] * MAX_STALLS


def test_after_a_rebuild_a_long_wait_stays_open_until_its_token_moves(watch):
    add_token = "INSERT INTO elements (key, instance, waiting_since) VALUES (7, 1, 0)"
    watch.database.execute(add_token)
    waiting = stall(Reason.LONG_WAIT, tokens=Tokens("elements", "key", "waiting_since", "instance = ?", (1,)))
    assert watch.see(75, waiting) + watch.see(135) == ["open long_wait", "closed long_wait"]
    watch.see(75, waiting)
    clear_tables(watch.database)
    watch.database.execute(add_token)
    assert watch.see(600) == []
    watch.database.execute("UPDATE elements SET ended_at = 1")
    assert watch.see(135) == ["closed long_wait"]


def test_after_a_rebuild_unmatched_messages_stay_open_until_one_is_received(watch):
    watch.see(75, stall(Reason.UNMATCHED_MESSAGE, "paid"))
    clear_tables(watch.database)
    assert watch.see(600) == []
    values = (watch.seconds * 1000,)
    watch.database.execute("INSERT INTO messages (name, state, published_at) VALUES ('paid', 'received', ?)", values)
    assert watch.see(135) == ["closed unmatched_message"]


def test_only_old_closed_alerts_are_deleted(watch):
    watch.see(75, INCIDENT, NO_WORKER)
    watch.see(135, INCIDENT)
    for days, count in ((29, 2), (31, 1)):
        watch.evaluator.delete_old((watch.seconds + days * 86_400) * 1000)
        assert watch.database.execute("SELECT count(*) FROM alerts").fetchone() == (count,)
    assert list(watch.evaluator.list_open()) == [INCIDENT.id]
