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
    """Ends one command after a number of requests, which are counted over all commands."""

    def __init__(self, engines, number, counts_reads):
        self.has_killed = False
        self._engines = engines
        self._left = number
        self._counts_reads = counts_reads
        self._lock = Lock()

    def run(self, *command):
        """Return whether the command was killed."""
        if self.has_killed:
            self._engines.run(*command)
            return False
        send = requests.Session.send

        def send_until_killed(session, request, **options):
            with self._lock:
                if not self.has_killed:
                    response = send(session, request, **options)
                    is_change = request.method in ("PUT", "DELETE") or (request.body and "/view/" in request.url)
                    self._left -= bool(is_change or self._counts_reads)
                    self.has_killed = not self._left
                if self.has_killed:
                    raise Killed
                return response

        with pytest.MonkeyPatch.context() as patch, suppress(Killed):
            patch.setattr(requests.Session, "send", send_until_killed)
            self._engines.run(*command)
        active = [api.ids("process-instance", active=True) for api in (self._engines.ours, self._engines.theirs)]
        assert not set.intersection(*active)
        return self.has_killed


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


def stage_and_abort(engines, killer):
    _, paused = open_shop(engines.theirs, 2)
    engines.theirs.put(f"process-instance/{paused}/suspended", suspended=True)
    before = read_suspensions(engines.theirs)
    killer.run("stage")
    while engines.run("status")["phase"]:
        killer.run("abort")
    assert read_suspensions(engines.theirs) == before
    assert engines.ours.get("process-instance") == engines.ours.get("process-definition") == []


@pytest.mark.timeout(3600)
@pytest.mark.parametrize("journey", [move_all_the_way, stage_and_abort])
@pytest.mark.parametrize("after", ["changes", pytest.param("requests", marks=pytest.mark.chaos)])
def test_an_import_continues_after_a_kill(engines, journey, after):
    for number in count(1):
        killer = Killer(engines, number, counts_reads=after == "requests")
        journey(engines, killer)
        if not killer.has_killed:
            break
        engines.clear()
    print(f"The command was killed after each of {number - 1} {after}.")
    assert number > 10
