"""Run one operation against one fault, act as the runbook says, and collect the evidence."""

from __future__ import annotations

import re
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from datetime import datetime
from pathlib import Path
from typing import Any
from uuid import UUID

from embedded.errors import SetupError
from provisioning.backends.local.files import read_json
from provisioning.backends.local.layout import RegionFolder
from provisioning.backends.local.process import ProcessId
from provisioning.backends.local.record import find_running
from tests.e2e.clusters import Cluster, running_cluster, with_size
from tests.e2e.stack import TIMEOUT_SECONDS
from tests.engine_releases import LATER_RELEASE
from tests.pairs.evidence import LASTING_FAULT, Evidence, Period, Report
from tests.pairs.faults import FAULTS, Victim
from tests.pairs.installation import Installation, Pair
from tests.pairs.judge import ALERT_LAG_SECONDS, DOWN_ALERT, check_last_report
from tests.pairs.load import find_instances, measure_acceptance, under_load
from tests.provisioning.backends.ledger import retried
from tests.provisioning.backends.tokens import EngineClient
from tools.waiting import wait_until

OPERATIONS = ("upgrade", "resize", "growth", "restore", "move", "backup", "deletion")
# A growth is left out, because it begins with a single node.
OPERATIONS_WITHOUT_NODE = ("revocation", "suspension", "upgrade", "resize", "restore", "move", "backup", "deletion")
POLL_SECONDS = 2.5
# An operation may wait for a fault to end. This is enough for one that gives up instead.
GIVE_UP_SECONDS = 40
_OPEN_STATES = ("pending", "running")
_IS_FREEZING = "SELECT 1 FROM provisioning_move WHERE cluster_id = %s AND sealed_since IS NOT NULL"


def run_pair(installation: Installation, pair: Pair, log: Path) -> Evidence:
    """Return the evidence, and write each change in Flowplane's reports to `log`."""
    stack = installation.stack
    team = stack.team.at(stack.public_url)
    with running_cluster(stack, team, is_kept=True, region=pair.regions[0], **with_size(pair.size)) as cluster:
        try:
            return Experiment(installation, pair, cluster, log).run()
        except Exception as error:
            with log.open("a") as file:
                print(repr(error), team.request("GET", f"{cluster.path}/operations").text, file=file)
            raise
        finally:
            team.request("DELETE", f"{cluster.path}?purge=true")


class Experiment:
    """One pair on its own cluster."""

    def __init__(self, installation: Installation, pair: Pair, cluster: Cluster, log: Path) -> None:
        self._installation = installation
        self._stack = installation.stack
        self._pair = pair
        self._cluster = cluster
        self._team = cluster.customer
        self._log = log
        self._evidence = Evidence(pair.operation, pair.fault)
        self._folders = {
            region: RegionFolder(self._stack.home.region / region).cluster(UUID(cluster.id)) for region in pair.regions
        }
        region = pair.regions[-1 if pair.fault == "hung_node" else 0]
        self._victim = Victim(installation, region, self._folders[region])
        self._token = self._stack.access_token(cluster.variables)
        self._first_processes = self._list_processes()
        self._backup = ""
        self._backup_began_at = 0.0
        # When the last of the first processes was found to be gone.
        self._restarted_at: float | None = None
        self._operation: dict[str, Any] = {}
        self._shown: dict[str, Any] = {}
        self._last_note = ""
        self._began_at = time.time()

    def run(self) -> Evidence:
        with self._cluster.client as engine:
            retried(engine.deploy)
        if self._pair.fault == LASTING_FAULT:
            self._run_with_lasting_fault()
        else:
            self._run_with_passing_fault()
        return self._evidence

    def _run_with_passing_fault(self) -> None:
        with under_load(self._connect, self._evidence.attempts):
            self._take_first_backup()
            with ExitStack() as fault:
                self._begin(fault)
                self._await_reaction()
                if self._pair.fault == "hung_node":
                    self._await_end_of_hung_node()
            self._note("The fault has ended.")
            if self._watch_until(self._recover):
                self._watch_until(lambda: not any(check_last_report(self._evidence)), ALERT_LAG_SECONDS)
        self._inspect()

    def _run_with_lasting_fault(self) -> None:
        evidence = self._evidence
        with ExitStack() as fault:
            with under_load(self._connect, evidence.attempts):
                self._take_first_backup()
                fault.enter_context(FAULTS[LASTING_FAULT](self._victim))
                evidence.node_lost_at = time.time()
                self._await_attempts()
                self._watch_until(lambda: evidence.reports[-1].phase == "degraded" and self._is_served())
                survivors = self._list_processes() & self._first_processes
                self._carry_out_operation()
                self._await_attempts()
                self._watch_until(lambda: not any(check_last_report(evidence)), ALERT_LAG_SECONDS)
            evidence.were_survivors_stopped = not survivors <= self._list_processes()
            self._inspect()

    def _carry_out_operation(self) -> None:
        """Request the operation, and wait for its end. A suspension includes the resuming."""
        evidence = self._evidence
        self._request()
        self._note("The operation has been requested.")
        if evidence.operation == "revocation":
            old_token = self._token
            # The load fetches a new token when it connects again.
            self._token = ""
            evidence.old_token_seconds = measure_acceptance(self._connect_with, old_token)
            self._note(f"The old token was accepted for {evidence.old_token_seconds:.1f} s.")
        self._watch_until(lambda: evidence.state not in _OPEN_STATES)
        if (evidence.operation, evidence.state) == ("suspension", "succeeded"):
            evidence.actual["processes while suspended"] = len(self._list_processes())
            self._operation = self._cluster.request("resume")
            self._watch_until(lambda: evidence.state not in _OPEN_STATES)

    def _connect(self) -> EngineClient:
        return self._connect_with(self._token or self._stack.access_token(self._cluster.variables))

    def _connect_with(self, token: str) -> EngineClient:
        variables = self._cluster.variables
        roots = Path(variables["GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"])
        return EngineClient(variables["ZEEBE_ADDRESS"], roots, token)

    def _take_first_backup(self) -> None:
        evidence = self._evidence
        _wait_until(lambda: len(evidence.acknowledged) >= 3, "The first instances")
        if self._pair.operation not in ("restore", "growth", "deletion"):
            return
        self._backup_began_at = time.time()
        self._backup = self._cluster.back_up()
        backed_up_at = time.time()
        self._await_attempts()
        if self._pair.operation == "restore":
            evidence.undone = {attempt.number for attempt in evidence.acknowledged if attempt.sent_at > backed_up_at}

    def _begin(self, fault: ExitStack) -> None:
        """Request the operation, and begin the fault at the moment at which it can do the most harm."""
        pair = self._pair
        if pair.fault == "killed_worker":
            fault.enter_context(self._installation.worker_lock)
            _wait_until(self._stack.is_fully_running, "The worker")
        if pair.has_fault_first:
            fault.enter_context(FAULTS[pair.fault](self._victim))
            self._request()
        else:
            self._request()
            self._await_critical_step()
            fault.enter_context(FAULTS[pair.fault](self._victim))
        self._note("The operation and the fault have begun.")

    def _request(self) -> None:
        evidence, target = self._evidence, self._pair.regions[-1]
        method, path, body, evidence.requested = {
            "upgrade": ("POST", "/upgrade", {"release": LATER_RELEASE}, {"release": {LATER_RELEASE}}),
            "resize": ("POST", "/resize", with_size("resilient-768"), {"memory": {768}}),
            "growth": ("POST", "/resize", with_size("resilient"), {"nodes": 3, "partitions": 3}),
            "restore": ("POST", "/restore-backup", {"backup": self._backup}, {}),
            "move": ("POST", "/move", {"region": target}, {"region": {target}}),
            "backup": ("POST", "/backups", {}, {}),
            "revocation": ("POST", "/revoke-access", {}, {}),
            "suspension": ("POST", "/suspend", {}, {"processes while suspended": 0}),
            "deletion": ("DELETE", "?purge=true", None, {"remains": []}),
        }[self._pair.operation]
        evidence.requested_at = time.time()
        response = self._team.request(method, f"{self._cluster.path}{path}", body)
        if response.status_code == 409:
            evidence.state, evidence.message = "refused", response.json()["detail"]
            return
        assert response.ok, response.text
        self._operation = response.json()

    def _await_critical_step(self) -> None:
        """Wait for a move's seal, for the first new node of a rolling restart, or for all nodes of a full restart."""
        assert self._evidence.state != "refused", f"A healthy cluster refused the request: {self._evidence.message}"
        if self._pair.operation in ("backup", "deletion"):
            return
        if self._pair.operation == "move":
            with self._stack.superuser() as database:
                _wait_until(lambda: database.execute(_IS_FREEZING, [self._cluster.id]).fetchone(), "The seal")
            return
        count = 3 if self._pair.operation in ("growth", "restore") else 1
        _wait_until(lambda: len(self._list_processes() - self._first_processes) >= count, "The restart")
        self._note_restart()

    def _await_reaction(self) -> None:
        """Keep the fault until clients are served, or their outage is reported, or that report is overdue."""
        self._watch_until(lambda: self._evidence.state not in _OPEN_STATES, GIVE_UP_SECONDS)
        self._await_attempts()

        def is_served_or_reported() -> bool:
            report = self._evidence.reports[-1]
            is_reported = DOWN_ALERT in report.alerts and not report.is_available
            return self._is_served() or is_reported or report.phase in ("deleting", "deleted")

        self._watch_until(is_served_or_reported, ALERT_LAG_SECONDS + 20)

    def _await_end_of_hung_node(self) -> None:
        """Wait for Flowplane to end a node that has served. One that hangs at its start gets 15 minutes."""
        record = find_running(self._victim.folder.node(0))
        if record is not None and record.process in self._first_processes:
            self._evidence.is_node_left_hanging = not self._watch_until(lambda: not record.process.is_alive())

    def _recover(self) -> bool:
        """Do what the cluster's status asks of a person. Return whether all is well again."""
        evidence = self._evidence
        report = evidence.reports[-1]
        if report.phase in ("healthy", "deleted"):
            return evidence.state not in _OPEN_STATES and (report.phase == "deleted" or self._is_served())
        if DOWN_ALERT not in report.alerts or "restore" in evidence.remedies:
            return False
        message = self._read_condition("Available")["message"]
        if "continue without the lost data" in message:
            if "FlowplaneMajorityLost" in report.alerts and not evidence.remedies:
                self._continue_after_loss(message)
        elif "Otherwise, restore a backup" in message:
            # The API refuses this until the open operation has ended.
            with suppress(SetupError):
                self._cluster.request("restore-backup", backup=self._backup)
                evidence.announced_losses.append(Period(self._backup_began_at, time.time()))
                evidence.remedies.append("restore")
        return False

    def _continue_after_loss(self, message: str) -> None:
        try:
            self._stack.operate(f"clusters/{self._cluster.id}/continue", reason="The folders are gone.")
        except AssertionError as refusal:
            self._note(str(refusal))
            return
        promise = re.search(r"complete up to (.{19}) UTC", message)
        complete_until = datetime.fromisoformat(f"{promise[1]}Z").timestamp() if promise else 0.0
        self._evidence.announced_losses.append(Period(complete_until, time.time()))
        self._evidence.remedies.append("continue")

    def _inspect(self) -> None:
        """Find out what is really there."""
        evidence = self._evidence
        if evidence.reports[-1].phase == "deleted":
            self._inspect_remains()
            return
        assert evidence.reports[-1].is_available, f"The cluster did not recover: {self._last_note}"
        if (evidence.operation, evidence.state) == ("restore", "succeeded") and self._restarted_at:
            evidence.announced_losses.append(Period(self._backup_began_at, self._restarted_at))
        if "since its restart is discarded" in evidence.message and self._restarted_at:
            ended_at = datetime.fromisoformat(self._operation["finished_at"]).timestamp()
            evidence.announced_losses.append(Period(self._restarted_at, ended_at))
        with self._connect() as engine:
            evidence.found = find_instances(engine, evidence.acknowledged)
            self._inspect_nodes(retried(engine.topology).partitionsCount)
            if (evidence.operation, evidence.state) == ("backup", "succeeded"):
                self._inspect_backup(engine)

    def _inspect_backup(self, engine: EngineClient) -> None:
        """Restore it in place, or into a copy if the cluster lacks a node."""
        evidence = self._evidence
        backup = self._cluster.backups()[0]["id"]
        earlier = [attempt for attempt in evidence.acknowledged if attempt.ended_at < evidence.requested_at]
        if evidence.fault == LASTING_FAULT:
            settings = {"region": self._pair.regions[0], "from_backup": backup, **with_size(self._pair.size)}
            with running_cluster(self._stack, self._team, **settings) as copy:
                found = find_instances(copy.client, earlier)
        else:
            self._cluster.change("restore-backup", backup=backup)
            found = find_instances(engine, earlier)
        evidence.backed_up = {number for number, _ in found}

    def _inspect_nodes(self, partitions: int) -> None:
        def list_regions() -> set[str]:
            return {region for region, folder in self._folders.items() if any(map(find_running, folder.nodes()))}

        # A move's other engine is removed after the operation has ended.
        _wait_until(lambda: len(list_regions()) == 1, "The removal of the other engine")
        shown = self._shown
        # The dead node runs for a moment after each start.
        dead = {0} if self._pair.fault == LASTING_FAULT else set()
        nodes = [node for node in self._folders[shown["region"]].nodes() if node.node_id not in dead]
        records = [read_json(node.record) for node in nodes if find_running(node)]
        self._evidence.claimed = {
            "region": {shown["region"]},
            "release": {shown["release"]},
            "memory": {shown["size"]["memory_mib"]},
            "nodes": shown["size"]["brokers"],
            "partitions": shown["partitions"],
        }
        self._evidence.actual |= {
            "region": list_regions(),
            "release": {record["release"] for record in records},
            "memory": {record["memory_mib"] for record in records},
            "nodes": len(records) + len(dead),
            "partitions": partitions,
        }

    def _inspect_remains(self) -> None:
        home, region = self._stack.home, self._pair.regions[0]
        folders = [path for path in (home.region / region).glob(f"*/{self._cluster.id}*") if path.is_dir()]
        remains: list[object] = [*folders, *self._stack.engines(self._cluster.id)]
        if self._team.api("GET", f"/operations/{self._operation['id']}")["receipt"]["store_emptied_at"]:
            remains += [path for path in (home.store / "data" / region / self._cluster.id).rglob("*") if path.is_file()]
        self._evidence.actual = {"remains": remains}
        self._evidence.announced_losses.append(Period(0.0))

    def _watch_until(self, condition: Callable[[], bool], seconds: float = TIMEOUT_SECONDS) -> bool:
        """Collect reports until the condition holds. A timeout is no error, because the judge names what is wrong."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            self._collect_report()
            if condition():
                return True
            time.sleep(POLL_SECONDS)
        return False

    def _collect_report(self) -> None:
        evidence = self._evidence
        self._note_restart()
        if self._operation.get("state") in _OPEN_STATES:
            self._operation = self._team.api("GET", f"/operations/{self._operation['id']}")
            evidence.state = self._operation["state"]
            evidence.message = (self._operation["error"] or {}).get("message", self._operation["waits_for"])
        response = self._team.request("GET", self._cluster.path)
        assert response.status_code in (200, 404), response.text
        self._shown = response.json() if response.ok else {"phase": "deleted", "conditions": []}
        phase, available = self._shown["phase"], self._read_condition("Available")
        alerts = self._installation.read_alerts(self._pair)
        evidence.reports.append(Report(time.time(), phase, available["status"] == "True", alerts))
        self._note(
            f"served={self._is_served()} {phase} available={available['status']} {available['message']!r} "
            f"operation={evidence.state} {evidence.message!r} {sorted(alerts)}"
        )

    def _read_condition(self, kind: str) -> dict[str, str]:
        found = (condition for condition in self._shown["conditions"] if condition["type"] == kind)
        return next(found, {"status": "Unknown", "message": ""})

    def _is_served(self) -> bool:
        """Three instances in a row usually reach all partitions."""
        return all(attempt.key is not None for attempt in self._evidence.attempts[-3:])

    def _await_attempts(self) -> None:
        count = len(self._evidence.attempts) + 4
        _wait_until(lambda: len(self._evidence.attempts) >= count, "The next attempts")

    def _list_processes(self) -> set[ProcessId]:
        nodes = self._folders[self._pair.regions[0]].nodes()
        return {record.process for node in nodes if (record := find_running(node))}

    def _note_restart(self) -> None:
        if self._restarted_at is None and not any(process.is_alive() for process in self._first_processes):
            self._restarted_at = time.time()

    def _note(self, text: str) -> None:
        if text != self._last_note:
            with self._log.open("a") as log:
                print(f"{time.time() - self._began_at:4.0f} s  {text}", file=log)
        self._last_note = text


def _wait_until(condition: Callable[[], object], what: str) -> None:
    """Poll often and evenly, because a step may last less than a second."""
    wait_until(condition, what, seconds=TIMEOUT_SECONDS, every=0.1, error=AssertionError)
