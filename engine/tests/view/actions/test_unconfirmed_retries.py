"""An expression such as `total * 100` must run once, so a failed retry says whether it may have changed variables."""

import asyncio
import json

import pytest
from flowplane_engine.core.records.freeze import FROZEN_REASON
from flowplane_engine.protocol.messages import Response
from flowplane_engine.view.actions.repairs.actions import Retry
from flowplane_engine.view.actions.repairs.runner import RepairRunner
from flowplane_engine.view.actions.repairs.shares import RepairOrigin, RepairShare
from flowplane_engine.view.node_client.client import NodeClient
from tests.languages.bpmn.build import end, exclusive, process, start, when
from tests.view.scenario import ViewScenario

RETRY = Retry(expressions={"total": "total * 100"})
DONE = Response(200, b"{}")
TIMEOUT = Response(504, b'{"detail":"Try again."}')


class RetryScenario(ViewScenario):
    """An instance with an incident, whose retry is planned."""

    def __init__(self):
        super().__init__(process(start(), exclusive("check"), when("=total < 0"), end()))
        self.key = self.start({"total": 2})
        self.runner = RepairRunner(self.database, self.view.follower, NodeClient(self._answer), None)
        self.repair = self.runner.add(RepairShare(RETRY, [self.key]), {}, RepairOrigin("ada", None, self.now))
        self.planned = self.runner._plan(RETRY, self.repair, self.key)

    async def _answer(self, _command):
        return self.responses.pop(0)

    def send(self, *responses):
        self.responses = list(responses)
        asyncio.run(self.runner._carry_out(RETRY, self.repair, self.key, self.planned))

    def resolve_incident(self):
        (incident,) = self.database.execute("SELECT key FROM incidents").fetchone()
        self.do(self.engine.resolve_incident, incident)

    def read_outcome(self):
        self.view.follower.as_of = self.now + 60_000
        for (last_key,) in self.database.execute("SELECT last_key FROM repair_items WHERE state = 'sent'").fetchall():
            self.runner._check(RETRY, self.repair, self.key, self.now, last_key)
        return self.database.execute("SELECT state, message FROM repair_items").fetchone()


@pytest.mark.parametrize(
    ("responses", "warning"),
    [
        ([TIMEOUT], "has not confirmed the change"),
        ([DONE, TIMEOUT], "variables were changed"),
        ([], "may have been changed"),
    ],
    ids=["the change times out", "the resolution times out", "the view restarts"],
)
def test_an_unconfirmed_retry_warns_against_a_repeat(responses, warning):
    scenario = RetryScenario()
    if responses:
        scenario.send(*responses)
    state, message = scenario.read_outcome()
    assert state == "failed"
    assert warning in message


def test_an_incident_that_comes_back_warns_against_a_repeat():
    scenario = RetryScenario()
    scenario.send(DONE, DONE)
    scenario.resolve_incident()
    _, message = scenario.read_outcome()
    assert "The incident has come back" in message
    assert "may have been changed" in message


@pytest.mark.parametrize(("earlier", "state"), [([], "pending"), ([DONE], "failed")])
def test_a_move_plans_the_retry_again_only_if_nothing_has_changed(earlier, state):
    scenario = RetryScenario()
    scenario.send(*earlier, Response(503, json.dumps({"detail": FROZEN_REASON}).encode()))
    assert scenario.read_outcome()[0] == state
