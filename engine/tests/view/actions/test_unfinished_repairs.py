"""An instance of a repair stays pending through an outage, and while it waits for its listeners."""

import asyncio

import pytest
from flowplane_engine.protocol.messages import Response
from flowplane_engine.view.actions.repairs.actions import Cancel, Migrate, Move, SetVariables
from flowplane_engine.view.actions.repairs.runner import RepairRunner
from flowplane_engine.view.actions.repairs.shares import RepairOrigin, RepairShare
from flowplane_engine.view.node_client.client import NodeClient
from msgspec import Raw
from tests.languages.bpmn import build as b
from tests.view.scenario import ViewScenario

MIGRATE = Migrate(definition_key=1)
MOVE = Move(source="x", target="y")
SET = SetVariables(variables={"total": Raw(b"1")})
COMPUTE = SetVariables(expressions={"total": "total * 2"})


class RepairScenario(ViewScenario):
    """An instance whose repair was sent, and has got a response with a status, or none because of a kill."""

    def __init__(self, action, status=None):
        task = b.user_task("x", native=True, listeners={"canceling": "log"})
        super().__init__(b.process(b.start(), task, b.service_task("y")))

        async def respond(_):
            return Response(status, b'{"detail":"No leader."}')

        self.action = action
        self.key = self.start({"total": 5})
        self.wait(1)
        self.last_key = self.engine.state.last_key
        self.runner = RepairRunner(self.database, self.view.follower, NodeClient(respond), None)
        self.repair = self.runner.add(RepairShare(action, [self.key]), {}, RepairOrigin("ada", None, self.now))
        commands = self.runner._plan(action, self.repair, self.key)
        if status:
            asyncio.run(self.runner._carry_out(action, self.repair, self.key, commands))

    def settle(self):
        """Return the item's stored state a minute later."""
        self.view.follower.as_of = self.now + 60_000
        self.runner._check(self.action, self.repair, self.key, self.now, self.last_key)
        return self.database.execute("SELECT state FROM repair_items").fetchone()[0]

    def read_state(self):
        return self.ask(f"repairs/{self.repair}")["state"]


@pytest.mark.parametrize("action", [MIGRATE, Cancel(), MOVE, SET], ids=["migrate", "cancel", "move", "set"])
@pytest.mark.parametrize(("status", "state"), [(None, "pending"), (503, "pending"), (500, "failed")])
def test_a_lost_command_is_planned_again_unless_it_has_met_a_defect(action, status, state):
    assert RepairScenario(action, status).settle() == state


def test_a_repeat_replaces_no_later_value():
    scenario = RepairScenario(SET)
    scenario.set(scenario.key, total=7)
    assert scenario.settle() == "failed"


def test_an_expression_without_a_version_is_not_repeated_during_an_upgrade():
    assert RepairScenario(COMPUTE).settle() == "failed"


def test_an_expression_with_a_version_is_repeated():
    scenario = RepairScenario(COMPUTE)
    scenario.action = SetVariables(expressions=COMPUTE.expressions, expected_versions={scenario.key: "version"})
    assert scenario.settle() == "pending"


@pytest.mark.parametrize(("note", "state"), [(1, "pending"), (2, "failed")])
def test_a_constant_beside_an_expression_replaces_no_later_value(note, state):
    scenario = RepairScenario(COMPUTE)
    scenario.action = SetVariables(expressions=COMPUTE.expressions, variables={"note": Raw(b"1")}, change_id="change")
    scenario.set(scenario.key, note=note)
    assert scenario.settle() == state


def test_a_stopped_repair_repeats_nothing():
    scenario = RepairScenario(MIGRATE)
    scenario.runner.stop(scenario.repair)
    assert scenario.settle() == "skipped"


@pytest.mark.parametrize(("action", "status"), [(Cancel(), 204), (MOVE, 204), (MOVE, None)])
def test_a_repair_runs_until_the_listeners_have_finished(action, status):
    scenario = RepairScenario(action, status)
    scenario.do(scenario.engine.cancel_instance, scenario.key)
    assert scenario.settle() == "waiting"
    assert scenario.read_state() == "running"

    scenario.complete("log")
    scenario.runner._check_waiting()

    assert scenario.read_state() == "done"


def test_a_stop_ends_the_wait_for_listeners():
    scenario = RepairScenario(Cancel(), 204)
    scenario.settle()
    scenario.runner.stop(scenario.repair)
    assert scenario.read_state() == "stopped"
