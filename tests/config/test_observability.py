"""Request ids and log lines: events can be traced, and no payload is logged."""

from __future__ import annotations

import json
import logging
import sys
from typing import Any
from uuid import uuid4

import pytest

from config.web.observability import LineFormatter, request_id_var
from tests.conftest import WebClient


def record(message: str = "reconcile: start_engine", **extra: Any) -> logging.LogRecord:
    entry = logging.LogRecord("provisioning.reconciler", logging.INFO, __file__, 1, message, None, None)
    entry.__dict__.update(extra)
    return entry


def test_line_contains_the_context_fields() -> None:
    cluster_id = uuid4()
    line = json.loads(LineFormatter(as_json=True).format(record(cluster_id=cluster_id, seconds=0.5)))
    assert line["message"] == "reconcile: start_engine"
    assert (line["cluster_id"], line["seconds"], line["level"]) == (str(cluster_id), "0.5", "info")
    text = LineFormatter(as_json=False).format(record(cluster_id=cluster_id))
    assert text.endswith(f"provisioning.reconciler: reconcile: start_engine  cluster_id={cluster_id}")


def test_reconcile_id_is_also_logged_as_turn_id() -> None:
    line = json.loads(LineFormatter(as_json=True).format(record(reconcile_id="abc")))
    assert (line["reconcile_id"], line["turn_id"]) == ("abc", "abc")
    assert LineFormatter(as_json=False).format(record(reconcile_id="abc")).endswith("  reconcile_id=abc turn_id=abc")
    assert "turn_id" not in LineFormatter(as_json=True).format(record())


def test_a_line_carries_no_payload() -> None:
    line = LineFormatter(as_json=True).format(record(variables={"customer": "secret"}, payload="secret"))
    assert "secret" not in line


def test_newline_in_a_message_does_not_split_the_json_line() -> None:
    assert "\n" not in LineFormatter(as_json=True).format(record("one\ntwo"))


def test_a_line_inside_a_request_carries_its_id() -> None:
    token = request_id_var.set("abc")
    try:
        assert json.loads(LineFormatter(as_json=True).format(record()))["request_id"] == "abc"
    finally:
        request_id_var.reset(token)


def test_error_includes_its_traceback() -> None:
    try:
        raise ZeroDivisionError
    except ZeroDivisionError:
        line = LineFormatter(as_json=False).format(record(exc_info=sys.exc_info()))
    assert "Traceback" in line
    assert "ZeroDivisionError" in line


@pytest.mark.django_db
@pytest.mark.parametrize(
    ("given", "is_kept"),
    [
        ("abc123", True),
        ("3f2b6c1e-7c1a-4d6e-9b1f-0a1b2c3d4e5f", True),
        ("Root=1-67_a.b", True),
        ("a\n", False),
        ("a" * 65, False),
        ("a b", False),
        ("a\u00e9", False),
        ("", False),
    ],
)
def test_valid_request_id_from_the_caller_is_kept(client: WebClient, given: str, is_kept: bool) -> None:
    request_id = client.get("/healthz", headers={"X-Request-Id": given})["X-Request-Id"]
    assert (request_id == given) is is_kept
    assert is_kept or request_id.isalnum()


@pytest.mark.django_db
def test_requests_are_logged_on_demand_by_route(client, settings, caplog):
    client.get("/healthz")
    settings.LOG_REQUESTS = True
    client.get(f"/api/v1/clusters/{uuid4()}?secret=canary")
    lines = [line.message for line in caplog.records if line.name == "config.web.observability"]
    assert lines == ["GET api/v1/clusters/<uuid:cluster_id> 401"]


@pytest.mark.django_db
def test_a_wrong_host_is_logged_in_one_line(client, caplog):
    client.get("/", headers={"Host": "stranger.example"})
    (line,) = (LineFormatter(as_json=False).format(entry) for entry in caplog.records)
    assert "stranger.example" in line
    assert "\n" not in line


@pytest.mark.django_db
def test_unknown_methods_share_one_series(client: WebClient) -> None:
    client.generic("BREW", "/healthz")
    text = client.get("/metrics").content.decode()
    assert "BREW" not in text
    assert 'method="other"' in text
