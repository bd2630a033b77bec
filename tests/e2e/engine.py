"""What tests ask of an engine as a client would: a process of one step, and calls that are asked again."""

from __future__ import annotations

import time
from collections.abc import Callable

import grpc

PROCESS_ID = "one-step"
PROCESS = f"""<?xml version="1.0" encoding="UTF-8"?>
<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" id="one-step-file" targetNamespace="urn:tests">
  <process id="{PROCESS_ID}" isExecutable="true">
    <startEvent id="begin"/>
    <sequenceFlow id="through" sourceRef="begin" targetRef="done"/>
    <endEvent id="done"/>
  </process>
</definitions>"""
PATIENCE_SECONDS = 60.0


def insist(call: Callable[[], object]) -> None:
    """Repeat a call until it succeeds: an engine may have come up only just now."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            call()
        except grpc.RpcError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)
        else:
            return
