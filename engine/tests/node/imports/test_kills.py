"""Kills `flowctl import` after each of its requests, before it has read the answer, and runs it again."""

from contextlib import suppress
from itertools import count
from threading import Lock

import pytest
import requests
from tests.node.imports.shop import list_active, open_shop, read_suspensions

pytestmark = pytest.mark.servers


class Killed(BaseException):
    """No handler of the command catches this, and no further request leaves it."""


class Killer:
    """Ends each command that it runs after the same number of requests."""

    def __init__(self, engines, number, counts_reads):
        self.has_killed = False
        self._engines = engines
        self._number = number
        self._counts_reads = counts_reads
        self._lock = Lock()

    def run(self, *command):
        """Return whether the command was killed."""
        left = self._number
        send = requests.Session.send

        def send_until_killed(session, request, **options):
            nonlocal left
            with self._lock:
                if left:
                    response = send(session, request, **options)
                    is_change = request.method in ("PUT", "DELETE") or (request.body and "/view/" in request.url)
                    left -= bool(is_change or self._counts_reads)
                if not left:
                    self.has_killed = True
                    raise Killed
                return response

        with pytest.MonkeyPatch.context() as patch, suppress(Killed):
            patch.setattr(requests.Session, "send", send_until_killed)
            self._engines.run(*command)
        active = [api.ids("process-instance", active=True) for api in (self._engines.ours, self._engines.theirs)]
        assert not set.intersection(*active)
        return not left


def move_all_the_way(engines, killer):
    moved, paused, left, withdrawn = open_shop(engines.theirs, 4)
    engines.theirs.put(f"process-instance/{paused}/suspended", suspended=True)
    for command in (("stage", "--leave", left), ("commit",), ("withdraw", withdrawn), ("finish",)):
        if killer.run(*command) and (command != ("finish",) or engines.run("status")["phase"]):
            engines.run(*command)
    roots = engines.ours.get("process-instance", rootProcessInstances=True)
    assert sorted((it["id"], it["suspended"]) for it in roots) == sorted([(moved, False), (paused, True)])
    assert len(engines.ours.get("process-definition")) == 2
    assert list_active(engines.theirs) == {left, withdrawn}
    assert engines.theirs.get("process-instance", suspended=True) == []


def stage_and_abort(engines, stage, abort):
    _, paused = open_shop(engines.theirs, 2)
    engines.theirs.put(f"process-instance/{paused}/suspended", suspended=True)
    before = read_suspensions(engines.theirs)
    stage("stage")
    for run in (abort, engines.run):
        if engines.run("status")["phase"]:
            run("abort")
    assert read_suspensions(engines.theirs) == before
    assert engines.ours.get("process-instance") == engines.ours.get("process-definition") == []


def abort_a_killed_stage(engines, killer):
    stage_and_abort(engines, killer.run, engines.run)


def kill_an_abort(engines, killer):
    stage_and_abort(engines, engines.run, killer.run)


@pytest.mark.timeout(3600)
@pytest.mark.parametrize("journey", [move_all_the_way, kill_an_abort, abort_a_killed_stage])
@pytest.mark.parametrize("after", ["changes", pytest.param("requests", marks=pytest.mark.chaos)])
def test_an_import_continues_after_a_kill(engines, journey, after):
    for number in count(1):
        print(f"Killing after {number} {after}")
        killer = Killer(engines, number, counts_reads=after == "requests")
        journey(engines, killer)
        if not killer.has_killed:
            break
        engines.clear()
    assert number > 5
