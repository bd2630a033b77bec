"""Mark each request's statements in the server's log."""

from __future__ import annotations

from typing import Any
from uuid import uuid4

from django.db import connection

from config.wsgi import Application
from tools.bench.api_inside.inputs import BenchInputs
from tools.bench.api_inside.requests import BARE, PRODUCT, BenchRequest, create_request, list_request, send

MARK = "bench request: "


def count(inputs: BenchInputs) -> None:
    """Send each request once, after writing a marker to the server log. `tools.bench.api` reads the log."""
    application = Application()
    small, large = inputs.callers[0], inputs.large
    requests: dict[str, BenchRequest] = {}
    for auth in ("token", "session"):
        options: dict[str, Any] = {"by_session": auth == "session"}
        requests[f"create, Flowplane, {auth}"] = create_request(PRODUCT, small, **options)
        requests[f"create, bare, {auth}"] = create_request(BARE, small, **options)
        requests[f"get, Flowplane, {auth}"] = BenchRequest("GET", f"{PRODUCT}/{inputs.cluster}", large, **options)
        requests[f"get, bare, {auth}"] = BenchRequest("GET", f"{BARE}/{inputs.cluster}", large, **options)
        for page, position in inputs.positions.items():
            requests[f"list, {page}, Flowplane, {auth}"] = list_request(PRODUCT, large, position, **options)
            requests[f"list, {page}, bare, {auth}"] = list_request(BARE, large, position, **options)
    key = (("Idempotency-Key", uuid4().hex),)
    requests["create, Flowplane, token and idempotency key"] = create_request(PRODUCT, small, headers=key)
    for request in (create_request(PRODUCT, small), create_request(BARE, small), *list(requests.values())[2:4]):
        send(application, request)  # warm up: load keys and modules
    for name, request in requests.items():
        _mark(name)
        send(application, request)
    _mark("end")


def _mark(name: str) -> None:
    """Write a marker to the server log. Bypasses Django, which would first run a connection health check."""
    connection.ensure_connection()
    connection.connection.execute(f"SELECT '{MARK}{name}'")
