"""Tests for the measurements of `tools.bench.k8s`: the API server's audit log and process usage."""

from __future__ import annotations

import json
import os
import threading
import time
from pathlib import Path

import pytest

from tools.bench.k8s_sides.metrics import BARE, FLOWPLANE, NAMESPACE, AuditLog, cpu_seconds, peak_mb


def line(
    side: str, verb: str, resource: str, namespace: str, *, stage: str = "ResponseComplete", code: int = 200
) -> str:
    event = {
        "stage": stage,
        "verb": verb,
        "user": {"username": f"system:serviceaccount:{NAMESPACE}:{side}"},
        "objectRef": {"resource": resource, "name": "broker", "namespace": namespace},
        "responseStatus": {"code": code},
        "requestReceivedTimestamp": "2026-11-28T10:00:00.250000Z",
        "stageTimestamp": "2026-11-28T10:00:01.500000Z",
    }
    return json.dumps(event) + "\n"


@pytest.fixture
def log(tmp_path: Path) -> Path:
    path = tmp_path / "audit.log"
    path.write_text(line(FLOWPLANE, "get", "pods", "fp-1"))
    return path


def add(log: Path, *lines: str) -> None:
    with log.open("a") as file:
        file.write("".join(lines))


def test_each_request_is_counted_once_and_for_its_side(log: Path) -> None:
    audit = AuditLog(log)
    offset = audit.offset()
    add(log, line(BARE, "list", "pods", "fp-2"), line(FLOWPLANE, "watch", "pods", "", stage="ResponseStarted"))
    add(log, line(FLOWPLANE, "watch", "pods", ""), line(FLOWPLANE, "patch", "secrets", "fp-1")[:50])
    assert [request.verb for request in audit.since(offset, FLOWPLANE)] == ["watch"]
    add(log, line(FLOWPLANE, "patch", "secrets", "fp-1")[50:])
    assert [request.verb for request in audit.since(offset, FLOWPLANE)] == ["watch", "patch"]
    assert [request.is_write for request in audit.since(offset, FLOWPLANE)] == [False, True]


def test_a_tenant_is_applied_when_its_last_object_was_accepted(log: Path) -> None:
    audit = AuditLog(log)
    offset = audit.offset()

    def apply() -> None:
        add(
            log, line(FLOWPLANE, "patch", "statefulsets", "fp-1", code=409), line(BARE, "patch", "statefulsets", "fp-1")
        )
        add(log, line(FLOWPLANE, "patch", "statefulsets", "fp-1", code=201))

    threading.Timer(0.1, apply).start()
    applied = audit.await_applied(offset, FLOWPLANE, {"fp-1"})
    assert list(applied) == ["fp-1"]
    request = audit.since(offset, FLOWPLANE)[-1]
    assert request.status == 201
    assert request.finished_at - request.started_at == 1.25


def test_cpu_and_memory_usage_are_measured() -> None:
    before, until = cpu_seconds([os.getpid()]), time.process_time() + 0.05
    while time.process_time() < until:
        pass
    assert cpu_seconds([os.getpid()]) - before >= 0.04
    assert peak_mb(os.getpid()) > 10
