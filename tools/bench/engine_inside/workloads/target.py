"""A running cluster, as the workloads use it over REST, and the faults that it shows meanwhile."""

from __future__ import annotations

import asyncio
import re
import ssl
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager
from http import HTTPStatus
from typing import Any

import msgspec

from tools.bench.engine_inside.peers.json_client import JsonClient
from tools.bench.engine_inside.processes import has_name
from tools.bench.engine_inside.running_node import RunningNode
from tools.bench.engine_inside.workloads.meter import Meter, Use
from tools.bench.engine_inside.workloads.models import process

CALLERS = 32
EMPTY_PROCESS = "empty"
_PATIENCE_SECONDS = 300
_POLL_SECONDS = 0.1
_LOGGED_FAULTS = {
    "a partition got a new leader": re.compile(r"\bleading partition="),
    "a node stopped serving": re.compile(r"\b(node_blocked|leadership_lost)\b"),
    "a command or the view failed": re.compile(r"\b(command_failed|view_failed)\b"),
}


async def for_each[Item](call: Callable[[Item], Awaitable[object]], items: Iterable[Item]) -> None:
    """Make a call for each item, with `CALLERS` of them at a time."""
    remaining = iter(items)

    async def call_repeatedly() -> None:
        for item in remaining:
            await call(item)

    await asyncio.gather(*(call_repeatedly() for _ in range(CALLERS)))


class Target:
    """Calls the node that led at the start. Paths have no leading slash."""

    def __init__(self, nodes: list[RunningNode]) -> None:
        self.nodes = nodes
        self.leader = nodes[nodes[0].find_leader()]
        trust = ssl.create_default_context(cafile=self.leader.folder / "tls.crt")
        headers = {"authorization": f"Bearer {(self.leader.folder / 'token').read_text()}"}
        self.client = JsonClient(f"https://{self.leader.address}", trust, headers)
        self._failed_requests: Counter[str] = Counter()

    async def prepare(self) -> None:
        """Start the views. Faults count from here on."""
        await self.deploy({"empty.bpmn": process(EMPTY_PROCESS)})
        await self.start(EMPTY_PROCESS)
        await self.settle()
        self._meter = Meter(self.nodes)
        self._log_servers = self._list_log_servers()
        self._logged_before = self._count_logged_faults()

    def close(self) -> None:
        """Close the connections."""
        self.client.close()

    async def request(self, method: str, path: str, content: Any = None) -> Any:
        """Return the response's JSON. A refusal counts as a fault, and returns None."""
        status, body = await self.client.send(method, path, b"" if content is None else msgspec.json.encode(content))
        if status >= HTTPStatus.MULTIPLE_CHOICES:
            self.note_failure(f"{method} /{path} got {status}: {body[:200]!r}")
            return None
        return msgspec.json.decode(body or b"{}")

    def note_failure(self, description: str) -> None:
        """Count a failed request as a fault."""
        self._failed_requests[description] += 1

    async def deploy(self, files: dict[str, str]) -> None:
        """Deploy models by their file names, through the API of their dialect."""
        if any("xmlns:camunda" in text for text in files.values()):
            await self.client.upload("engine-rest/deployment/create", files)
        else:
            await self.client.upload("v2/deployments", files, "resources")

    async def start(self, process_id: str, variables: Any = None, **members: Any) -> Any:
        """Start an instance, like `request`."""
        content = {"processDefinitionId": process_id, "variables": variables or {}, **members}
        return await self.request("POST", "v2/process-instances", content)

    async def work(
        self, job_type: str, count: int, result: Callable[[Any], Any] = lambda _: {}, **members: Any
    ) -> None:
        """Complete this many jobs, each with the variables that `result` returns for it."""

        async def complete(job: Any) -> None:
            await self.client.post(f"v2/jobs/{job['jobKey']}/completion", {"variables": result(job)})

        poll = {"type": job_type, "timeout": 600_000, "requestTimeout": 5000, **members}
        async with asyncio.timeout(_PATIENCE_SECONDS):
            while count:
                found = await self.client.post("v2/jobs/activation", poll | {"maxJobsToActivate": min(count, CALLERS)})
                await asyncio.gather(*map(complete, found["jobs"]))
                count -= len(found["jobs"])

    async def settle(self) -> None:
        """Wait until every view has stored the whole log."""
        async with asyncio.timeout(_PATIENCE_SECONDS):
            for node in self.nodes:
                await asyncio.sleep(_POLL_SECONDS)
                while (status := node.read_status())["unviewed_records"] or status["view"] in ("starting", "copying"):
                    await asyncio.sleep(2 * _POLL_SECONDS)

    @asynccontextmanager
    async def measuring(self, use: Use) -> AsyncIterator[None]:
        """Add what the block's work uses until the views have stored it. Settle earlier work first."""
        before = self._meter.read()
        following = asyncio.create_task(self._meter.follow_log())
        try:
            yield
            await self.settle()
        finally:
            following.cancel()
        for name, amount in self._meter.read().items():
            use.sums[name] += amount - before[name]

    def find_faults(self) -> Counter[str]:
        """Return how often each fault has occurred."""
        restarts = Counter({"a log server was restarted": len(self._log_servers - self._list_log_servers())})
        return self._failed_requests + restarts + (self._count_logged_faults() - self._logged_before)

    def _list_log_servers(self) -> set[int]:
        return {pid for node in self.nodes for pid in node.list_processes() if has_name(pid, "nats-server")}

    def _count_logged_faults(self) -> Counter[str]:
        text = "".join((node.folder / "node.log").read_text() for node in self.nodes)
        return Counter({fault: len(pattern.findall(text)) for fault, pattern in _LOGGED_FAULTS.items()})
