"""One seed: cells get commands under faults, and the twin then gets those that took effect, at the same times."""

import asyncio
import random
from contextlib import suppress
from dataclasses import replace

from flowplane_engine.core.flow.moments import PUNCTUAL_MS
from flowplane_engine.core.records.requests import JobAmount
from flowplane_engine.node.gateway.own_protocol import ProcessPause
from tests.simulation import faults, jobs
from tests.simulation.cases import KINDS, PAUSABLE, REFUSALS, deploy, plan_case
from tests.simulation.cluster import MAX_CLOCK_OFFSET, simulate
from tests.simulation.generated.cell_clients import Clients
from tests.simulation.generated.comparison import Outage, Play
from tests.simulation.generated.histories import Case
from tests.simulation.generated.models import Model
from tests.simulation.generated.traces import Traces
from tests.simulation.history import History
from tests.simulation.loop import EPOCH_SECONDS, sleep_until

# A run has generated cases and a few of the fixed kinds, or else only fixed ones.
MODELS = 2
CASES_OF_A_MODEL = 2
FIXED_CASES = 4
ONLY_FIXED_CASES = 14
# The seconds of a run. Between the last two, only a lasting fault is left, and the healthy cells get new work.
BEGINS_AT = 3
FAULTS_END_AT = 40
CALM_AT = 65
ENDS_AT = 95
# After a fault, the cells need up to this long to connect again.
RECOVERY_SECONDS = 3


class Run:
    """Runs a seed, and keeps what the judge needs.

    Attributes:
        lost_cell: the cell with the fault that never ends, or None.
        unreachable_cell: the same, unless that cell is only slow.
        paused_kind: the process that a person pauses for a while, or None.
        commands: those of the fixed kinds that took effect, with the times at which they did.
        plays: one for each generated case.
        new_work: for each partition of a healthy cell, whether it has accepted an instance at `CALM_AT`.
        waiting_jobs: how many jobs each of these partitions has left at the end.
        starved_jobs: how many of those the healthy cells report as a problem.
    """

    def __init__(self, seed, kinds=None, features=None):
        """With `kinds`, a run has only these fixed models. With `features`, all generated models have exactly those."""
        chance = self._chance = random.Random(seed)
        cells, cell_size = chance.choice([(2, 1), (2, 1), (2, 2), (3, 1)])
        self.seed = seed
        self.lost_cell = chance.choice([None, chance.randint(1, cells)])
        self.acknowledged = set()
        self.limit_changes = []
        self.new_work = {}
        self.faults = 0
        self._lasting_fault = chance.choice(faults.LASTING)
        self.unreachable_cell = None if self._lasting_fault is faults.stay_slow else self.lost_cell
        self._kinds = chance.sample(kinds, min(len(kinds), 3)) if kinds else [chance.choice(list(KINDS))]
        self._fixed_cases = ONLY_FIXED_CASES if kinds else FIXED_CASES
        self._models = [Model(chance, f"generated{number}", features) for number in range(0 if kinds else MODELS)]
        self._cases = [
            Case(chance, model, f"{model.process_id}-{number}", cells * cell_size, chance.uniform(BEGINS_AT, 20))
            for model in self._models
            for number in range(CASES_OF_A_MODEL)
        ]
        self._limits_jobs = chance.random() < 0.4
        self.paused_kind = self._kinds[0] if self._kinds[0] in PAUSABLE and chance.random() < 0.4 else None
        simulate(self._run_cells, seed, cells, cell_size)
        self.expected, twins = simulate(self._run_twin, seed, cells=1)
        self.plays = [self._make_play(case, twins) for case in self._cases]

    async def _run_cells(self, cluster):
        chance = self._chance
        self.layout = cluster.layout
        cluster.has_lagging_history = chance.random() < 0.25
        pause_times = sorted(chance.uniform(BEGINS_AT, FAULTS_END_AT + 10) for _ in range(2))
        await deploy(cluster, [*self._kinds, "job"])
        clients = Clients(cluster, chance)
        await clients.deploy(self._models)
        generated = [(case.model, it) for case in self._cases for it in case.commands if it.at < CALM_AT]
        planned = []
        for number in chance.sample(range(1000), self._fixed_cases):
            planned += plan_case(chance, chance.choice(self._kinds), number, chance.uniform(BEGINS_AT, FAULTS_END_AT))
        workers = [asyncio.create_task(jobs.work(cell, chance)) for cell in cluster.cells.values()]
        await asyncio.gather(
            *(self._send(cluster, command) for command in planned),
            *(clients.send(model, command) for model, command in generated),
            clients.resume_all(CALM_AT + 1),
            *(self._disturb(cluster, cell) for cell in cluster.cells.values()),
            *(self._give_work(cluster, partition) for partition in self.layout.all_partition_ids),
            self._change_limits(cluster),
            self._pause(cluster, pause_times if self.paused_kind else []),
            sleep_until(ENDS_AT - 6),
        )
        healthy = [cell for cell in cluster.cells.values() if cell.number != self.lost_cell]
        self.starved_jobs = sum(await asyncio.gather(*map(jobs.count_starved, healthy)))
        for worker in workers:
            assert not worker.done(), worker.result()
        self._observe(cluster)
        stored = [command for command in planned if command.name in self.history.stored]
        self.commands = [replace(command, at=cluster.executed_at[command.name]) for command in stored]
        self._note_generated(cluster, clients.acknowledged)
        if self.lost_cell and not self.unreachable_cell:
            # The slow cell must run, so that its tasks can be cancelled.
            next(self._lasting, None)

    def _note_generated(self, cluster, acknowledged):
        inputs = [command for command in acknowledged if not command.is_disturbance]
        # A message without a time to live need not be stored if nothing waits for it.
        self.acknowledged.update(it.name for it in inputs if it.action != "message" or it.ttl)
        effective = self.history.stored | {command.name for command in inputs}
        self._inputs = {
            case: {
                it.name: replace(it, at=cluster.executed_at[it.name]) for it in case.commands if it.name in effective
            }
            for case in self._cases
        }
        self._traces = self._read_traces(cluster)
        self._outages = [
            Outage(partition, began_at, ended_at + RECOVERY_SECONDS)
            for cell, began_at, ended_at in cluster.outages
            for partition in self._list_partitions(cell)
        ]

    def _list_partitions(self, cell):
        return [it for it in self.layout.all_partition_ids if self.layout.find_cell(it) == cell]

    def _read_traces(self, cluster):
        records = [(partition, record) for _, partition, record in cluster.written]
        return Traces(records, {model.process_id for model in self._models}, 1000 * EPOCH_SECONDS)

    def _make_play(self, case, twins):
        return Play(
            case,
            self._inputs[case],
            self._traces,
            twins,
            self._outages,
            tie_seconds=PUNCTUAL_MS / 1000 + 2 * MAX_CLOCK_OFFSET,
            lost_partitions=set(self._list_partitions(self.unreachable_cell)),
            settled_at=ENDS_AT - 8,
        )

    def _observe(self, cluster):
        self.written = list(cluster.written)
        self.history = History(self.written)
        self.story = list(cluster.story)
        self.failures = list(cluster.loop.failures)
        self.waiting_jobs = {}
        for cell in cluster.cells.values():
            cell.check_running()
            if cell.number != self.lost_cell:
                for state in cell.node.list_states():
                    self.waiting_jobs[state.partition] = (
                        state.ready_jobs["job"].total if "job" in state.ready_jobs else 0
                    )

    async def _send(self, cluster, command):
        await sleep_until(command.at)
        cells = list(cluster.cells.values())
        running = [cell for cell in cells if not cell.process.is_dead]
        with suppress(*REFUSALS):
            await command.send(self._chance.choice(running or cells))
            self.acknowledged.add(command.name)

    async def _pause(self, cluster, times):
        async def change(at, is_paused):
            await sleep_until(at)
            cluster.note(f"{self.paused_kind} is to be {'paused' if is_paused else 'resumed'}")
            with suppress(*REFUSALS):
                await cluster.cells[1].call("PauseProcess", ProcessPause(self.paused_kind, is_paused))

        await asyncio.gather(*map(change, times, (True, False), strict=False))

    async def _disturb(self, cluster, cell):
        chance = self._chance
        await sleep_until(BEGINS_AT)
        until = chance.uniform(BEGINS_AT, FAULTS_END_AT) if cell.number == self.lost_cell else FAULTS_END_AT
        count = await faults.disturb(cluster, cell, chance, until)
        self.faults += count
        if cell.number == self.lost_cell:
            await sleep_until(until)
            self._lasting = faults.begin(cluster, cell, self._lasting_fault)
            next(self._lasting)
            self.faults += 1

    async def _give_work(self, cluster, partition):
        if self._limits_jobs:
            await sleep_until(self._chance.uniform(BEGINS_AT, FAULTS_END_AT))
            await jobs.add_jobs(cluster, partition, 8)
        if self.layout.find_cell(partition) != self.lost_cell:
            await sleep_until(CALM_AT)
            self.new_work[partition] = bool(await jobs.add_jobs(cluster, partition, 1))

    async def _change_limits(self, cluster):
        chance = self._chance
        if not self._limits_jobs:
            return
        kinds = chance.choice([(1, 0), (1, 0), (0, 1), (1, 2)])
        times = [0, chance.uniform(BEGINS_AT, FAULTS_END_AT), chance.uniform(BEGINS_AT, FAULTS_END_AT + 10)]
        for at in sorted(chance.sample(times, chance.randint(1, 3))):
            await sleep_until(at)
            size = chance.choice([1, 2, 3, 4, 5, 7, 1000])
            self.limit_changes.append(await jobs.change_limit(cluster, JobAmount(*(size * kind for kind in kinds))))

    async def _run_twin(self, cluster):
        async def send(command):
            await sleep_until(command.at)
            # The judge sees it if a deadline has ended the job only here.
            with suppress(*(REFUSALS if command.action == "complete" else ())):
                await command.send(cluster.cells[1])

        await deploy(cluster, self._kinds)
        clients = Clients(cluster, self._chance)
        await clients.deploy(self._models)
        await asyncio.gather(
            *map(send, self.commands),
            *(clients.send(case.model, it) for case, inputs in self._inputs.items() for it in inputs.values()),
            self._pause(cluster, self.history.pause_times),
            sleep_until(ENDS_AT),
        )
        return History(cluster.written), self._read_traces(cluster)
