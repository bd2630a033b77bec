"""The CPU time of requests and of row-level security."""

from __future__ import annotations

import gc
import statistics
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any
from uuid import UUID

from celery import current_app
from django.core.handlers.wsgi import WSGIHandler
from django.db import connection, transaction
from django.test.utils import override_settings

from config.wsgi import Application
from provisioning import selectors
from provisioning.workqueue import PENDING_KEY
from tenants.actor import Actor, PrincipalKind
from tenants.paging import Page
from tenants.roles import Role, permissions_of
from tenants.scoping import scope
from tools.bench.api_inside.inputs import BenchInputs
from tools.bench.api_inside.requests import BARE, PRODUCT, BenchRequest, create_request, list_request, send
from tools.bench.support.pairs import (
    Stalls,
    interleaved,
    ratio_of,
    spread,
)
from tools.bench.support.sizes import sized

# The default middleware of `startproject`.
PLAIN_MIDDLEWARE = [
    "django.middleware.security.SecurityMiddleware",
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.middleware.common.CommonMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
    "django.middleware.clickjacking.XFrameOptionsMiddleware",
]

# Requests per block, and uncounted warm-up requests. PostgreSQL replans a prepared statement five times.
_FULL_BLOCKS = {"create": 25, "get": 50, "list": 8, "numbered": 2, "query": 40}
BLOCKS = sized(_FULL_BLOCKS, tiny=dict.fromkeys(_FULL_BLOCKS, 2))
WARM_UP = sized(8, tiny=1)


@dataclass(frozen=True)
class Cost:
    """Milliseconds for one request: wall, this process's CPU, and its database backend's."""

    wall: float
    web: float
    database: float

    @property
    def both(self) -> float:
        """The CPU of the web process and the database backend together."""
        return self.web + self.database


def cost_of(
    application: WSGIHandler,
    requests: Sequence[BenchRequest],
    *,
    warm_up: int = WARM_UP,
    role: str = "flowplane_app",
    before_each: Callable[[], Any] = gc.get_count,
) -> Cost:
    """Return the mean cost of a block of requests, excluding the warm-up.

    Opens a new connection, because the product closes connections after a minute, possibly in the middle of a block.
    """
    _switch_role(role)
    for request in requests[:warm_up]:
        send(application, request)
    gc.collect()
    backend = _backend()
    used, responses = _cpu_of(backend), []
    for request in requests[warm_up:]:
        before_each()
        responses.append(send(application, request))
    database = (_cpu_of(backend) - used) / len(responses)
    wall, web = (statistics.fmean(getattr(sample, name) for sample in responses) for name in ("seconds", "cpu_seconds"))
    return Cost(*(seconds * 1000 for seconds in (wall, web, database)))


def _switch_role(role: str) -> None:
    """Reconnect to the database as this role."""
    connection.close()
    connection.settings_dict["USER"] = role


def _backend() -> int:
    connection.ensure_connection()
    return int(connection.connection.info.backend_pid)


def _cpu_of(process_id: int) -> float:
    """Return a process's CPU seconds from scheduler statistics, which are finer than clock ticks."""
    return int(Path(f"/proc/{process_id}/schedstat").read_text(encoding="ascii").split()[0]) / 1e9


def _plain_handler() -> WSGIHandler:
    with override_settings(MIDDLEWARE=PLAIN_MIDDLEWARE):
        return WSGIHandler()


def _print_costs(
    title: str, costs: Mapping[str, Sequence[Cost]], against: Sequence[str], subject: str = "Flowplane"
) -> None:
    """Print a row per side, with the subject's ratio to each side in `against`."""
    for name, samples in costs.items():
        cells = [f"| {title} | {name}"]
        cells += [spread([getattr(sample, part) for sample in samples], " ms") for part in ("wall", "web", "database")]
        for part in ("web", "both"):
            pairs = ([getattr(sample, part) for sample in side] for side in (costs[subject], samples))
            cells.append(str(ratio_of(*pairs)) if name in against else "")
        print(" | ".join(cells) + " |", flush=True)


def create(inputs: BenchInputs, *, has_broker: bool) -> None:
    """Compare accepting a creation with a bare insert."""
    product, plain = Application(), _plain_handler()
    half = len(inputs.callers) // 2
    fresh = iter(inputs.callers[1:half] if has_broker else inputs.callers[half:])

    def block(application: WSGIHandler, path: str, before_each: Callable[[], Any] = gc.get_count) -> Cost:
        caller = next(fresh)
        requests = [create_request(path, caller) for _ in range(BLOCKS["create"] + WARM_UP)]
        return cost_of(application, requests, before_each=before_each)

    stalls = Stalls()
    before_each = _clear_notification if has_broker else gc.get_count
    sides = {
        "Flowplane": lambda: block(product, PRODUCT, before_each),
        "bare": lambda: block(product, BARE),
        "bare, Django's own middleware only": lambda: block(plain, BARE),
    }
    costs = interleaved(sides, inputs.pairs, stalls)
    _print_costs("create" if has_broker else "create, Redis down", costs, list(sides)[1:])
    print(stalls, file=sys.stderr)


def _clear_notification() -> None:
    """Clear the pending-notification flag as a worker would, so that every creation sends a message."""
    with current_app.producer_or_acquire() as producer:
        producer.connection.default_channel.client.delete(PENDING_KEY)


def read(inputs: BenchInputs) -> None:
    """Compare a get and lists at three depths with bare views, then with a role exempt from row-level security."""
    product, plain = Application(), _plain_handler()
    stalls = Stalls()

    def block(
        application: WSGIHandler, request: BenchRequest, times: str, role: str = "flowplane_app"
    ) -> Callable[[], Cost]:
        warm_up = 1 if times == "numbered" else WARM_UP
        return partial(cost_of, application, [request] * (BLOCKS[times] + warm_up), warm_up=warm_up, role=role)

    def get(path: str) -> BenchRequest:
        return BenchRequest("GET", f"{path}/{inputs.cluster}", inputs.large)

    sides = {
        "Flowplane": block(product, get(PRODUCT), "get"),
        "bare": block(product, get(BARE), "get"),
        "bare, Django's own middleware only": block(plain, get(BARE), "get"),
    }
    _print_costs("get", interleaved(sides, inputs.pairs, stalls), list(sides)[1:])
    lists = {
        f"Flowplane, {page} page": list_request(PRODUCT, inputs.large, position)
        for page, position in inputs.positions.items()
    }
    depths = interleaved(
        {name: block(product, request, "list") for name, request in lists.items()}, inputs.pairs, stalls
    )
    _print_costs("list", depths, ["Flowplane, first page"], subject="Flowplane, last page")
    numbered = {
        f"bare, {page} page": list_request(BARE, inputs.large, position) for page, position in inputs.positions.items()
    }
    # Each numbered page counts all rows, for seconds and in parallel workers. Every round would count as disturbed.
    sides = {name: block(product, request, "numbered") for name, request in numbered.items()}
    sides["Flowplane, last page"] = block(product, lists["Flowplane, last page"], "list")
    shallow = interleaved(sides, inputs.pairs)
    _print_costs("list", shallow, list(numbered), subject="Flowplane, last page")
    for title, request in (("get", get(PRODUCT)), ("list, middle page", lists["Flowplane, middle page"])):
        roles = {
            "with row-level security": block(product, request, title.partition(",")[0]),
            "without row-level security": block(product, request, title.partition(",")[0], role="flowplane_owner"),
        }
        costs = interleaved(roles, inputs.pairs, stalls)
        _print_costs(title, costs, ["without row-level security"], subject="with row-level security")
    print(stalls, file=sys.stderr)


def row_level_security(inputs: BenchInputs) -> None:
    """Time the statements of get and list with row-level security, and as the owner role, which is exempt.

    Both sides use the selectors' explicit filter, as the product does.
    """
    print("| statement | side | wall | CPU of the backend | with : without, wall | with : without, CPU |")
    print("|---|---|---|---|---|---|")
    stalls = Stalls()
    for title, query in _scoped_reads(inputs).items():
        sides = {
            "with row-level security": partial(_read_cost, "flowplane_app", query),
            "with row-level security, including the scope statement": partial(_read_cost, "flowplane_app", query, True),
            "without": partial(_read_cost, "flowplane_owner", query),
        }
        costs = interleaved(sides, inputs.pairs, stalls)
        for name, samples in costs.items():
            cells = [f"| {title} | {name}"]
            cells += [spread([getattr(sample, part) for sample in samples], " ms") for part in ("wall", "database")]
            for part in ("wall", "database"):
                pairs = ([getattr(sample, part) for sample in side] for side in (samples, costs["without"]))
                cells.append("" if name == "without" else str(ratio_of(*pairs)))
            print(" | ".join(cells) + " |", flush=True)
    print(stalls, file=sys.stderr)


@dataclass(frozen=True)
class ScopedRead:
    """A read and the organization that it is scoped to."""

    organization: UUID
    read: Callable[[], Any]


def _scoped_reads(inputs: BenchInputs) -> dict[str, ScopedRead]:
    organization = UUID(inputs.large.organization)
    actor = Actor(PrincipalKind.SYSTEM, "", "", organization, permissions_of(Role.OWNER))
    reads: dict[str, Callable[[], Any]] = {"get": partial(selectors.cluster, actor, UUID(inputs.cluster))}
    for page, position in inputs.positions.items():
        reads[f"list, {page} page"] = partial(selectors.clusters_of, actor, Page(cursor=position.cursor))
    return {name: ScopedRead(organization, read) for name, read in reads.items()}


def _read_cost(role: str, query: ScopedRead, includes_scope: bool = False) -> Cost:
    """Return the mean database cost of a read over one block, excluding the construction of rows and objects."""
    _switch_role(role)
    backend = _backend()
    timings: list[tuple[float, float]] = []

    def timed(execute: Callable[..., Any], *arguments: Any) -> Any:
        used, started = _cpu_of(backend), time.perf_counter()
        response = execute(*arguments)
        timings.append((time.perf_counter() - started, _cpu_of(backend) - used))
        return response

    for number in range(WARM_UP + BLOCKS["query"]):
        if number == WARM_UP:
            timings.clear()
        with transaction.atomic():
            with connection.cursor() as cursor:
                cursor.execute("SELECT 1")  # BEGIN goes with the first statement, whichever it is
            if includes_scope:
                with connection.execute_wrapper(timed):
                    scope(organization_id=query.organization)
            else:
                scope(organization_id=query.organization)
            with connection.execute_wrapper(timed):
                query.read()
    walls, used = ([sample[index] for sample in timings] for index in (0, 1))
    return Cost(sum(walls) / BLOCKS["query"] * 1000, 0.0, sum(used) / BLOCKS["query"] * 1000)
