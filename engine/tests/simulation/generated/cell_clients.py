"""Sends the commands of generated cases to simulated cells."""

import asyncio
from contextlib import suppress

from flowplane_engine.languages.bpmn.dialects import DialectChoice
from flowplane_engine.node.gateway.grpc_messages.deployments import Deployment
from flowplane_engine.node.gateway.grpc_messages.events import MessagePublication, Signal
from flowplane_engine.node.gateway.grpc_messages.instances import InstanceStart, VariablesWrite
from flowplane_engine.node.gateway.grpc_messages.jobs import JobCompletion
from flowplane_engine.node.gateway.own_protocol import SuspensionChange
from tests.simulation.cases import REFUSALS
from tests.simulation.generated.histories import find_job
from tests.simulation.loop import sleep_until


class Clients:
    """`acknowledged` has the commands that got a successful response."""

    def __init__(self, cluster, chance):
        self.acknowledged = []
        self._cluster = cluster
        self._chance = chance
        self._instances = {}

    async def deploy(self, models):
        files = [file for model in models for file in model.files.items()]
        resources = [(f"{process_id}.bpmn", content) for process_id, content in files]
        if resources:
            request = Deployment(resources, dialect=DialectChoice.DETECT)
            await self._cluster.cells[1].call("DeployResource", request)

    async def send(self, model, command):
        """Send a command at its time, unless its instance's start has not been acknowledged by then."""
        await sleep_until(command.at)
        if command.instance and command.instance not in self._instances:
            return
        with suppress(*REFUSALS):
            await self._execute(model, command)
            self.acknowledged.append(command)

    async def resume_all(self, at):
        """Resume the instances whose own resumptions were lost in a fault."""

        async def resume(partition, key):
            with suppress(*REFUSALS):
                await self._call_partition(partition, "ChangeSuspension", SuspensionChange(key, is_suspended=False))

        await sleep_until(at)
        await asyncio.gather(*(resume(*instance) for instance in self._instances.values()))

    async def _execute(self, model, command):
        variables = command.write_variables()
        partition, key = self._instances.get(command.instance, (0, 0))
        match command.action:
            case "start":
                request = InstanceStart(model.process_id, version=-1, variables=variables, business_id=command.key)
                response = await self._call_partition(command.partition, "CreateProcessInstance", request)
                self._instances[command.name] = command.partition, response.key
            case "message":
                request = MessagePublication(
                    command.target, command.key, ttl_ms=1000 * command.ttl, variables=variables
                )
                await self._call_any("PublishMessage", request)
            case "signal":
                request = Signal(command.target, variables)
                await self._call_partition(command.partition, "BroadcastSignal", request)
            case "complete":
                job_key = find_job(self._find_replica(partition)[1].state, key, command.target)
                await self._call_any("CompleteJob", JobCompletion(job_key, variables))
            case "write":
                request = VariablesWrite(key, variables)
                await self._call_any("SetVariables", request)
            case "suspend" | "resume":
                await self._call_any("ChangeSuspension", SuspensionChange(key, command.action == "suspend"))

    def _find_replica(self, partition):
        """Return a partition's cell and its replica there. The twin has only one partition."""
        layout = self._cluster.layout
        partition = min(partition, layout.partitions)
        cell = self._cluster.cells[layout.find_cell(partition)]
        return cell, cell.node.replicas[partition]

    async def _call_partition(self, partition, name, request):
        cell, replica = self._find_replica(partition)
        return await cell.call_partition(replica.id, name, request)

    async def _call_any(self, name, request):
        cells = list(self._cluster.cells.values())
        running = [cell for cell in cells if not cell.process.is_dead]
        return await self._chance.choice(running or cells).call(name, request)
