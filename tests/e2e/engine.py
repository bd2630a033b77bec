"""Engine client helpers: a one-step process, retries and token checks."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable
from pathlib import Path

import grpc

from embedded.http_client import wait_for
from tests.e2e.stack import topology

PROCESS_ID = "one-step"
PROCESS = f"""<?xml version="1.0" encoding="UTF-8"?>
<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" id="one-step-file" targetNamespace="urn:tests">
  <process id="{PROCESS_ID}" isExecutable="true">
    <startEvent id="begin"/>
    <sequenceFlow id="through" sourceRef="begin" targetRef="done"/>
    <endEvent id="done"/>
  </process>
</definitions>"""
TIMEOUT_SECONDS = 60.0
REST_CLIENT = Path(__file__).with_name("rest_client.py")


def retry_rpc(call: Callable[[], object]) -> None:
    """Retry a call until it succeeds, because the engine may have only just started."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        try:
            call()
        except grpc.RpcError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)
        else:
            return


def is_refused(variables: dict[str, str], token: str) -> bool:
    try:
        topology(variables, token)
    except grpc.RpcError as error:
        return error.code() is grpc.StatusCode.UNAUTHENTICATED
    return False


def is_accepted(variables: dict[str, str], token: str) -> bool:
    """Return whether the engine accepts the token. False if the engine does not respond."""
    with contextlib.suppress(grpc.RpcError):
        return bool(topology(variables, token).partitionsCount)
    return False


def wait_until_accepted(variables: dict[str, str], token: str) -> None:
    """Wait until the engine accepts the token. The row may briefly show the previous process's state."""
    wait_for(lambda: is_accepted(variables, token) or None, seconds=120, what="The engine's response")
