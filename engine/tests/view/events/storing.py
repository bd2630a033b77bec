"""Stores, lists and deletes outside events in a view without a node."""

import json

from flowplane_engine.protocol.messages import ViewSettings
from flowplane_engine.view.events.retention import delete_events
from tests.view.events.sending import counts_of, deliver
from tests.view.scenario import ViewScenario

MEGABYTE = 2**20
DAY_SECONDS = 86_400


def start_view(folder):
    return ViewScenario(settings=ViewSettings(str(folder)))


def add(scenario, body):
    response = deliver(scenario, body)
    assert response.status == 200, response.detail
    return counts_of(json.loads(response.body))


def trim(scenario, max_bytes):
    list(
        delete_events(scenario.view.events, max_bytes, scenario.now, scenario.view.monitors.free_space, scenario.losses)
    )


def ids(scenario, **parameters):
    return [item["id"] for item in scenario.ask("events", **parameters)["items"]]
