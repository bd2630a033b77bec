"""The checks of a self-test. Each returns what it has seen, or raises why it has failed."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial

from django.conf import settings

from common.errors import ControlPlaneError, Permanent, Temporary
from provisioning import executor, trust
from provisioning.backends.base import CanSleep, HasProbes
from provisioning.backends.engine.node import Node, NodeStatus
from provisioning.backends.engine.sample_client import CertificateRejected, SampleClient
from provisioning.backends.kubernetes.chart_errors import ChartRefused
from provisioning.domain.operator_notes import with_plain_notes
from provisioning.domain.self_tests import Check, CheckResult, Outcome, advise, blame_start, judge_wake
from provisioning.domain.sleep import explain_inability
from provisioning.domain.spec import BackupRef, DesiredCluster, DesiredData, Lifecycle
from provisioning.models import SelfTest
from provisioning.services import settings_trial
from provisioning.services.self_tests.temporary_cluster import TEST_TOKEN, DrivenCluster, Waiter
from tenants import tokens

# The time for something that needs no new machine, volume or DNS record.
BRIEF_SECONDS = 30.0
# A controller that undoes an apply needs a moment for that.
DRIFT_SECONDS = 5.0
_DOZE_SECONDS = 5

Finding = tuple[Outcome, str]


def describe_failure(test: SelfTest, check: Check, error: ControlPlaneError) -> CheckResult:
    """Return the result of a check that has raised an error."""
    message = error.message
    if isinstance(error, ChartRefused):
        # Those words may quote a secret among the region's values, so they are not stored.
        message = f"{message} Without --self-test, check_regions prints the chart’s own words."
    return _build_result(test, check, Outcome.FAILED, message)


def _build_result(test: SelfTest, check: Check, outcome: Outcome, message: str) -> CheckResult:
    advice = ""
    if outcome is Outcome.FAILED or (outcome, check) == (Outcome.WARNING, Check.SCOPED_KEY):
        advice = advise(check, is_kubernetes=test.region.backend == "kubernetes")
    return CheckResult(check, outcome, with_plain_notes(message), advice)


def run_checks(test: SelfTest, desired: DesiredCluster, waiter: Waiter) -> Iterator[CheckResult]:
    """Yield each result as soon as it is known. Stop early if there is no engine for the remaining checks."""
    try:
        backend = executor.backend_of(test.region_id, test.region.backend)
    except ControlPlaneError as error:
        yield describe_failure(test, Check.SETTINGS, error)
        return
    yield from _Checks(test, DrivenCluster(backend, desired, waiter)).run()


class _Checks:
    def __init__(self, test: SelfTest, cluster: DrivenCluster) -> None:
        self._test = test
        self._cluster = cluster
        self._backend = cluster.backend
        self._probes = cluster.backend.probes if isinstance(cluster.backend, HasProbes) else None
        self._release = cluster.desired.release.version
        self._patient = cluster.waiter
        self._brief = cluster.waiter.at_most(BRIEF_SECONDS)
        self._backup = BackupRef(test.pk, int(time.time()))
        self._working: set[Check] = set()
        self._client: SampleClient | None = None
        self._instance_key: int | None = None

    def run(self) -> Iterator[CheckResult]:
        yield self._make(Check.SETTINGS, self._check_settings)
        if Check.SETTINGS not in self._working:
            return
        yield self._make(Check.SCOPED_KEY, self._check_key)
        try:
            observed = self._cluster.converge()
        except ControlPlaneError as error:
            yield describe_failure(self._test, blame_start(error.message), error)
            return
        settings_trial.record_if_passed(self._test.region, self._backend, self._cluster.desired, observed)
        yield CheckResult(Check.IMAGE, Outcome.PASSED, f"The region has the engine release {self._release}.")
        yield CheckResult(Check.START, Outcome.PASSED, "The temporary cluster is healthy.")
        yield self._make(Check.MANAGEMENT_PORT, self._check_management_port)
        yield self._make(Check.DRIFT, self._check_drift)
        yield self._make(Check.ADDRESS, self._check_address)
        yield self._make(Check.CERTIFICATE, self._check_certificate)
        yield self._make(Check.CLIENT, self._check_client)
        yield self._make(Check.VOLUME, self._check_volume)
        if Check.VOLUME not in self._working:
            return
        yield self._make(Check.ISOLATION, self._check_isolation)
        yield self._make(Check.BACKUP, self._check_backup)
        yield self._make(Check.RESTORE, self._check_restore)
        yield self._make(Check.WAKE, self._check_wake)

    def _make(self, check: Check, find: Callable[[], Finding]) -> CheckResult:
        try:
            outcome, message = find()
        except ControlPlaneError as error:
            return describe_failure(self._test, check, error)
        if outcome in (Outcome.PASSED, Outcome.WARNING):
            self._working.add(check)
        return _build_result(self._test, check, outcome, message)

    def _check_settings(self) -> Finding:
        warnings = self._brief.retry(self._probes.check_values) if self._probes else []
        self._brief.retry(self._backend.read_region_record)
        # The clock process may not have reached a new region yet.
        self._brief.retry(lambda: self._backend.publish_keys(tokens.engine_keys()))
        if warnings:
            return Outcome.WARNING, " ".join(warnings)
        return Outcome.PASSED, "Flowplane can read and write in the region."

    def _check_key(self) -> Finding:
        access = self._backend.store_access
        # The cleanup deletes the cluster's folder, so it also finds the objects of an interrupted probe.
        scope = self._brief.retry(lambda: access.find_scope(probe_in=f"{self._test.pk}/probe"))
        if not scope.hours:
            return Outcome.WARNING, f"All engines get one key, which reaches every cluster’s backups. {scope.reason}"
        if not access.has_key_file(self._release):
            return Outcome.WARNING, f"The release {self._release} cannot use a scoped key. Offer a later one."
        return Outcome.PASSED, "An engine’s key reaches only its own folder, and cannot delete."

    def _check_management_port(self) -> Finding:
        def ask_nodes() -> None:
            for node_id in self._cluster.desired.node_ids:
                if self._backend.read_figures(self._test.pk, node_id).status is not NodeStatus.SERVING:
                    raise Temporary(f"Node {node_id} is ready, but Flowplane cannot read its status.")

        self._brief.retry(ask_nodes)
        return Outcome.PASSED, "Every node answers Flowplane."

    def _check_drift(self) -> Finding:
        if self._probes is None:
            return Outcome.NOT_APPLICABLE, "A local region has no Kubernetes objects."
        # The first repair only records that the engine has data, and the second applies all objects.
        for _ in range(2):
            self._brief.retry(lambda: self._backend.repair(self._cluster.desired, fencing_token=TEST_TOKEN))
        time.sleep(DRIFT_SECONDS)
        if drift := self._cluster.converge().drift:
            raise Permanent(f"Right after an apply, {drift}.")
        return Outcome.PASSED, "After an apply, Flowplane finds nothing to repair."

    def _check_address(self) -> Finding:
        endpoint = self._cluster.converge().endpoint
        if endpoint is None:
            raise Permanent("The region has given the cluster no address.")
        authority = trust.read_certificates(settings.CA_CERT_FILE)
        if not authority:
            return Outcome.NOT_CHECKED, "This process cannot read FLOWPLANE_CA_CERT_FILE."
        issue_token = partial(tokens.issue_self_test_token, self._cluster.desired.audience)
        public = SampleClient(endpoint.grpc, authority, issue_token)
        edge = settings.INTERNAL_EDGES.get(self._test.region_id)
        if edge:
            # The console takes this way. It also lets the other checks go on while the public address fails.
            try:
                self._reach(replace(public, edge=edge))
            except Temporary as error:
                raise Permanent(f"Through the edge in FLOWPLANE_INTERNAL_EDGES, {error.message}") from error
            if self._cluster.desired.host_name.endswith(".localhost"):
                return Outcome.WARNING, "The edge answers, but a name below .localhost cannot be checked from outside."
        self._reach(public)
        return Outcome.PASSED, f"This machine reaches {endpoint.grpc}."

    def _reach(self, client: SampleClient) -> None:
        # A rejection is retried too, because an ingress shows its own certificate until it knows the new route.
        with suppress(CertificateRejected):
            self._patient.retry(client.shake_hands)
        self._client = client

    def _check_certificate(self) -> Finding:
        if self._client is None:
            return Outcome.NOT_CHECKED, "This check needs the cluster’s address."
        self._brief.retry(self._client.shake_hands)
        if self._client.edge:
            return Outcome.WARNING, "It is valid at the edge’s internal address, but was not checked from outside."
        if edge := settings.INTERNAL_EDGES.get(self._test.region_id):
            # The console takes this way, on which another proxy may answer with its own certificate.
            try:
                self._brief.retry(replace(self._client, edge=edge).shake_hands)
            except Temporary as error:
                raise Permanent(f"{error.message} This is the edge in FLOWPLANE_INTERNAL_EDGES.") from error
        return Outcome.PASSED, "It is valid for that name, and comes from Flowplane’s authority."

    def _check_client(self) -> Finding:
        if self._client is None or Check.CERTIFICATE not in self._working:
            return Outcome.NOT_CHECKED, "This check needs the cluster’s address and a valid certificate."
        self._instance_key = self._brief.retry(self._client.start_instance)
        return Outcome.PASSED, "A client with a token has deployed a model and started an instance."

    def _check_volume(self) -> Finding:
        # From here on the engine refuses an empty volume, so the check also works without a client.
        self._cluster.converge(lifecycle=Lifecycle.SUSPENDED, requires_data=True)
        self._cluster.converge(lifecycle=Lifecycle.RUNNING)
        if self._instance_key is not None and not self._has_instance(self._instance_key):
            raise Permanent("The engine has lost an instance in a restart.")
        return Outcome.PASSED, "The engine has kept its data through a restart."

    def _check_isolation(self) -> Finding:
        if self._probes is None:
            return Outcome.NOT_APPLICABLE, "A local region has no namespaces."
        find = partial(self._probes.find_exposure, self._cluster.desired, self._test.neighbor_id)
        try:
            exposure = self._patient.retry(lambda: find(fencing_token=TEST_TOKEN))
        except ControlPlaneError as error:
            advice = "Check the platform’s own policies, and scheduling and namespace.labels in the region’s values."
            return Outcome.NOT_CHECKED, f"{error.message} {advice}"
        if exposure:
            raise Permanent(exposure)
        return Outcome.PASSED, "A pod in a second namespace cannot reach the management port."

    def _check_backup(self) -> Finding:
        if Check.MANAGEMENT_PORT not in self._working:
            return Outcome.NOT_CHECKED, "This check needs the management port."
        self._cluster.converge(backup=self._backup)
        folder = f"{self._test.pk}/1/{self._backup.number}/"
        if not self._brief.retry(lambda: any(self._backend.bucket().keys(folder))):
            raise Permanent("The engine has written its backup to another store or folder than Flowplane reads.")
        return Outcome.PASSED, "The engine has written a backup, and Flowplane finds it in the store."

    def _check_restore(self) -> Finding:
        if Check.BACKUP not in self._working:
            return Outcome.NOT_CHECKED, "This check needs a backup."
        restore = partial(self._cluster.converge, backup=None, data=DesiredData(1, self._backup), requires_data=False)
        if self._client is None or self._instance_key is None:
            restore()
            return Outcome.NOT_CHECKED, "The engine has loaded the backup, but only a client can check its data."
        later_key = self._brief.retry(self._client.start_instance)
        restore()
        if not self._has_instance(self._instance_key) or self._has_instance(later_key):
            raise Permanent("After the restore, the engine has other instances than it had at the backup.")
        return Outcome.PASSED, "The instance from before the backup is there, and a later one is gone."

    def _check_wake(self) -> Finding:
        backend, desired = self._backend, self._cluster.desired
        can_sleep = self._probes is not None and self._brief.retry(lambda: backend.observe(desired)).can_sleep
        if not can_sleep or not isinstance(backend, CanSleep):
            return Outcome.NOT_APPLICABLE, "The region has no waker."
        if reason := explain_inability(self._release, desired.size.nodes):
            return Outcome.NOT_APPLICABLE, reason
        if self._instance_key is None:
            return Outcome.NOT_CHECKED, "This check needs a client."
        self._brief.retry(lambda: Node(self._backend.reach_node(self._test.pk, 0)).allow_dozing(_DOZE_SECONDS))
        self._patient.retry(lambda: self._fall_asleep(backend))
        self._patient.retry(self._require_stopped)
        began = time.monotonic()
        if not self._has_instance(self._instance_key):
            raise Permanent("The engine has lost an instance in its sleep.")
        return judge_wake(time.monotonic() - began)

    def _fall_asleep(self, backend: CanSleep) -> None:
        if not backend.sleep(self._cluster.desired, fencing_token=TEST_TOKEN):
            raise Temporary("The cluster has not fallen asleep. Its engine is busy, or no waker is ready.")

    def _require_stopped(self) -> None:
        # A log goes with its pod.
        if self._backend.read_log(self._test.pk, 0):
            raise Temporary("The sleeping cluster still has its pod.")

    def _has_instance(self, key: int) -> bool:
        assert self._client is not None
        # After a restart, a load balancer needs time to find the new pod.
        return self._patient.retry(partial(self._client.has_instance, key))
