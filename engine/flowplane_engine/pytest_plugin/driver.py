"""What a test does with the fixture `flowplane`."""

from __future__ import annotations

from datetime import datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Final

import urllib3

from flowplane_engine.pytest_plugin.client import EngineClient, JobMock, Json, Variables
from flowplane_engine.pytest_plugin.instance import InstanceProbe

if TYPE_CHECKING:
    from collections.abc import Callable

__tracebackhide__ = True

_MILLISECOND: Final = timedelta(milliseconds=1)


class EngineDriver(EngineClient):
    """Deploys, starts, mocks and moves the clock."""

    def purge(self) -> None:
        """Delete all data and mocks, and reset the clock."""
        self._mocks.clear()
        self.request("POST", "/actuator/cluster/purge")

    def deploy(self, *files: str | Path, dialect: str = "") -> list[Json]:
        """Deploy processes, decisions and forms together, and return the warnings.

        The `dialect` "camunda7" reads them as /engine-rest does, and "detect" as the console does.
        """
        parts: list[tuple[str, str | tuple[str, bytes]]] = [
            ("resources", (file.name, file.read_bytes())) for file in map(Path, files)
        ]
        if dialect:
            parts.append(("dialect", dialect))
        deployed = self.request("POST", "/v2/deployments", *urllib3.encode_multipart_formdata(parts))
        return list(deployed.get("warnings", ()))

    def start(self, process_id: str, variables: Variables = None) -> InstanceProbe:
        """Start an instance of a process's latest version."""
        body = {"processDefinitionId": process_id, "variables": variables or {}}
        return InstanceProbe(self, self.command("/v2/process-instances", body)["processInstanceKey"])

    def find_instance(self, process_id: str) -> InstanceProbe:
        """Return a process's newest instance, such as one that a message or the application has started."""
        for _ in self.attempts():
            if found := self.search("process-instances", processDefinitionId=process_id):
                return InstanceProbe(self, max((it["processInstanceKey"] for it in found), key=int))
        others = sorted({it["processDefinitionId"] for it in self.search("process-instances")})
        raise AssertionError(f"Expected an instance of {process_id!r}. These processes have one: {others}.")

    def publish(
        self, name: str, correlation_key: str = "", variables: Variables = None, *, ttl: timedelta = timedelta(hours=1)
    ) -> None:
        """Publish a message."""
        body = {"name": name, "correlationKey": correlation_key, "variables": variables or {}}
        self.command("/v2/messages/publication", {**body, "timeToLive": ttl // _MILLISECOND})

    def complete_jobs(
        self, job_type: str, result: Variables | Callable[[Json], Variables] = None, *, times: int | None = None
    ) -> JobMock:
        """Complete the jobs of a type with these variables, or with what a function makes of each job's."""

        def make_body(job: Json) -> Json:
            return {"variables": (result(job["variables"]) if callable(result) else result) or {}}

        return self._add(JobMock(job_type, "completion", make_body, times))

    def fail_jobs(self, job_type: str, message: str = "Mocked failure", *, times: int | None = None) -> JobMock:
        """Fail the jobs of a type. Each failure uses a retry, and the last one raises an incident."""

        def make_body(job: Json) -> Json:
            return {"retries": job["retries"] - 1, "errorMessage": message}

        return self._add(JobMock(job_type, "failure", make_body, times))

    def throw_error(
        self, job_type: str, code: str, variables: Variables = None, *, times: int | None = None
    ) -> JobMock:
        """Answer the jobs of a type with a BPMN error."""
        return self._add(JobMock(job_type, "error", lambda _: {"errorCode": code, "variables": variables or {}}, times))

    @property
    def now(self) -> datetime:
        """The engine's time."""
        return datetime.fromisoformat(self.request("GET", "/actuator/clock")["instant"])

    def advance_time(self, duration: timedelta = timedelta(), **units: float) -> None:
        """Move the clock, such as by `days=3`, and fire the timers that are due then."""
        self.command("/actuator/clock/add", {"offsetMilli": (duration + timedelta(**units)) // _MILLISECOND})

    def pin_time(self, moment: datetime) -> None:
        """Stop the clock at a time."""
        if moment.tzinfo is None:
            raise ValueError("Give the time a zone, such as tzinfo=datetime.UTC.")
        self.command("/actuator/clock/pin", {"epochMilli": round(moment.timestamp() * 1000)})

    def _add(self, mock: JobMock) -> JobMock:
        if mock.times is not None and mock.times < 1:
            raise ValueError(f"times must be at least 1, not {mock.times}.")
        self._mocks.append(mock)
        return mock
