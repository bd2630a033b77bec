"""Whatever happens to random processes, each instance's events have the log's order."""

import json
from random import Random

import pytest
from flowplane_engine.view.destinations.base.event_batches import EventBatches
from flowplane_engine.view.destinations.events.export import EventsExport
from flowplane_engine.view.feeds.transitions import feed
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.outbound.errors import RemoteFailed
from tests.core.disturbances import disturb
from tests.core.random_models import ALL_RULES, CALLED, VARIABLES, RandomModel
from tests.seeds import seeds
from tests.view.destinations.events.scenario import EventsScenario, drop_repeats, group_ids

SEEDS = seeds(25)


class Collector(EventBatches):
    """Takes the place of thousands of requests."""

    def __init__(self, source, play):
        super().__init__(source)
        self.play = play

    async def _send_round(self, batches):
        if self.play.random.random() < self.play.failures:
            raise RemoteFailed("away")
        self.play.events += [json.loads(it.content) for it in batches[0]]
        return [None]


class Play:
    """Instances of a random process, and a destination that is sometimes away."""

    def __init__(self, folder, seed, monkeypatch):
        self.random = random = Random(seed)
        self.scenario = EventsScenario(folder, CALLED, RandomModel(random, ALL_RULES).draw(random.randint(1, 3)))
        self.events, self.failures = [], 0

        monkeypatch.setattr(EventsExport, "_make_destination", lambda _, source, __: Collector(source, self))
        monkeypatch.setattr(feed, "PAGE_NOTES", 5)

    def add_export(self, **members):
        self.export = self.scenario.create({"url": "https://receiver.test"}, includes_history=True, **members)

    def advance(self, steps):
        for _ in range(steps):
            if not self.scenario.engine.state.waits or self.random.random() < 0.05:
                self.scenario.start(VARIABLES)
            if waits := list(self.scenario.engine.state.waits.values()):
                disturb(self.scenario, self.random, self.random.choice(waits))

    def send(self, failures=0):
        self.failures = failures
        try:
            self.scenario.export(self.export)
        except RemoteFailed:
            assert failures


@pytest.fixture(params=SEEDS)
def play(request, tmp_path, monkeypatch):
    return Play(tmp_path, request.param, monkeypatch)


def without_resolutions(grouped):
    return {key: [it for it in ids if not it.endswith("resolved")] for key, ids in grouped.items()}


def assert_causal(events, scenario):
    """Each event is there, each end follows its start, and the instance's own events are the outermost."""
    logged = scenario.list_logged()
    grouped = group_ids(it for it in events if "variable" not in it["type"])
    assert {key: sorted(ids) for key, ids in grouped.items()} == {key: sorted(ids) for key, ids in logged.items()}
    started = set(map(str, scenario.list_hidden()))
    for event in events:
        key, data = event["id"].partition("-")[0], event["data"]
        if event["type"].endswith(("started", "raised")):
            started.add(key)
        assert {key, event["subject"], data.get("element_key", key)} <= started
    for key, ids in group_ids(events).items():
        assert not [it for it in ids[1:-1] if it in (f"{key}-completed", f"{key}-terminated")]
        times = [it["time"][:19] for it in events if it["subject"] == key]
        assert times == sorted(times)


def test_a_destination_that_is_often_away_gets_the_order_of_the_log(play):
    play.add_export()
    play.send()
    for _ in range(6):
        play.advance(5)
        play.send(failures=0.5)
    play.send()
    assert group_ids(play.events) == play.scenario.list_logged()


def test_the_history_has_that_order_too_while_instances_go_on_and_after_a_rebuild(play):
    play.advance(20)
    play.add_export(includes_variables=True)
    for round_number in range(6):
        play.send(failures=0.3)
        play.advance(3)
        if round_number == 2:
            play.scenario.restart()
    play.scenario.rebuild()
    play.send()
    events, logged = drop_repeats(play.events), play.scenario.list_logged()
    assert_causal(events, play.scenario)
    ordered = group_ids(it for it in events if "variable" not in it["type"])
    assert without_resolutions(ordered) == without_resolutions(logged)


def test_history_from_the_previous_release_is_in_an_order_that_could_have_happened(play):
    play.advance(20)
    play.scenario.database.execute("UPDATE elements SET end_distance = NULL, end_rank = NULL")
    play.scenario.projection = Projection(play.scenario.database)
    play.advance(10)
    play.add_export()
    play.send()
    assert_causal(play.events, play.scenario)
