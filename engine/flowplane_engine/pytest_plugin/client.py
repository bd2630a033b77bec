"""Calls a test engine by REST, and does the jobs that a test has mocked."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any, Final, TypeAlias

import msgspec
import urllib3

__tracebackhide__ = True

Json: TypeAlias = dict[str, Any]
Variables: TypeAlias = Mapping[str, object] | None

_POLL_SECONDS: Final = 0.05
_REQUEST_SECONDS: Final = 60
_MAX_JOBS: Final = 10_000
_encode = msgspec.json.Encoder(decimal_format="number").encode


class EngineRefused(Exception):
    """The engine has answered with an error."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


@dataclass
class JobMock:
    """Answers the jobs of one type, `times` more often or for ever. `calls` has the variables of each."""

    job_type: str
    action: str
    make_body: Callable[[Json], Json] = field(repr=False)
    times: int | None
    calls: list[Json] = field(default_factory=list)


class EngineClient:
    """Mocks run in the test's thread, so their exceptions fail it.

    Attributes:
        url, address: for the application's own REST and gRPC clients.
        timeout: how many seconds an assertion waits for the application's own workers.
    """

    def __init__(self, url: str) -> None:
        self.url = url.rstrip("/")
        self.address = self.url.partition("//")[2]
        self.timeout = 5.0
        self._pool = urllib3.connection_from_url(url, retries=False, timeout=_REQUEST_SECONDS)
        self._mocks: list[JobMock] = []
        self._is_mocking = False

    def close(self) -> None:
        """Disconnect."""
        self._pool.close()

    def request(self, method: str, path: str, body: object = None, content_type: str = "application/json") -> Any:
        """Return the answer of any route, decoded if it is JSON. Raises `EngineRefused`."""
        content = body if body is None or isinstance(body, bytes) else _encode(body)
        response = self._pool.request(method, path, body=content, headers={"content-type": content_type})
        if response.status >= HTTPStatus.BAD_REQUEST:
            is_problem = response.headers.get("content-type") == "application/problem+json"
            detail = response.json()["detail"] if is_problem else response.data.decode(errors="replace")
            raise EngineRefused(response.status, f"{method} {path} got {response.status}: {detail}")
        return response.json() if "json" in response.headers.get("content-type", "") else response.data

    def search(self, resource: str, **filters: object) -> list[Json]:
        """Return all matches of a search, such as `search("incidents", state="ACTIVE")`."""
        items: list[Json] = []
        page: Json = {}
        path = f"/v2/{resource}/search" + ("?truncateValues=false" if resource == "variables" else "")
        while (found := self.request("POST", path, {"filter": filters, "page": page}))["items"]:
            items += found["items"]
            page = {"after": found["page"]["endCursor"]}
        return items

    def command(self, path: str, body: object = None) -> Any:
        """Post a request, with the mocked jobs done before and after it."""
        self.run_mocks()
        result = self.request("POST", path, body)
        self.run_mocks()
        return result

    def attempts(self) -> Iterator[None]:
        """Yield whenever the mocked jobs are done: once, and then until the timeout."""
        self.run_mocks()
        deadline = time.monotonic() + self.timeout
        yield
        while time.monotonic() < deadline:
            time.sleep(_POLL_SECONDS)
            self.run_mocks()
            yield

    def run_mocks(self) -> None:
        """Do the mocked jobs, and those that follow from them."""
        # A mock's function may call the engine too.
        if self._is_mocking:
            return
        self._is_mocking = True
        try:
            jobs = 0
            while done := [mock.job_type for mock in self._choose_mocks() if self._do_job(mock)]:
                if (jobs := jobs + len(done)) > _MAX_JOBS:
                    raise AssertionError(f"The process still loops through {done} after {_MAX_JOBS} mocked jobs.")
        finally:
            self._is_mocking = False

    def _choose_mocks(self) -> list[JobMock]:
        """Return for each type the first mock with `times` left, or else the last one without a limit."""
        unlimited = {it.job_type: it for it in self._mocks if it.times is None}
        return list((unlimited | {it.job_type: it for it in reversed(self._mocks) if it.times}).values())

    def _do_job(self, mock: JobMock) -> bool:
        # One at a time, because its result may cancel the others.
        poll = {"type": mock.job_type, "worker": "mock", "maxJobsToActivate": 1, "requestTimeout": -1}
        jobs = self.request("POST", "/v2/jobs/activation", poll | {"timeout": 3_600_000})["jobs"]
        for job in jobs:
            mock.calls.append(job["variables"])
            if mock.times:
                mock.times -= 1
            self.request("POST", f"/v2/jobs/{job['jobKey']}/{mock.action}", mock.make_body(job))
        return bool(jobs)
