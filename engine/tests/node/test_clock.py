"""A node on a machine whose clock jumps."""

import json
import time

import pytest
from tests.languages.bpmn.build import catch, end, process, script_task, service_task, start, timer
from tests.node.process import NodeProcess

pytestmark = pytest.mark.faults

HOUR, YEAR = 3600, 365 * 24 * 3600
# The node's two clocks are off by the seconds in a file.
PROGRAM = """
import pathlib, sys
from flowplane_engine.__main__ import main
from flowplane_engine.support import clock
file, wall, steady = pathlib.Path(sys.argv.pop(1)), clock.read_wall_ms, clock.read_steady_ms
offsets = [0, 0]
def read_wall():
    offsets[:] = map(int, file.read_text().split())
    return wall() + 1000 * offsets[0]
clock.read_wall_ms, clock.read_steady_ms = read_wall, lambda: steady() + 1000 * offsets[1]
main()
"""
PAUSE = process(start(), catch("wait", timer("=pause")), service_task("pay"), end())
NOW = process(
    start(), catch("wait", timer("PT0.001S")), script_task("ask", "=now().year", "year"), service_task("tell"), end(),
    process_id="now",
)  # fmt: skip


class Machine:
    def __init__(self, folder):
        self._file = folder / "clocks"
        self._wall = self._steady = 0
        self._write()
        self.node = NodeProcess(folder / "data", program=("-c", PROGRAM, self._file))

    def jump(self, seconds):
        """Set the clock, and return the year that expressions see once all that is due has been done."""
        self._wall += seconds
        self._write()
        self.node.create(process_id="now")
        jobs = []
        self.node.wait_until(lambda: jobs.extend(self.node.take_jobs("tell", timeout_ms=100 * YEAR * 1000)) or jobs)
        return json.loads(jobs[0].variables)["year"]

    def advance(self, seconds):
        self._steady += seconds
        return self.jump(seconds)

    def _write(self):
        self._file.with_suffix(".new").write_text(f"{self._wall} {self._steady}")
        self._file.with_suffix(".new").replace(self._file)


@pytest.fixture
def machine(tmp_path):
    machine = Machine(tmp_path)
    with machine.node as node:
        node.deploy(PAUSE)
        node.deploy(NOW)
        yield machine


def test_a_forward_jump_fires_the_timers_that_are_due(machine):
    due, _ = (machine.node.create({"pause": pause}) for pause in ("PT1H", "PT3H"))

    machine.jump(2 * HOUR)

    assert machine.node.waiting_instances() == {due}


def test_a_brief_backward_jump_changes_nothing_even_across_a_restart(machine):
    node = machine.node
    before = node.create({"pause": "PT1H"})
    machine.jump(-50 * YEAR)
    node.kill()
    node.start()
    during = node.create({"pause": "PT1H"})
    assert node.status()["clock_ahead_ms"] > 49 * YEAR * 1000

    machine.jump(50 * YEAR)

    assert node.waiting_instances() == set()
    machine.advance(HOUR + 60)
    assert node.waiting_instances() == {before, during}


def test_a_lasting_backward_jump_is_followed_and_timers_keep_their_remaining_time(machine):
    node, year = machine.node, time.gmtime().tm_year
    machine.jump(10 * YEAR)
    key = node.create({"pause": "PT1H"})
    machine.jump(-10 * YEAR)

    assert machine.advance(10 * 60) > year + 5
    assert machine.advance(6 * 60) <= year + 1

    node.kill()
    node.start()
    machine.advance(30 * 60)
    assert node.waiting_instances() == set()
    machine.advance(30 * 60)
    assert node.waiting_instances() == {key}
