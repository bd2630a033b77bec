"""Builds the Go programs of the suite `servers` before any test runs.

Beside all suites, a compiler gets so little of the CPU that the test which waits for it exceeds its time limit.
"""

from __future__ import annotations

from embedded.setup import CHECKOUT
from engine.tests.go_tools import build_go_tool

# The folder of each program's go.mod.
GO_PROGRAMS = {
    "h2spec": "engine/tests/node/server/h2spec",
    "otelcol": "engine/tests/servers/otelcol",
    "stripe-mock": "tests/billing/payments/stripe-mock",
    "terraform-provider-flowplane": "terraform",
}


def build_go_programs() -> None:
    """Fill Go's cache, from which the tests then take the programs."""
    print("Building the tests' Go programs. The first time, that takes some minutes.", flush=True)
    for name, folder in GO_PROGRAMS.items():
        build_go_tool(CHECKOUT / folder, name)
