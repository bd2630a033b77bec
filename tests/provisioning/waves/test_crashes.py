"""A release that fails late reaches nothing beyond the first wave, wherever the clock process is killed."""

import os
import signal
from contextlib import suppress

import pytest
from django.db import connection

from provisioning import executor
from provisioning.models import Cluster, Operation, PendingMaintenance, Region
from provisioning.services.maintenance.periodic import run_maintenance
from tenants.models import AuditEvent
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.forking import is_killed_during
from tests.provisioning.kills import act_as_system
from tests.provisioning.waves.fleet import Fleet, start, touched


class Crash(BaseException):
    """Passes every error boundary, and rolls back the open transaction as a lost connection does."""


def raise_crash():
    raise Crash


def run_here(work):
    with suppress(Crash):
        work(raise_crash)
        return False
    return True


def run_in_child(work):
    connection.close()
    try:
        return is_killed_during(lambda: (act_as_system(), work(lambda: os.kill(os.getpid(), signal.SIGKILL))))
    finally:
        act_as_system()


def check_late_failure(region, journal, run, *, is_thorough):
    fleet, crashes = Fleet(region, 25, each=20, volunteers=3), []
    journal.write_text("")

    def tick_until_new_point(crash):
        def reach(side, sql):
            point = f"{side} {sql[:90]!r}\n"
            if sql.startswith(("INSERT", "UPDATE", "DELETE")) and point not in (known := journal.read_text()):
                journal.write_text(known + point)
                crash()

        def wrap(execute, sql, *arguments):
            reach("before", sql)
            result = execute(sql, *arguments)
            reach("after", sql)
            return result

        with connection.execute_wrapper(wrap):
            run_maintenance()

    def tick():
        if is_thorough:
            journal.write_text("")
        while run(tick_until_new_point):
            crashes.append(None)
            assert not PendingMaintenance.objects.filter(member__wave__gt=1).exclude(due_at=None).exists()

    fleet.tick = tick
    start()
    assert (fleet.run(3).wave, touched()) == (1, fleet.volunteers)

    # The engines exit after two minutes and recover. The clock process is back only when their observation is over.
    fleet.age(2)
    for row in fleet.volunteers:
        region.kill(row.pk)
    fleet.observe()
    journal.write_text("")
    upgrade = fleet.pass_wave()

    assert (upgrade.state, upgrade.wave, upgrade.release.is_stopped) == ("stopped", 1, True)
    assert set(Cluster.objects.filter(drill_of=None, spec_generation__gt=1)) == fleet.volunteers
    assert Operation.objects.filter(kind="upgrade").count() == Cluster.objects.exclude(drill_of=None).count() == 3
    assert PendingMaintenance.objects.count() == 500
    assert AuditEvent.objects.filter(action="operator.fleetupgrade.stopped").count() == 1
    assert len(crashes) > 40
    return len(crashes)


@pytest.mark.faults
def test_a_crash_before_and_after_each_write(region, tmp_path):
    check_late_failure(region, tmp_path / "points", run_here, is_thorough=False)


@pytest.mark.chaos
@pytest.mark.timeout(1200)
def test_a_kill_before_and_after_each_write_of_each_pass(committed, tmp_path, monkeypatch):
    region = FakeRegion()
    monkeypatch.setitem(executor.BACKENDS, "pretend", lambda _slug: region)
    Region.objects.create(slug="pretend", name="Pretend", backend="pretend", domain="pretend.example")
    print("kills:", check_late_failure(region, tmp_path / "points", run_in_child, is_thorough=True))
