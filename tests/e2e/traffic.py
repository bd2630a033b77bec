"""A background client that calls an engine continuously, retries like the example, and counts the results."""

from __future__ import annotations

import threading
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

import grpc
from pyzeebe.proto import gateway_pb2, gateway_pb2_grpc

from embedded.http_client import wait_for
from examples.order_fulfilment.orders import COMMAND_TIMEOUT_SECONDS
from examples.order_fulfilment.retries import RETRYABLE_CODES, delays
from tests.e2e.engine import PROCESS, PROCESS_ID, retry_rpc

CALL_SECONDS = 5.0
PAUSE_SECONDS = 0.25


@dataclass
class Counts:
    """Call statistics. `worst_seconds` is the longest wait for a response."""

    calls: int = 0
    retries: int = 0
    failed: list[str] = field(default_factory=list)
    worst_seconds: float = 0.0


class Traffic:
    """Runs for the duration of a `with` block, on one connection."""

    def __init__(self, variables: Mapping[str, str], token: str) -> None:
        roots = Path(variables["GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"]).read_bytes()
        self._channel = grpc.secure_channel(variables["ZEEBE_ADDRESS"], grpc.ssl_channel_credentials(roots))
        self._gateway = gateway_pb2_grpc.GatewayStub(self._channel)
        self.use_token(token)
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self.counts = Counts()

    def use_token(self, token: str) -> None:
        self._metadata = (("authorization", f"Bearer {token}"),)

    def wait_for_calls(self) -> None:
        """Wait until a call that begins after this moment has ended."""
        wanted = self.counts.calls + 2
        wait_for(lambda: self.counts.calls >= wanted or None, seconds=2 * COMMAND_TIMEOUT_SECONDS, what="The next call")

    def __enter__(self) -> Traffic:
        resource = gateway_pb2.Resource(name="one-step.bpmn", content=PROCESS.encode())
        request = gateway_pb2.DeployResourceRequest(resources=[resource])
        retry_rpc(
            lambda: self._gateway.DeployResource(request, metadata=self._metadata, timeout=15, wait_for_ready=True)
        )
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()
        self._channel.close()

    def _run(self) -> None:
        while not self._stop.wait(PAUSE_SECONDS):
            started = time.monotonic()
            failure = self._run_instance(started + COMMAND_TIMEOUT_SECONDS)
            self.counts.calls += 1
            self.counts.worst_seconds = max(self.counts.worst_seconds, time.monotonic() - started)
            if failure:
                self.counts.failed.append(failure)

    def _run_instance(self, deadline: float) -> str:
        """Run one instance to completion. Return the error, or "" on success."""
        request = gateway_pb2.CreateProcessInstanceWithResultRequest(
            request=gateway_pb2.CreateProcessInstanceRequest(bpmnProcessId=PROCESS_ID, version=-1, variables="{}"),
            requestTimeout=int(CALL_SECONDS * 1000),
        )
        for delay in delays():
            try:
                self._gateway.CreateProcessInstanceWithResult(request, metadata=self._metadata, timeout=CALL_SECONDS)
            except grpc.RpcError as error:
                if error.code() not in RETRYABLE_CODES or time.monotonic() > deadline:
                    return f"{error.code().name}: {error.details()}"
                self.counts.retries += 1
                time.sleep(delay)
            else:
                return ""
        raise AssertionError("delays never end")
