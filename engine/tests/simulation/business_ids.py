"""Clients race to start instances with a few business ids, while cells fail, the cluster grows and is restored."""

import asyncio
import random
import shutil
from collections import Counter
from contextlib import suppress
from copy import deepcopy
from dataclasses import replace
from math import inf

from flowplane_engine.core.records import events as e
from flowplane_engine.node.gateway.calls.camunda7 import Camunda7Call
from flowplane_engine.node.gateway.camunda7 import dispatch
from flowplane_engine.node.gateway.camunda7.commands import Start
from flowplane_engine.node.gateway.command_table import load_commands
from flowplane_engine.node.gateway.grpc_messages.deployments import Deployment
from flowplane_engine.node.gateway.grpc_messages.events import MessagePublication
from flowplane_engine.node.gateway.grpc_messages.instances import InstanceCancellation, InstanceMigration, InstanceStart
from flowplane_engine.node.gateway.own_protocol import SettingValues
from flowplane_engine.node.server.trace_context import IDEMPOTENCY_KEY
from flowplane_engine.storage.records import RecordReader
from tests.languages.bpmn import build as b
from tests.simulation import faults
from tests.simulation.cases import REFUSALS
from tests.simulation.cluster import MAX_CLOCK_OFFSET, Cell, simulate
from tests.simulation.loop import EPOCH_SECONDS

PROCESS_IDS = ("order", "refund")
BUSINESS_IDS = ("A-1", "B-2", "C-3", "D-4")
PHASE_SECONDS = 12


def write_model(process_id):
    by_message = [b.start("ordered", event=b.message(process_id)), "work"]
    return b.process(b.start(), b.service_task("work"), b.end(), by_message, process_id=process_id)


class Race:
    """One seed's run. Only the logs and the operator's responses decide on its `violations`.

    Attributes:
        periods: from each acknowledgement that uniqueness is on, until the next request that may turn it off.
        counts: how often the logs have what the run is meant to try.
    """

    def __init__(self, seed):
        self.periods = []
        self.violations = []
        self.counts = Counter()
        self._chance = random.Random(f"business ids {seed}")
        self._sent_keys = []
        simulate(self._run, seed)

    async def _run(self, cluster):
        self._cluster = cluster
        files = [(f"{it}.bpmn", write_model(it)) for it in PROCESS_IDS]
        await cluster.cells[1].call("DeployResource", Deployment(files))
        self._versions = [process.key for process in cluster.cells[1].node.first_replica.state.latest.values()]
        clients = [asyncio.create_task(self._send_forever()) for _ in range(6)]
        # The starts before the first switch run on any partition, and leave their idempotency keys there.
        await asyncio.sleep(2)
        await self._play_phase()
        self._grow()
        backup = asyncio.create_task(self._back_up())
        await self._play_phase()
        self._judge()
        self._restore(*await backup)
        await self._play_phase()
        self._judge()
        for client in clients:
            if not client.cancel():
                client.result()

    # Faults and the operator ------------------------------------------------------------------------------------------

    async def _play_phase(self):
        cluster = self._cluster
        until = cluster.loop.time() + PHASE_SECONDS
        operator = asyncio.create_task(self._switch_forever())
        await asyncio.sleep(PHASE_SECONDS / 3)
        await faults.disturb(cluster, self._choose_cell(), self._chance, until)
        await asyncio.sleep(max(until - cluster.loop.time(), 0))
        if not operator.cancel():
            operator.result()

    async def _switch_forever(self):
        while True:
            if await self._switch(is_on=True):
                self.periods.append([self._cluster.loop.time(), inf])
                await asyncio.sleep(self._chance.uniform(1, 8))
                # A request to turn it off that stays unanswered might take effect at any later time.
                self._end_periods()
                if not await self._switch(is_on=False):
                    return
            await asyncio.sleep(self._chance.uniform(0.01, 0.5))

    async def _switch(self, *, is_on):
        with suppress(*REFUSALS):
            await self._cluster.cells[1].call("SetSettings", SettingValues({"unique_business_ids": is_on}))
            return True
        return False

    def _end_periods(self):
        for period in self.periods:
            period[1] = min(period[1], self._cluster.loop.time())

    def _grow(self):
        cluster = self._cluster
        for cell in cluster.cells.values():
            cell.kill()
            cell.layout = replace(cell.layout, partitions=3)
        cluster.layout = cluster.cells[1].layout
        cluster.cells[3] = Cell(cluster, replace(cluster.layout, cell=3), cluster.cells[1].path.with_name("3"))
        for cell in cluster.cells.values():
            cell.start()

    async def _back_up(self):
        """Copy all volumes at one instant."""
        await asyncio.sleep(self._chance.uniform(2, PHASE_SECONDS - 1))
        records = {}
        for number, cell in self._cluster.cells.items():
            shutil.copytree(cell.path, cell.path.with_suffix(".backup"))
            records[number] = deepcopy(cell.disk.records)
        return records, len(self._cluster.written)

    def _restore(self, records, written_count):
        cluster = self._cluster
        self._end_periods()
        for number, cell in cluster.cells.items():
            cell.kill()
            cell.disk.records = records[number]
            shutil.rmtree(cell.path)
            cell.path.with_suffix(".backup").rename(cell.path)
        del cluster.written[written_count:]
        for cell in cluster.cells.values():
            cell.start()

    # Clients ----------------------------------------------------------------------------------------------------------

    def _choose_cell(self):
        return self._chance.choice(list(self._cluster.cells.values()))

    async def _send_forever(self):
        chance = self._chance
        requests = (self._start, self._start_with_key, self._publish, self._start_as_camunda7, self._end, self._migrate)
        while True:
            await asyncio.sleep(chance.uniform(0, 0.25))
            send = chance.choices(requests, weights=(2, 3, 1, 1, 5, 1))[0]
            with suppress(*REFUSALS):
                await send(self._choose_cell(), chance.choice(PROCESS_IDS), chance.choice(BUSINESS_IDS))

    async def _start(self, cell, process_id, business_id):
        await cell.call("CreateProcessInstance", InstanceStart(process_id, business_id=business_id))

    async def _start_with_key(self, cell, process_id, business_id):
        """Half of these repeat an earlier request. A tag shows its idempotency key in the log."""
        if self._sent_keys and self._chance.random() < 0.5:
            key, process_id, business_id = self._chance.choice(self._sent_keys)
        else:
            key = f"key-{len(self._sent_keys)}"
            self._sent_keys.append((key, process_id, business_id))

        async def send():
            IDEMPOTENCY_KEY.set(key)
            start = InstanceStart(process_id, tags=(key,), business_id=business_id)
            return await cell.commands.run(load_commands()["CreateProcessInstance"], start)

        await cell.run(send)

    async def _publish(self, cell, process_id, business_id):
        correlation_key = self._chance.choice(["", "", business_id, "other"])
        message = MessagePublication(process_id, correlation_key, self._chance.choice([0, 2000]))
        message.business_id = business_id
        await cell.call("PublishMessage", message)

    async def _start_as_camunda7(self, cell, process_id, business_id):
        message = self._chance.choice(["", process_id])
        call = Camunda7Call(0, Start(process_id, 0, business_id, returns_variables=False, message=message), b"{}")
        await cell.run(dispatch.send, cell.commands, call)

    async def _end(self, cell, _process_id, business_id):
        await cell.call("CancelProcessInstance", InstanceCancellation(self._find_running(business_id)))

    async def _migrate(self, cell, _process_id, business_id):
        target = self._chance.choice(self._versions)
        migration = InstanceMigration(self._find_running(business_id), target, [("work", "work")])
        await cell.call("MigrateProcessInstance", migration)

    def _find_running(self, business_id):
        states = [state for cell in self._cluster.cells.values() for state in cell.node.list_states()]
        keys = [it.key for state in states for it in state.instances.values() if it.business_id == business_id]
        return self._chance.choice(keys or [1])

    # The invariants ---------------------------------------------------------------------------------------------------

    def _judge(self):
        """Of the instances that have started with one id while uniqueness was on, only one runs in each process."""
        process_ids = {}
        running = {}
        keys = Counter()
        for _, partition, record in self._cluster.written:
            for event in RecordReader().read(record).events:
                match event:
                    case e.ProcessDeployed():
                        process_ids[event.key] = event.process_id
                    case e.InstanceStarted():
                        keys.update(event.tags)
                        self.counts["starts on the added partition"] += partition == 3
                        if self._was_on(event.started_at / 1000 - EPOCH_SECONDS):
                            self.counts["starts"] += 1
                            self._enter(running, event.key, process_ids[event.process_key], event.business_id)
                    case e.ElementMigrated() if event.key in running:
                        self.counts["migrations"] += 1
                        _, business_id = running.pop(event.key)
                        self._enter(running, event.key, process_ids[event.process_key], business_id)
                    case e.ElementLeft():
                        running.pop(event.key, None)
                    case e.PartitionAdded():
                        self.counts["growths"] += 1
        self.violations += [f"{key} has started {count} instances" for key, count in keys.items() if count > 1]

    def _was_on(self, time):
        return any(began + MAX_CLOCK_OFFSET < time < ended - MAX_CLOCK_OFFSET for began, ended in self.periods)

    def _enter(self, running, key, process_id, business_id):
        for other, place in running.items():
            if place == (process_id, business_id):
                self.violations.append(f"{other} and {key} both run {process_id} with {business_id}")
        running[key] = process_id, business_id
