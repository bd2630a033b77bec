"""The in-process part of `tools.bench.api`: statements and CPU per request, for Flowplane and for bare views.

Each request is a WSGI call through the whole application. Sockets and HTTP parsing are left out, because they cost both
sides the same. CPU is measured for this process and, through the kernel, for its database backend.
"""

from __future__ import annotations

import gc
import io
import json
import os
import statistics
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

import django

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "tools.bench.bare_settings")
django.setup()

from celery import current_app  # noqa: E402 - settings first
from django.conf import settings  # noqa: E402
from django.core.handlers.wsgi import WSGIHandler  # noqa: E402
from django.db import connection, transaction  # noqa: E402
from django.test import Client  # noqa: E402
from django.test.utils import override_settings  # noqa: E402

from billing.models import Plan, Subscription  # noqa: E402
from config.wsgi import Application  # noqa: E402
from provisioning import selectors  # noqa: E402
from provisioning.domain.releases import CURRENT_RELEASE  # noqa: E402
from provisioning.models import Cluster  # noqa: E402
from provisioning.workqueue import PENDING_KEY  # noqa: E402
from tenants import services, tokens  # noqa: E402
from tenants.actor import Actor, PrincipalKind  # noqa: E402
from tenants.models import Membership, Organization, User  # noqa: E402
from tenants.paging import Page, slice_newest_first  # noqa: E402
from tenants.roles import API_SCOPES, Role, permissions_of  # noqa: E402
from tenants.scoping import scope  # noqa: E402
from tools.bench.pairs import (  # noqa: E402
    Stalls,
    interleaved,
    ratio_of,
    spread,
)

PRODUCT, BARE = "/api/v1/clusters", "/bare/clusters"
PAGE_ROWS = 50
MARK = "bench request: "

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
BLOCKS = {"create": 25, "get": 50, "list": 8, "numbered": 2, "query": 40}
WARM_UP = 8


# --- Callers ---


@dataclass(frozen=True)
class Caller:
    """An organization with an API access token and its owner's session."""

    organization: str
    token: str
    session: str


@dataclass(frozen=True)
class PagePosition:
    """The start of a page: a cursor for Flowplane, a page number for the bare view."""

    cursor: str
    number: int


def make_callers(count: int) -> list[Caller]:
    """Create `count` organizations on a plan with very high limits."""
    terms = {"max_clusters": 10_000_000, "max_members": 5, "max_credentials_per_cluster": 10}
    plan, _ = Plan.objects.get_or_create(slug="bench", defaults={"name": "Bench", **terms})
    return [_make_caller(plan) for _ in range(count)]


@transaction.atomic
def _make_caller(plan: Plan) -> Caller:
    name = uuid4().hex
    user = User.objects.create_user(email=f"{name}@example.com")
    organization = Organization.objects.create(name=name)
    Membership.objects.create(organization=organization, user=user, role=Role.OWNER.value)
    Subscription.objects.create(organization=organization, plan=plan)
    actor = Actor(PrincipalKind.PERSON, str(user.pk), user.email, organization.pk, permissions_of(Role.OWNER))
    new = services.create_credential(actor=actor, name="bench", scopes=sorted(API_SCOPES))
    token = tokens.issue_token(
        client_id=new.credential.client_id, client_secret=new.secret, audience="", source_address="127.0.0.1"
    )
    person = Client()
    person.force_login(user)
    session = person.cookies[settings.SESSION_COOKIE_NAME].value
    return Caller(str(organization.pk), token.access_token, session)


def page_positions(organization: UUID, rows: int) -> dict[str, PagePosition]:
    """Return the positions of the first, middle and last page."""
    last = (rows - 1) // PAGE_ROWS + 1
    return {
        "first": PagePosition("", 1),
        "middle": PagePosition(_cursor_before(organization, (last // 2) * PAGE_ROWS), last // 2 + 1),
        "last": PagePosition(_cursor_before(organization, (last - 1) * PAGE_ROWS), last),
    }


def _cursor_before(organization: UUID, offset: int) -> str:
    """Return the cursor that a client holds after paging through `offset` rows."""
    listed = Cluster.objects.filter(organization_id=organization).order_by("-created_at", "-pk")
    pair = list(listed.values_list("pk", flat=True)[offset - 1 : offset + 1])
    return slice_newest_first(Cluster.objects.filter(pk__in=pair), Page(limit=1)).next_cursor


# --- One request ---


@dataclass(frozen=True)
class TimedResponse:
    """A response with its wall and CPU time."""

    status: int
    body: bytes
    seconds: float
    cpu_seconds: float


@dataclass(frozen=True)
class BenchRequest:
    """One request."""

    method: str
    path: str
    caller: Caller
    body: Mapping[str, Any] | None = None
    headers: tuple[tuple[str, str], ...] = ()
    by_session: bool = False

    def environ(self) -> dict[str, Any]:
        """Return the WSGI environ."""
        path, _, query = self.path.partition("?")
        raw = json.dumps(self.body).encode() if self.body is not None else b""
        auth_headers = {"HTTP_AUTHORIZATION": f"Bearer {self.caller.token}"}
        if self.by_session:
            csrf = "c" * 32
            cookies = f"{settings.SESSION_COOKIE_NAME}={self.caller.session}; {settings.CSRF_COOKIE_NAME}={csrf}"
            auth_headers = {"HTTP_COOKIE": cookies, "HTTP_X_CSRFTOKEN": csrf}
        return {
            "REQUEST_METHOD": self.method,
            "SCRIPT_NAME": "",
            "PATH_INFO": path,
            "QUERY_STRING": query,
            "SERVER_NAME": "localhost",
            "SERVER_PORT": "80",
            "SERVER_PROTOCOL": "HTTP/1.1",
            "REMOTE_ADDR": "127.0.0.1",
            "HTTP_HOST": "localhost",
            "HTTP_ACCEPT": "application/json",
            "CONTENT_TYPE": "application/json" if raw else "",
            "CONTENT_LENGTH": str(len(raw)) if raw else "",
            "wsgi.url_scheme": "http",
            "wsgi.input": io.BytesIO(raw),
            "wsgi.errors": sys.stderr,
            **auth_headers,
            **{f"HTTP_{name.upper().replace('-', '_')}": value for name, value in self.headers},
        }


def send(application: WSGIHandler, request: BenchRequest) -> TimedResponse:
    """Call the application. Its database connection stays open, as in the web process."""
    statuses: list[str] = []

    def start(status: str, _headers: Any, _error: Any = None) -> Callable[[bytes], object]:
        statuses.append(status)
        return bytes

    environ = request.environ()
    started, used = time.perf_counter(), time.process_time()
    chunks: Any = application(environ, start)
    body = b"".join(chunks)
    chunks.close()
    cpu_seconds, seconds = time.process_time() - used, time.perf_counter() - started
    response = TimedResponse(int(statuses[0].split()[0]), body, seconds, cpu_seconds)
    expected = HTTPStatus.OK
    if request.method == "POST":
        expected = HTTPStatus.ACCEPTED if request.path.startswith(PRODUCT) else HTTPStatus.CREATED
    if response.status != expected:
        raise SystemExit(f"{request.method} {request.path} returned {response.status}: {response.body.decode()}")
    return response


def create_request(path: str, caller: Caller, **options: Any) -> BenchRequest:
    """Return a request that creates a cluster with a unique name."""
    body = {"name": uuid4().hex, "stage": "dev", "region": "local", "plan_type": "small", "channel": "stable"}
    return BenchRequest("POST", path, caller, {**body, "release": CURRENT_RELEASE}, **options)


def list_request(path: str, caller: Caller, position: PagePosition, **options: Any) -> BenchRequest:
    """Return a request for a page of fifty clusters."""
    query = (f"?cursor={position.cursor}" if position.cursor else "") if path == PRODUCT else f"?page={position.number}"
    return BenchRequest("GET", path + query, caller, **options)


# --- Statements ---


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


# --- CPU ---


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
    shallow = interleaved(
        {
            name: block(product, request, "list" if "first" in name else "numbered")
            for name, request in {**numbered, "Flowplane, last page": lists["Flowplane, last page"]}.items()
        },
        inputs.pairs,
        stalls,
    )
    _print_costs("list", shallow, list(numbered), subject="Flowplane, last page")
    for title, request in (("get", get(PRODUCT)), ("list, middle page", lists["Flowplane, middle page"])):
        roles = {
            "with row-level security": block(product, request, title.partition(",")[0]),
            "without row-level security": block(product, request, title.partition(",")[0], role="flowplane_owner"),
        }
        costs = interleaved(roles, inputs.pairs, stalls)
        _print_costs(title, costs, ["without row-level security"], subject="with row-level security")
    print(stalls, file=sys.stderr)


# --- Row-level security, per statement ---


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


# --- Commands ---


@dataclass(frozen=True)
class BenchInputs:
    """The inputs of all measurements."""

    large: Caller
    callers: Sequence[Caller]
    cluster: str
    positions: Mapping[str, PagePosition]
    pairs: int

    @classmethod
    def load(cls, path: Path) -> BenchInputs:
        """Read the file that `tools.bench.api` wrote."""
        content = json.loads(path.read_text(encoding="utf-8"))
        return cls(
            large=Caller(**content["large"]),
            callers=[Caller(**fields) for fields in content["callers"]],
            cluster=content["cluster"],
            positions={page: PagePosition(**fields) for page, fields in content["positions"].items()},
            pairs=content["pairs"],
        )


def main(arguments: Sequence[str]) -> None:
    """Run the command named by the first argument."""
    command, *rest = arguments
    if command == "callers":
        print(json.dumps([asdict(caller) for caller in make_callers(int(rest[0]))]))
    elif command == "positions":
        positions = page_positions(UUID(rest[0]), int(rest[1]))
        print(json.dumps({page: asdict(position) for page, position in positions.items()}))
    else:
        programs: dict[str, Callable[[BenchInputs], None]] = {
            "count": count,
            "create": partial(create, has_broker=True),
            "create-without-broker": partial(create, has_broker=False),
            "read": read,
            "row-level-security": row_level_security,
        }
        programs[command](BenchInputs.load(Path(rest[0])))


if __name__ == "__main__":
    main(sys.argv[1:])
