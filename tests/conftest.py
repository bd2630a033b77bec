"""Shared fixtures: the database with its production roles, three users, and HTTP clients for them.

The connection logs in as `flowplane_app`. Test code runs as `flowplane_system`, which sees all rows. Requests through
the clients here start as `flowplane_app` with no tenant scope, as in the web process.
"""

from __future__ import annotations

import gc
import re
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import asdict
from typing import Any

import hypothesis
import pytest
from django.conf import settings
from django.contrib.auth.hashers import PBKDF2PasswordHasher
from django.db import connection, transaction
from django.test import Client
from pytest_django.plugin import DjangoDbBlocker
from rest_framework.test import APIClient
from whitenoise.middleware import WhiteNoiseMiddleware

from billing.models import Plan
from billing.plans import STARTING_PLANS
from embedded.home import Home, locate
from provisioning.models import Channel, Release
from tenants import tokens
from tenants.auth import ORGANIZATION_KEY
from tenants.models import Organization
from tenants.roles import Role
from tenants.scoping import LEAVE_SCOPE, leave_scope
from tests.databases import SharedDatabase
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.factories import Person, make_credential, make_organization, make_person, record_session, sign_in_with_factor
from tests.kubernetes import Kubernetes, marked_cluster
from tests.provisioning.sizes import add_larger_sizes

pytest_plugins = ["tests.parallel", "flowplane_engine.pytest_plugin"]

# Use the same examples in every run, so that failures are reproducible.
hypothesis.settings.register_profile(
    "repeatable",
    derandomize=True,
    deadline=None,
    database=None,
    suppress_health_check=[hypothesis.HealthCheck.too_slow],
)
hypothesis.settings.load_profile("repeatable")


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options for long runs such as `make chaos`. The defaults keep `make test` short."""
    parser.addoption("--every-kill", action="store_true", help="kill workers at every point of every reconciliation")
    parser.addoption("--outage-seconds", type=int, default=60, help="how long a region's API server is down")
    parser.addoption("--rounds", type=int, default=30, help="how often to create and delete a cluster of one name")
    parser.addoption("--off-seconds", type=int, default=30, help="how long the control plane is stopped")


def pytest_collection_finish() -> None:
    """Exclude modules and tests from garbage collection, since they live for the whole run."""
    gc.collect()
    gc.freeze()


@pytest.fixture(scope="session")
def shared_database() -> SharedDatabase:
    return SharedDatabase(Home(settings.HOME_DIR.parent, locate().cache), seed_catalogue)


@pytest.fixture(scope="module")
def django_db_setup(shared_database: SharedDatabase, django_db_blocker: DjangoDbBlocker) -> None:
    """Give each file the database in its first state, so that committed rows do not leak between files."""
    with django_db_blocker.unblock():
        shared_database.restore()


def seed_catalogue() -> None:
    """Add a later engine release, so that there is something to upgrade to, and larger sizes with room in the plans."""
    with transaction.atomic():
        set_role("flowplane_system")
        add_later_release()
        add_larger_sizes()
        Plan.objects.update(max_memory_mib=None)


def add_later_release() -> None:
    """Add a later release to the `next` channel, with a rolling upgrade from the current one."""
    paths = {"upgrades_from": [CURRENT_RELEASE], "rolls_from": [CURRENT_RELEASE]}
    later, _ = Release.objects.get_or_create(version=LATER_RELEASE, defaults=paths)
    channel = Channel.objects.get(pk="next")
    channel.releases.add(later)
    Channel.objects.filter(pk="next").update(default_release=later)


@pytest.fixture(autouse=True)
def system_role(request: pytest.FixtureRequest) -> None:
    """Let test code with a database see every organization, as the worker and clock processes do."""
    if request.node.get_closest_marker("django_db") or "db" in request.fixturenames:
        request.getfixturevalue("db")
        with connection.cursor() as cursor:
            # A test is one transaction, and may wait in it.
            cursor.execute("SET LOCAL ROLE flowplane_system; SET LOCAL idle_in_transaction_session_timeout = 0")


@pytest.fixture(scope="session", autouse=True)
def no_rate_limits() -> None:
    """Disable the API rate limits. Tests of the limits set their own."""
    settings.API_REQUESTS = dict.fromkeys(settings.API_REQUESTS, 0)


@pytest.fixture(scope="session", autouse=True)
def cheap_passwords() -> None:
    """Hash passwords with one iteration. The real processes in tests/e2e use the full million."""
    PBKDF2PasswordHasher.iterations = 1


@pytest.fixture(scope="session", autouse=True)
def static_files_listed_once() -> None:
    """List the thousand static files once, as a web process does, and not again for every client of every test."""
    list_files, listed = WhiteNoiseMiddleware.add_files_from_finders, {}
    listing = threading.Lock()

    def add_files(middleware: WhiteNoiseMiddleware) -> None:
        with listing:
            if not listed:
                list_files(middleware)
                listed.update(middleware.files)
        middleware.files.update(listed)

    WhiteNoiseMiddleware.add_files_from_finders = add_files


def set_role(role: str, *, leaves_scope: bool = False) -> None:
    """Switch the database role for the rest of the transaction. NONE is the login role."""
    with connection.cursor() as cursor:
        cursor.execute(f"SET LOCAL ROLE {role}; {LEAVE_SCOPE if leaves_scope else ''}")


@contextmanager
def web_role() -> Iterator[None]:
    """Run the block like a web request: as `flowplane_app`, with no tenant scope."""
    set_role("NONE", leaves_scope=True)
    yield
    if not connection.needs_rollback:
        set_role("flowplane_system", leaves_scope=True)


def read_preview_id(page: str) -> str:
    """Return the id of the preview that a page's button would apply, or ""."""
    found = re.search(r'name="preview_id" value="([^"]*)"', page)
    return found[1] if found else ""


class WebClient(Client):
    """A browser, whose requests run as the web process's database role."""

    def request(self, **request: Any) -> Any:
        """Run the request under the web role."""
        with web_role():
            return super().request(**request)

    def confirm(self, path: str, data: dict[str, Any] | None = None, **options: Any) -> Any:
        """Submit a form. If the answer is a preview, confirm that, as a user does who has read it."""
        response = self.post(path, data, **options)
        if getattr(response, "redirect_chain", None) or response.streaming:
            return response
        if preview_id := read_preview_id(response.content.decode(errors="replace")):
            return self.post(path, {**(data or {}), "preview_id": preview_id}, **options)
        return response


class RestClient(APIClient):
    """A REST API client whose requests run as the web process's database role."""

    def request(self, **kwargs: Any) -> Any:
        """Run the request under the web role."""
        with web_role():
            return super().request(**kwargs)


@pytest.fixture(scope="session")
def kubernetes() -> Kubernetes:
    """Return the Kubernetes test cluster. Only for tests marked `kubernetes`."""
    return marked_cluster()


@pytest.fixture
def client() -> WebClient:
    """Return a browser that is not signed in."""
    return WebClient()


@pytest.fixture
def anonymous() -> RestClient:
    """Return an API client without credentials."""
    return RestClient()


@pytest.fixture
def plans(db: None) -> None:
    """Create the plans that an installation starts with."""
    for terms in STARTING_PLANS:
        Plan.objects.get_or_create(slug=terms.slug, defaults=asdict(terms))


@pytest.fixture
def acorn(plans: None) -> Organization:
    """Alice's and Bob's organization."""
    return make_organization(name="Acorn")


@pytest.fixture
def birch(plans: None) -> Organization:
    """Charlie's organization."""
    return make_organization(name="Birch")


@pytest.fixture
def alice(acorn: Organization) -> Person:
    """Owner of Acorn."""
    return make_person(acorn, role=Role.OWNER)


@pytest.fixture
def bob(acorn: Organization, alice: Person) -> Person:
    """Developer in Acorn."""
    return make_person(acorn, role=Role.DEVELOPER)


@pytest.fixture
def charlie(birch: Organization) -> Person:
    """Owner of Birch: an outsider to Acorn."""
    return make_person(birch, role=Role.OWNER)


@pytest.fixture
def browser() -> Callable[[Person], WebClient]:
    """Return a factory: `browser(alice)` is a console client signed in as Alice, in her organization."""

    def sign_in(person: Person) -> WebClient:
        client = WebClient()
        if person.user.is_staff:
            sign_in_with_factor(client, person.user)
        else:
            client.force_login(person.user)
        session = client.session
        session[ORGANIZATION_KEY] = str(person.organization.pk)
        session.save()
        record_session(client, person.user)
        return client

    return sign_in


@pytest.fixture
def api() -> Callable[[Person], RestClient]:
    """Return a factory: `api(alice)` is an API client with Alice's session, in her organization."""

    def sign_in(person: Person) -> RestClient:
        client = RestClient()
        client.force_login(person.user)
        record_session(client, person.user)
        client.credentials(HTTP_X_ORGANIZATION=str(person.organization.pk))
        return client

    return sign_in


@pytest.fixture
def bearer() -> Callable[..., RestClient]:
    """Return a factory: `bearer(alice, "clusters:read")` is an API client with a credential that Alice created."""

    def authenticate(person: Person, *scopes: str) -> RestClient:
        new = make_credential(person, scopes=scopes)
        tokens.ensure_signing_key()
        issued = tokens.issue_token(
            client_id=new.credential.client_id, client_secret=new.secret, audience="", source_address="192.0.2.1"
        )
        leave_scope()
        client = RestClient()
        client.credentials(HTTP_AUTHORIZATION=f"Bearer {issued.access_token}")
        return client

    return authenticate
