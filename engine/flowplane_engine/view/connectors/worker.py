"""Takes one connector's jobs, and shares its capacity between their hosts.

All hosts' jobs are in one queue. Those of a busy host are therefore postponed: they stay activated, so that the engine
hands out the jobs behind them, and are released when their host has capacity.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections import OrderedDict
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.languages.bpmn.agent_settings import BUILT_IN_WORKER
from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.support.redaction import describe_failure
from flowplane_engine.support.tasks import cancel_all
from flowplane_engine.view.connectors.catalogue import CallingElement
from flowplane_engine.view.connectors.jobs import ConnectorJob, JobReport, TakenJob
from flowplane_engine.view.connectors.rest_client import RestClient
from flowplane_engine.view.node_client import commands
from flowplane_engine.view.node_client.client import Reply

if TYPE_CHECKING:
    from flowplane_engine.view.connectors.state import ConnectorState

logger = logging.getLogger(__name__)

# After a failover, the lost view's calls are repeated when this has passed.
LEASE_SECONDS = 30.0
CALLS_PER_HOST: Final = 16
_MAX_CALLS: Final = 128
# With half of the capacity in use, the rest is for further hosts.
_CALLS_PER_HOST_WHEN_BUSY: Final = 2
_MAX_INPUT_BYTES: Final = 16 * 1024 * 1024
_JOBS_PER_POLL: Final = 16
_POLL_MS: Final = 5000
# Postponed jobs come back by themselves, in case this view is lost. The more there are, the later.
_SECONDS_PER_POSTPONED: Final = 0.05
_MAX_POSTPONED_SECONDS: Final = 600.0
_MAX_POSTPONED: Final = 50_000
_RETRY_SECONDS: Final = 0.5
_BUSY_SECONDS: Final = 0.05
_read_jobs = msgspec.json.Decoder(dict[str, list[TakenJob]]).decode


@dataclass(slots=True)
class _Host:
    calls: int = 0
    # Until when each job stays activated.
    postponed: OrderedDict[str, float] = field(default_factory=OrderedDict)


class ConnectorWorker:
    """Keeps each job activated for as long as its call lasts. Each connector has its own, so none starves another."""

    def __init__(self, state: ConnectorState, job_type: str, job_class: type[ConnectorJob]) -> None:
        self._state = state
        self._job_type = job_type
        self._job_class = job_class
        self._node = state.node
        self._client = RestClient(state.networks)
        self._hosts: dict[str, _Host] = {}
        # The latest activation of each job in progress.
        self._jobs: dict[str, TakenJob] = {}
        self._tasks: set[asyncio.Task[None]] = set()

    async def run(self) -> None:
        """Run until this is cancelled."""
        try:
            while True:
                await self._state.wait_for_calls(self._job_type)
                if self._measure_load() >= 1:
                    await asyncio.sleep(_BUSY_SECONDS)
                    continue
                await asyncio.gather(*map(self._accept, await self._poll()))
                for name, host in list(self._hosts.items()):
                    if not host.calls:
                        await self._release(host, len(host.postponed) if not self._is_enabled else 1)
                    if not host.calls and not host.postponed:
                        del self._hosts[name]
        finally:
            await cancel_all(set(self._tasks))

    @property
    def _is_enabled(self) -> bool:
        return self._state.runs(self._job_type)

    def _measure_load(self) -> float:
        size = sum(len(it.variables) for it in self._jobs.values())
        return max(len(self._jobs) / _MAX_CALLS, size / _MAX_INPUT_BYTES)

    async def _poll(self) -> list[TakenJob]:
        poll = commands.activate_jobs(
            self._job_type,
            worker=BUILT_IN_WORKER,
            timeout_ms=int(LEASE_SECONDS * 1000),
            max_count=min(_JOBS_PER_POLL, _MAX_CALLS - len(self._jobs)),
            variable_names=self._job_class.variable_names,
            wait_ms=_POLL_MS,
        )
        reply = await self._node.send(poll)
        if not (jobs := _read_jobs(reply.body)["jobs"] if reply.is_success else []):
            await asyncio.sleep(_BUSY_SECONDS if reply.is_success else _RETRY_SECONDS)
        catalogue = self._state.catalogue
        needed = {int(it.process_definition_key) for it in jobs}
        if needed - catalogue.versions.keys():
            await catalogue.refresh()
        if needed - catalogue.versions.keys():
            await catalogue.refresh_other_cells()
        # Otherwise one slow call would keep the whole response in memory.
        return [msgspec.structs.replace(it, variables=it.variables.copy()) for it in jobs]

    async def _accept(self, job: TakenJob) -> None:
        key = job.job_key
        state = self._state
        if key in self._jobs:
            self._jobs[key] = job
            return
        if not self._is_enabled or (version := state.catalogue.versions.get(int(job.process_definition_key))) is None:
            # This node's replica may lack a model that was just deployed.
            await self._keep(key, _RETRY_SECONDS if self._is_enabled else 0)
            return
        work = self._job_class(job, version.calls.get((self._job_type, job.element_id), CallingElement()), state)
        host = self._hosts.setdefault(work.find_host(), _Host())
        host.postponed.pop(key, None)
        if host.calls >= (CALLS_PER_HOST if 2 * self._measure_load() < 1 else _CALLS_PER_HOST_WHEN_BUSY):
            await self._postpone(key, host)
            return
        self._jobs[key] = job
        host.calls += 1
        self._tasks.add(task := asyncio.create_task(self._work(job, work, host)))
        task.add_done_callback(self._tasks.discard)

    async def _postpone(self, key: str, host: _Host) -> None:
        seconds = min(len(host.postponed) * _SECONDS_PER_POSTPONED, _MAX_POSTPONED_SECONDS)
        if seconds <= LEASE_SECONDS or not (await self._keep(key, seconds)).is_success:
            seconds = LEASE_SECONDS
        if len(host.postponed) < _MAX_POSTPONED:
            host.postponed[key] = time.monotonic() + seconds - 1

    async def _release(self, host: _Host, count: int) -> None:
        while count and host.postponed:
            key, until = host.postponed.popitem(last=False)
            if time.monotonic() < until and key not in self._jobs and (await self._keep(key, 0)).is_success:
                count -= 1

    async def _work(self, job: TakenJob, work: ConnectorJob, host: _Host) -> None:
        key = job.job_key
        tasks = asyncio.create_task(self._call(key, work)), asyncio.create_task(self._renew(key))
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        finally:
            await cancel_all(tasks)
            host.calls -= 1
        # A retry may have arrived before the engine's answer to the failure.
        if self._jobs.pop(key) is not job:
            await self._keep(key, 0)
        await self._release(host, 1 if self._is_enabled else len(host.postponed))

    async def _call(self, key: str, work: ConnectorJob) -> None:
        try:
            reply = await self._report(key, report := await work.run(self._client, self._node))
            if reply.status == HTTPStatus.CONFLICT:
                # A jump of the clock may have ended the activation, and the next poll brings the job back.
                await asyncio.sleep(_RETRY_SECONDS)
                reply = await self._report(key, report)
            if reply.is_success or reply.status == HTTPStatus.NOT_FOUND:
                return
            message = f"The call was made, but its result cannot be stored: {reply.detail}"
        except EvaluationError as error:
            message = f"The call was made, but its result cannot be stored: {error}."
        except Exception as error:  # noqa: BLE001 - one job must not stop the view, and a traceback may show a secret
            logger.error("rest_connector_failed reason=%s", describe_failure(error))
            message = "The connector has failed unexpectedly. The call may have been made."
        await self._report(key, JobReport.fail(message))

    async def _report(self, key: str, report: JobReport) -> Reply:
        """Outlast a change of leader, so that the call need not be repeated."""
        while True:
            reply = await self._node.send(commands.report_job(key, report.action, report.body))
            if reply.status not in (HTTPStatus.SERVICE_UNAVAILABLE, HTTPStatus.GATEWAY_TIMEOUT):
                return reply
            await asyncio.sleep(_RETRY_SECONDS)

    async def _renew(self, key: str) -> None:
        """Return when the job has ended, or another view may get it soon."""
        pause = LEASE_SECONDS / 6
        loop = asyncio.get_running_loop()
        try:
            async with asyncio.timeout(LEASE_SECONDS - pause) as lease:
                while True:
                    await asyncio.sleep(pause)
                    asked_at = loop.time()
                    reply = await self._keep(key, LEASE_SECONDS)
                    if reply.status == HTTPStatus.NOT_FOUND:
                        return
                    if reply.is_success:
                        lease.reschedule(asked_at + LEASE_SECONDS - pause)
        except TimeoutError:
            logger.warning("rest_call_abandoned reason=job_not_renewed")

    async def _keep(self, key: str, seconds: float) -> Reply:
        return await self._node.send(commands.set_job_timeout(key, int(seconds * 1000)))
