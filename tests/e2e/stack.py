"""Helpers for end-to-end tests: call the running product's API and console, and inspect its processes."""

from __future__ import annotations

import contextlib
import os
import re
import signal
import subprocess
import sys
import time
from base64 import b32decode
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any
from uuid import uuid4

import grpc
import psycopg
import pytest
import requests
from cryptography.hazmat.primitives.hashes import SHA1
from cryptography.hazmat.primitives.twofactor.totp import TOTP
from pyzeebe.proto import gateway_pb2, gateway_pb2_grpc

from embedded.database import superuser_address
from embedded.errors import SetupError
from embedded.http_client import UserClient, confirmation_path, wait_for
from embedded.machine import Machine, prepare_machine, wait_for_web
from embedded.processes import OsProcess, user_arguments
from embedded.setup import CHECKOUT
from embedded.supervision import Supervisor
from tests.waiting import wait_until
from tools.scratch import engine_ports, free_ports, temporary_home
from tools.testbench import copy_migrated_database

# Generous even on a busy machine.
TIMEOUT_SECONDS = 300.0
# For waits of seconds, in which each request takes CPU time from the work that it waits for.
POLL_SECONDS = 0.75


class Customer(UserClient):
    """A signed-up user with an organization, who calls the REST API."""

    password: str

    @property
    def cookies(self) -> dict[str, str]:
        return self._session.cookies.get_dict()

    def set_up_second_factor(self) -> None:
        """Activate an authenticator app."""
        assert self.submit("/accounts/reauthenticate/", password=self.password)
        path = "/accounts/2fa/totp/activate/"

        def activate() -> bool | None:  # a code may expire on its way
            (secret,) = set(re.findall(r'value="([A-Z2-7]{32})"', self.page(path)))
            code = TOTP(b32decode(secret), 6, SHA1(), 30).generate(time.time()).decode()
            return "Incorrect code" not in self.press(path, code=code) or None

        wait_for(activate, seconds=60, what="The authenticator app's activation")

    def at(self, url: str) -> Customer:
        """Return the same signed-in user, connected to another web process."""
        copy = Customer(url)
        copy._session.cookies.update(self._session.cookies)
        return copy

    def head(self, method: str, path: str, length: int) -> bytes:
        """Return a raw request head, for tests that send the body themselves after `100 Continue`."""
        cookies = "; ".join(f"{cookie.name}={cookie.value}" for cookie in self._session.cookies)
        lines = (
            f"{method} /api/v1{path} HTTP/1.1",
            "Host: localhost",
            f"Cookie: {cookies}",
            f"X-CSRFToken: {self._csrf_token}",
            "Content-Type: application/json",
            f"Content-Length: {length}",
            "Expect: 100-continue",
            "Connection: close",
        )
        return "\r\n".join([*lines, "", ""]).encode()

    def press(self, path: str, **fields: str) -> str:
        """Submit a button's form and return the resulting page."""
        response = self._session.post(
            f"{self.public_url}{path}", data={"csrfmiddlewaretoken": self._csrf_token, **fields}, timeout=60
        )
        assert response.ok, response.text
        return response.text

    def upload_files(self, path: str, **files: tuple[str, str]) -> tuple[int, str]:
        """Send a file's name and content for each field, as a page's script does. Return the status and the text."""
        data = {"csrfmiddlewaretoken": self._csrf_token}
        response = self._session.post(f"{self.public_url}{path}", data, files=files, timeout=60, allow_redirects=False)
        return response.status_code, response.text

    def upload(self, path: str, file: tuple[str, bytes], field: str = "file", **fields: str) -> int:
        """Submit a form with one file, and return the status."""
        url, data = f"{self.public_url}{path}", {**fields, "csrfmiddlewaretoken": self._csrf_token}
        return self._session.post(url, data, files={field: file}, timeout=60, allow_redirects=False).status_code

    def read_answer(self, path: str, **fields: str) -> str:
        """Submit a form whose answer is a page, and return that page's text."""
        return self._post(path, fields).text

    def create_cluster(self, **overrides: str | int) -> dict[str, Any]:
        """Request a small cluster. The response contains the cluster and its operation."""
        body = {
            "name": f"cluster-{uuid4().hex[:6]}",
            "stage": "dev",
            "region": "local",
            "plan_type": "small",
            "channel": "stable",
            **overrides,
        }
        response: dict[str, Any] = self.api("POST", "/clusters", body)
        return response

    def delete_cluster(self, cluster_id: str) -> None:
        """Purge a cluster, which would otherwise run for as long as the shared stack."""
        self.wait_for_operation(self.api("DELETE", f"/clusters/{cluster_id}?purge=true"))

    def wait_for_phase(self, cluster_id: str, phase: str, *, seconds: float = TIMEOUT_SECONDS) -> dict[str, Any]:
        """Wait for a cluster's phase and return the cluster."""

        def check() -> dict[str, Any] | None:
            cluster: dict[str, Any] = self.api("GET", f"/clusters/{cluster_id}")
            return cluster if cluster["phase"] == phase else None

        return wait_for(check, seconds=seconds, what=f"The phase {phase}", min_pause=POLL_SECONDS)

    def wait_for_operation(self, operation: Mapping[str, Any], *, seconds: float = TIMEOUT_SECONDS) -> dict[str, Any]:
        """Wait for an operation to finish and return it."""
        latest: dict[str, Any] = {}

        def check() -> dict[str, Any] | None:
            latest.update(self.api("GET", f"/operations/{operation['id']}"))
            return latest if latest["state"] not in ("pending", "running") else None

        try:
            return wait_for(check, seconds=seconds, what="The operation's end", min_pause=POLL_SECONDS)
        except SetupError as error:
            raise SetupError(f"{error} It waits for: {latest['waits_for']} {latest['error'] or ''}") from error

    def create_credential(self, cluster_id: str) -> dict[str, str]:
        """Create a credential and return its env file's variables."""
        created = self.api("POST", f"/clusters/{cluster_id}/credentials", {"name": f"app-{uuid4().hex[:6]}"})
        variables: dict[str, str] = created["env"]
        return variables


class Stack:
    """The product's processes."""

    def __init__(self, machine: Machine, supervisor: Supervisor) -> None:
        self.machine = machine
        self.supervisor = supervisor
        self.home = machine.home
        self.public_url = machine.ports.public_url
        self.api_url = machine.ports.api_url

    def customer(self) -> Customer:
        """Sign up a new user through the console's forms and create an organization."""
        user = Customer(self.public_url)
        email, password = f"{uuid4().hex[:10]}@example.com", f"pw-{uuid4().hex}"
        user.password = password
        assert user.submit("/accounts/signup/", email=email, password1=password)
        link = wait_for(
            lambda: confirmation_path(user.page(f"/mailbox?to={email}")), seconds=60, what="The confirmation mail"
        )
        assert user.submit(link)
        assert user.submit("/accounts/login/", login=email, password=password)
        user.api("POST", "/organizations", {"name": f"Org {uuid4().hex[:6]}"})
        return user

    def customer_with(self, cookies: Iterable[Mapping[str, Any]]) -> Customer:
        """Return the user who is signed in to the browser that has these cookies."""
        user = Customer(self.public_url)
        user._session.cookies.update({cookie["name"]: cookie["value"] for cookie in cookies})
        return user

    def operator(self) -> Customer:
        """Sign up a new user who is an operator with all roles and a second factor."""
        user = self.customer()
        user.set_up_second_factor()
        with self.superuser() as database:
            database.execute(
                "UPDATE tenants_user SET is_staff = true WHERE email = %s", [user.api("GET", "/me")["label"]]
            )
        return user

    def run_example(self, variables: Mapping[str, str], *arguments: str) -> subprocess.CompletedProcess[str]:
        """Run the order-fulfilment example with exactly an env file's variables, as a customer would."""
        ledger = self.home.root / "demo" / f"ledger-{variables['CAMUNDA_CLUSTER_ID']}"
        ledger.parent.mkdir(mode=0o700, exist_ok=True)
        return subprocess.run(
            [sys.executable, "-m", "examples.order_fulfilment", "--folder", str(ledger), *arguments],
            cwd=CHECKOUT,
            env={"PATH": "/usr/bin:/bin", "LANG": "C.UTF-8", **variables},
            capture_output=True,
            text=True,
            timeout=240,
            check=False,
        )

    def token(self, variables: Mapping[str, str]) -> requests.Response:
        """Call the token endpoint, as a stock client would."""
        return requests.post(
            variables["ZEEBE_AUTHORIZATION_SERVER_URL"],
            data={"grant_type": "client_credentials", "audience": variables["ZEEBE_TOKEN_AUDIENCE"]},
            auth=(variables["ZEEBE_CLIENT_ID"], variables["ZEEBE_CLIENT_SECRET"]),
            verify=variables["REQUESTS_CA_BUNDLE"],
            timeout=30,
        )

    def access_token(self, variables: Mapping[str, str]) -> str:
        """Return an access token for the env file's engine."""
        response = self.token(variables)
        assert response.status_code == 200, response.text
        token: str = response.json()["access_token"]
        return token

    @contextlib.contextmanager
    def without(self, *programs: str) -> Iterator[None]:
        """Stop these programs, in order, for the duration of the block."""
        self.supervisor.stop(programs)
        try:
            yield
        finally:
            for program in reversed(programs):
                self.supervisor.start((program,))
            wait_for_web(self.machine.ports)

    def is_fully_running(self) -> bool:
        """Return whether all supervised processes are running."""
        return set(self.supervisor.states().values()) == {"RUNNING"}

    def engines(self, cluster_id: str) -> list[int]:
        """Return the pids of a cluster's running engines, normally one. The view does not count."""
        pids = []
        for entry in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                cmdline = (entry / "cmdline").read_bytes()
                if b"flowplane_engine" not in cmdline or b"flowplane_engine.view" in cmdline:
                    continue
                folder = str((entry / "cwd").readlink())
                if folder.startswith(str(self.home.region)) and cluster_id in folder:
                    pids.append(int(entry.name))
        return pids

    def wait_for_engine(self, cluster_id: str) -> list[int]:
        """Wait for a cluster's engine process and return the pids. The row may still show an earlier state."""
        return wait_for(lambda: self.engines(cluster_id) or None, seconds=120, what="The engine's process")

    def database_address(self, database: str = "flowplane") -> str:
        """Return the superuser's connection string."""
        return superuser_address(self.home).replace("dbname=postgres", f"dbname={database}")

    def superuser(self, database: str = "flowplane") -> psycopg.Connection:
        """Return an autocommit superuser connection."""
        return psycopg.connect(self.database_address(database), autocommit=True)

    def manage(self, role: str, *arguments: str) -> str:
        """Run a Django command against this stack."""
        return self.machine.manage(role, *arguments)


@contextlib.contextmanager
def restarted_manually(stack: Stack, engine: int) -> Iterator[int]:
    """Stop an engine and rerun it with the same command and environment for the duration of the block."""
    original = OsProcess(engine)
    command, variables, folder = original.command[:-1], original.environment, original.working_directory
    os.kill(engine, signal.SIGTERM)
    wait_for(lambda: None if is_alive(engine) else True, seconds=120, what="The engine's exit")
    process = subprocess.Popen(
        command,
        env=variables,
        cwd=folder,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
        umask=0o077,
        **user_arguments(stack.home.account),
    )
    try:
        yield process.pid
    finally:
        process.terminate()
        process.wait(120)


@contextlib.contextmanager
def temporary_machine() -> Iterator[Machine]:
    """Yield a machine with a temporary state directory. The caller must stop whatever it starts."""
    with temporary_home() as home, pytest.MonkeyPatch.context() as patch:
        patch.setenv("FLOWPLANE_ENGINE_PORTS", engine_ports())
        patch.setenv("FLOWPLANE_ENGINE_PRIVATE_NETWORKS", "127.0.0.1")
        patch.setenv("FLOWPLANE_OUTBOUND_PRIVATE_NETWORKS", "127.0.0.1")
        copy_migrated_database(home)
        yield prepare_machine(home, free_ports())


def topology(variables: Mapping[str, str], token: str, *, seconds: float = 15.0) -> Any:
    """Request the engine's topology over TLS. Raises `grpc.RpcError` if the token is refused."""
    roots = Path(variables["GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"]).read_bytes()
    with grpc.secure_channel(variables["ZEEBE_ADDRESS"], grpc.ssl_channel_credentials(roots)) as channel:
        stub = gateway_pb2_grpc.GatewayStub(channel)
        metadata = (("authorization", f"Bearer {token}"),) if token else ()
        return stub.Topology(gateway_pb2.TopologyRequest(), metadata=metadata, timeout=seconds)


def eventually(condition: Callable[[], Any], what: str) -> Any:
    """Wait with the timeout and the pauses that suit a whole installation."""
    return wait_until(condition, what, seconds=TIMEOUT_SECONDS, min_pause=POLL_SECONDS)


def is_alive(pid: int) -> bool:
    """Return whether a process is running and not a zombie."""
    try:
        return Path(f"/proc/{pid}/stat").read_text(encoding="ascii").rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False
