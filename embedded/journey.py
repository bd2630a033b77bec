"""The demo's customer journey: sign up, create a cluster and fulfil orders, using only the console and the API."""

from __future__ import annotations

import json
import subprocess
import sys
import time
from dataclasses import dataclass, replace
from itertools import chain, count
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from rich.markup import escape

from embedded import keyring
from embedded.errors import SetupError
from embedded.files import write_atomically
from embedded.http_client import UserClient, confirmation_path, is_served, pause, wait_for
from embedded.processes import stop_session
from embedded.setup import CHECKOUT

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from embedded.home import Home
    from embedded.keyring import Login
    from embedded.terminal import ProgressStep, Terminal

ORGANIZATION = "Demo Traders"
CLUSTER = "orders"
CHANNEL = "stable"
PROCESS = "order-fulfilment"
CREDENTIAL = "order-fulfilment"
MAIL_SECONDS = 60.0
CLUSTER_SECONDS = 600.0
ORDERS_SECONDS = 180.0


@dataclass
class Journey:
    """One run of the journey. Reuses the account, organization, cluster and credential of an earlier run."""

    home: Home
    terminal: Terminal
    client: UserClient
    login: Login

    def run(self) -> dict[str, Any]:
        """Run all parts and return the order summary.

        Raises:
            SetupError: a part failed. The message names the part and the reason.
        """
        self.ensure_signed_in()
        self.ensure_organization()
        self.ensure_cluster()
        env_file = self.ensure_credentials()
        return self.fulfil_orders(env_file)

    # Account -------------------------------------------------------------------------------------------------------

    def ensure_signed_in(self) -> None:
        """Sign in with the login of an earlier demo, or sign up and confirm the address."""
        earlier = keyring.load_login(self.home)
        if earlier is not None and self._sign_in("Sign in again"):
            return
        # If the demo was killed before confirmation, the account accepts the password but cannot sign in.
        if earlier is None or not self._submit_login():
            with self.terminal.step("Sign up"):
                self._sign_up()
        with self.terminal.step("Confirm the e-mail address") as step:
            self._confirm(step)
        if not self._sign_in("Sign in for the first time"):
            raise SetupError(f"{self.login.email} has confirmed its address and still cannot sign in.")

    def _sign_in(self, title: str) -> bool:
        with self.terminal.step(title):
            self._submit_login()
            return self.client.is_signed_in

    def _submit_login(self) -> bool:
        return self.client.submit("/accounts/login/", login=self.login.email, password=self.login.password)

    def _sign_up(self) -> None:
        # Save the login first, so that a demo killed during sign-up can continue with it.
        keyring.save_login(self.home, self.login)
        if not self.client.submit("/accounts/signup/", email=self.login.email, password1=self.login.password):
            raise SetupError(f"The sign-up form refused {self.login.email}.")

    def _confirm(self, step: ProgressStep) -> None:
        step.show_status("waiting for the mail to reach the demo mailbox")
        mailbox = f"/mailbox?to={quote(self.login.email)}"

        def probe() -> str | None:
            return confirmation_path(self.client.page(mailbox))

        link = wait_for(probe, seconds=MAIL_SECONDS, what="The confirmation mail")
        if not self.client.submit(link):
            raise SetupError("The confirmation link was refused.")

    def ensure_organization(self) -> None:
        """Create the organization unless the user already has one."""
        if self.client.api("GET", "/organizations")["items"]:
            return
        with self.terminal.step("Create an organization"):
            self.client.api("POST", "/organizations", {"name": ORGANIZATION})

    # Engine ----------------------------------------------------------------------------------------------------------

    def ensure_cluster(self) -> None:
        """Create a cluster, or wait for the existing one to restart."""
        existing = self._existing_cluster()
        if existing is None:
            self._mention_former_engines()
            with self.terminal.step("Create an engine cluster") as step:
                self._create_cluster(step)
        elif existing["lifecycle"] == "suspended":
            self.client.api("POST", f"/clusters/{existing['id']}/resume")
        with self.terminal.step(
            "Wait until the engine is healthy" if existing is None else "Wait for the engine to restart"
        ) as step:
            self._wait_until_healthy(step)

    def _mention_former_engines(self) -> None:
        for cluster in self._clusters():
            if not cluster["is_managed"]:
                self.terminal.print_line(
                    f"The cluster “{escape(cluster['name'])}” is on the former engine {cluster['release']} and stays "
                    "unchanged. The demo creates a separate cluster."
                )

    def _existing_cluster(self) -> dict[str, Any] | None:
        """Return an earlier demo's cluster, even if renamed, unless it can no longer run."""
        for cluster in self._clusters():
            # A demo that was killed may not have saved the id.
            is_demo_cluster = (
                cluster["id"] == self.login.cluster_id if self.login.cluster_id else cluster["name"] == CLUSTER
            )
            if is_demo_cluster and cluster["is_managed"] and cluster["lifecycle"] != "deleted":
                self._save_cluster_id(cluster["id"])
                return cluster
        return None

    def _clusters(self) -> list[dict[str, Any]]:
        clusters: list[dict[str, Any]] = self.client.api("GET", "/clusters")["items"]
        return clusters

    def _create_cluster(self, step: ProgressStep) -> None:
        catalogue = self.client.api("GET", "/catalogue")
        region = catalogue["regions"][0]
        if region["maintenance_since"]:
            self.terminal.print_line(
                f"The region “{escape(region['name'])}” is in maintenance. The cluster waits until an operator ends "
                f"the maintenance at {self.client.public_url}/operator/."
            )
        sizes = [size for size in catalogue["plan_types"] if size["is_available"]]
        taken = {cluster["name"] for cluster in self._clusters()}
        names = chain([CLUSTER], (f"{CLUSTER} {number}" for number in count(2)))
        body = {
            "name": next(name for name in names if name not in taken),
            "stage": "dev",
            "region": region["slug"],
            "plan_type": min(sizes, key=lambda size: size["memory_mib"])["slug"],
            "channel": CHANNEL,
        }
        response = self.client.request("POST", "/clusters", body)
        if response.status_code != 202:
            raise SetupError(f"The cluster was not accepted: {response.json().get('detail', response.text)}")
        self._save_cluster_id(response.json()["cluster"]["id"])
        self._follow(response.headers["Location"].removeprefix("/api/v1"), step)

    def _follow(self, operation_path: str, step: ProgressStep) -> None:
        """Show an operation's progress until it finishes."""
        started = time.monotonic()
        while True:
            operation = self.client.api("GET", operation_path)
            if operation["state"] == "succeeded":
                return
            if operation["state"] in ("failed", "cancelled"):
                error = operation["error"] or {}
                raise SetupError(
                    f"The cluster's creation {operation['state']}: {error.get('message', 'no reason given')}"
                )
            if time.monotonic() - started > CLUSTER_SECONDS:
                raise SetupError(f"The cluster was not ready within {CLUSTER_SECONDS:.0f} s: {_progress_of(operation)}")
            step.show_status(_progress_of(operation))
            pause(started)

    def _wait_until_healthy(self, step: ProgressStep) -> None:
        def probe() -> bool | None:
            cluster = self.client.api("GET", f"/clusters/{self.login.cluster_id}")
            step.show_status(_status_of(cluster))
            # The reported status may be stale right after a restart.
            is_ready = cluster["phase"] == "healthy" and is_served(cluster["endpoint"]["grpc"], self.home.certificate)
            return True if is_ready else None

        wait_for(probe, seconds=CLUSTER_SECONDS, what=f"A healthy engine for the cluster {CLUSTER}")

    def _save_cluster_id(self, cluster_id: str) -> None:
        self.login = replace(self.login, cluster_id=cluster_id)
        keyring.save_login(self.home, self.login)

    # Orders ----------------------------------------------------------------------------------------------------------

    def ensure_credentials(self) -> Path:
        """Return the cluster's env file. It is created only once, because a secret is shown only once."""
        path = self.home.demo / f"{self.login.cluster_id}.json"
        if path.exists():
            return path
        with self.terminal.step("Get credentials for the engine"):
            created = self.client.api("POST", f"/clusters/{self.login.cluster_id}/credentials", {"name": CREDENTIAL})
            self.home.demo.mkdir(mode=0o700, exist_ok=True)
            write_atomically(path, json.dumps(created["env"], indent=2), mode=0o600)
        return path

    def fulfil_orders(self, env_file: Path) -> dict[str, Any]:
        """Deploy the process, run its workers, place orders, and return the counts when all have finished.

        One extra order is left waiting for shipment. The next demo ships it, which shows that the engine kept its data
        across the restart.
        """
        ledger = self.home.demo / f"ledger-{self.login.cluster_id}"
        if ledger.exists():
            with self.terminal.step("Ship the order that the last demo left waiting") as step:
                self._run_command(ExampleProcess(env_file, ledger, "ship"), "summary", step)
        with ExampleProcess(env_file, ledger, "run") as example:
            with self.terminal.step("Deploy the order-fulfilment process"):
                first = next(event for event in example.events if event["event"] != "deployed")
            with self.terminal.step("Fulfil orders with its workers") as step:
                counts = self._watch(example, first, step)
        with self.terminal.step("Leave one order waiting for its shipment") as step:
            self._run_command(ExampleProcess(env_file, ledger, "leave-waiting"), "waiting", step)
        return counts

    def _run_command(self, process: ExampleProcess, last: str, step: ProgressStep) -> None:
        """Run one of the example's short commands until it emits the `last` event."""
        with process as example:
            while (event := next(example.events))["event"] != last:
                self._report(event, step)

    def _watch(self, example: ExampleProcess, first: dict[str, Any], step: ProgressStep) -> dict[str, Any]:
        event = first
        while event["event"] != "summary":
            self._report(event, step)
            event = next(example.events)
        return event

    def _report(self, event: dict[str, Any], step: ProgressStep) -> None:
        if event["event"] == "progress":
            step.show_status(f"{event['order_id']}: {event['fact'].replace('_', ' ')}")
        if event["event"] == "outcome":
            self.terminal.print_line(f"  [dim]{_outcome_of(event)}[/dim]")


def _progress_of(operation: dict[str, Any]) -> str:
    return f"{operation['percent']} %, {operation['verdict']}: {operation['waits_for'] or operation['state']}"


def _status_of(cluster: dict[str, Any]) -> str:
    messages = [
        condition["message"]
        for condition in cluster["conditions"]
        if condition["status"] != "True" and condition["message"]
    ]
    return f"{cluster['phase']}: {messages[0]}" if messages else str(cluster["phase"])


def _outcome_of(event: dict[str, Any]) -> str:
    reason = f" ({event['reason']})" if event.get("reason") else ""
    attempts = int(event.get("payment_attempts", 1))
    retried = f", paid on attempt {attempts}" if attempts > 1 else ""
    return f"{event['order_id']}: {event['outcome']}{reason}{retried}, {event['seconds']:.1f} s"


class ExampleProcess:
    """The example program, run as a customer would run it: with only the env file's variables."""

    def __init__(self, env_file: Path, ledger: Path, command: str) -> None:
        variables = json.loads(env_file.read_text(encoding="utf-8"))
        argv = [sys.executable, "-m", "examples.order_fulfilment"]
        argv += ["--folder", str(ledger), "--timeout", f"{ORDERS_SECONDS:.0f}", command]
        self._output: list[str] = []
        self.events = self._read()
        self._child = subprocess.Popen(
            argv,
            cwd=CHECKOUT,
            env={"PATH": "/usr/bin:/bin", "LANG": "C.UTF-8", **variables},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )

    def __enter__(self) -> ExampleProcess:
        return self

    def __exit__(self, *_: object) -> None:
        stop_session(self._child)
        assert self._child.stdout is not None
        self._child.stdout.close()

    def _read(self) -> Iterator[dict[str, Any]]:
        """Yield the events that the example prints.

        Raises:
            SetupError: the example failed or exited without a summary. Includes its output.
        """
        assert self._child.stdout is not None
        for line in self._child.stdout:
            try:
                event = json.loads(line)
            except ValueError:
                self._output.append(line.rstrip())
                continue
            if event["event"] == "failed":
                raise SetupError(f"The example failed: {event['message']}")
            yield event
        output = "\n".join(self._output[-20:])
        raise SetupError(
            f"The example exited with {self._child.wait()} before all orders had finished. Output:\n{output}"
        )
