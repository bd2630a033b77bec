"""While a cell is down, the others keep a share of each job limit, or else they report their starved jobs."""

import asyncio

import pytest
from flowplane_engine.core.records.requests import JobAmount
from tests.simulation import faults
from tests.simulation.cases import deploy
from tests.simulation.cluster import simulate
from tests.simulation.jobs import add_jobs, change_limit, count_starved, take_jobs

HOUR_MS = 3_600_000


def run_outage(before, during=None, *, lost=2, fault=faults.kill, cell_size=1):
    """Let a cell attract a limit and fail. Return how many of ten jobs the other one hands out, and how many starve."""

    async def scenario(cluster):
        healthy = cluster.cells[3 - lost]
        await deploy(cluster, ["job"])
        if before:
            await change_limit(cluster, before)
        await add_jobs(cluster, lost * cell_size, 20)
        await asyncio.sleep(1)
        next(fault(cluster, cluster.cells[lost]))
        if during:
            await change_limit(cluster, during)
        await add_jobs(cluster, healthy.number * cell_size, 10)
        await asyncio.sleep(10)
        return len(await take_jobs(healthy, 1000, HOUR_MS)), await count_starved(healthy)

    return simulate(scenario, cell_size=cell_size)


@pytest.mark.parametrize("limit", [JobAmount(5, 0), JobAmount(0, 5), JobAmount(5, 20)], ids=str)
@pytest.mark.parametrize("lost", [1, 2])
@pytest.mark.parametrize("cell_size", [1, 3])
def test_a_healthy_cell_keeps_a_share(limit, lost, cell_size):
    assert run_outage(limit, lost=lost, cell_size=cell_size) == (1, 0)


@pytest.mark.parametrize("fault", [faults.kill, faults.freeze, faults.fill_disk])
def test_a_limit_that_is_set_during_an_outage_gives_a_healthy_cell_its_reserve(fault):
    assert run_outage(None, JobAmount(16, 0), fault=fault) == (2, 0)


@pytest.mark.parametrize(("before", "during", "share"), [(10, 1000, 10), (10, 12, 3), (1, 2, 1), (1000, 4, 1)])
def test_a_changed_limit_gives_a_healthy_cell_what_the_other_cannot_hold_or_its_reserve(before, during, share):
    assert run_outage(JobAmount(before, 0), JobAmount(during, 0)) == (share, 0)


@pytest.mark.parametrize("lost", [1, 2])
def test_a_limit_that_is_too_small_wins_and_is_reported(lost):
    assert run_outage(JobAmount(1, 0), lost=lost) == (0, 10)


def test_a_limit_counts_as_used_up_although_an_idle_cell_keeps_its_reserve():
    async def scenario(cluster):
        cell = cluster.cells[2]
        await deploy(cluster, ["job"])
        await change_limit(cluster, JobAmount(5, 0))
        await add_jobs(cluster, 2, 10)
        await asyncio.sleep(1)
        return len(await take_jobs(cell)), cell.limits.list_types(cell.node.clock.read_ms())

    assert simulate(scenario) == (4, ("job",))


def test_a_cell_has_its_reserve_if_the_first_cell_fails_right_after_it_has_sent_a_limit():
    async def scenario(cluster):
        await deploy(cluster, ["job"])
        await add_jobs(cluster, 2, 10)
        next(faults.cut_one_way(cluster, cluster.cells[2]))
        await change_limit(cluster, JobAmount(16, 0))
        cluster.cells[1].kill()
        return len(await take_jobs(cluster.cells[2], 1000))

    assert simulate(scenario) == 2
