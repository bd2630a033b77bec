"""The checks of a region's self-test, their outcomes, and the settings that cure a failure. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum

# The Java client gives up after 10 s.
_SLOW_WAKE_SECONDS = 8.0


class Check(StrEnum):
    """The checks, in the order in which they run."""

    SETTINGS = "settings"
    SCOPED_KEY = "scoped_key"
    IMAGE = "image"
    START = "start"
    MANAGEMENT_PORT = "management_port"
    DRIFT = "drift"
    ADDRESS = "address"
    CERTIFICATE = "certificate"
    CLIENT = "client"
    VOLUME = "volume"
    ISOLATION = "isolation"
    BACKUP = "backup"
    RESTORE = "restore"
    WAKE = "wake"
    CLEANUP = "cleanup"


class Outcome(StrEnum):
    """How a check has ended."""

    PASSED = "passed"
    WARNING = "warning"
    FAILED = "failed"
    NOT_CHECKED = "not_checked"
    NOT_APPLICABLE = "not_applicable"


@dataclass(frozen=True, slots=True)
class CheckResult:
    """What one check has found. `advice` names the settings to change."""

    check: str
    outcome: str
    message: str
    advice: str = ""

    @property
    def title(self) -> str:
        """The check's name for people."""
        return self.check.replace("_", " ").capitalize()

    @property
    def outcome_label(self) -> str:
        """The outcome for people."""
        return self.outcome.replace("_", " ").capitalize()


def judge(results: Iterable[CheckResult]) -> Outcome:
    """Return the outcome of a whole test. It has failed unless every check that applies was made."""
    by_check = {result.check: result.outcome for result in results}
    # Flowplane 0.4.0 stored its tests without this check.
    by_check.setdefault(Check.WAKE, Outcome.NOT_APPLICABLE)
    outcomes = {by_check.get(check) for check in Check} - {Outcome.PASSED, Outcome.NOT_APPLICABLE}
    if not outcomes:
        return Outcome.PASSED
    if outcomes == {Outcome.WARNING}:
        return Outcome.WARNING
    return Outcome.FAILED


def judge_wake(seconds: float) -> tuple[Outcome, str]:
    """Return the outcome and the message for a wake that has taken this long."""
    message = f"A client’s call has woken the sleeping cluster in {seconds:.1f} s."
    if seconds > _SLOW_WAKE_SECONDS:
        return Outcome.WARNING, f"{message} Some clients give up sooner, and must repeat their first call."
    return Outcome.PASSED, message


# Kubernetes and its storage drivers give the cause of a wait only as text.
_START_CAUSES = (
    (Check.IMAGE, re.compile(r"\b(its|no|pull) image\b|is not installed", re.IGNORECASE)),
    (Check.VOLUME, re.compile(r"volume|storageclass|write to its folder|\bdisk\b(?!-)", re.IGNORECASE)),
)


def blame_start(message: str) -> Check:
    """Return the check that has failed if an engine does not start, and its region gives this reason."""
    for check, pattern in _START_CAUSES:
        if pattern.search(message):
            return check
    return Check.START


_STORE = "FLOWPLANE_BACKUP_S3_ENDPOINT with its bucket and keys, or the region’s entry in FLOWPLANE_REGION_STORES_FILE"
_COMMON_ADVICE = {
    Check.SCOPED_KEY: (
        f"Check {_STORE}. Scoped keys need a token service (STS): see FLOWPLANE_BACKUP_S3_ROLE_ARN and "
        "FLOWPLANE_BACKUP_S3_STS_ENDPOINT."
    ),
    Check.CLIENT: (
        "Compare the clocks of the database and the engine’s machine. FLOWPLANE_MASTER_KEYS must be the same in all "
        "of Flowplane’s processes."
    ),
    Check.WAKE: (
        "Check the pods and the log of the Deployment waker. Clients must connect through the edge of Flowplane’s "
        "chart. With waker.enabled=false, unused clusters only doze."
    ),
    Check.RESTORE: f"Engines need the rights s3:GetObject and s3:ListBucket. Check {_STORE}.",
}
_LOCAL_ADVICE = {
    Check.SETTINGS: "FLOWPLANE_HOME must have a folder for the region, to which this user can write.",
    Check.IMAGE: "Check FLOWPLANE_ENGINE_RELEASES, and the channel’s default release.",
    Check.START: (
        "Check FLOWPLANE_ENGINE_MEMORY_MB, FLOWPLANE_ENGINE_PORTS, FLOWPLANE_ENGINE_USER and FLOWPLANE_CA_KEY_FILE."
    ),
    Check.MANAGEMENT_PORT: "This user must be able to open the sockets of FLOWPLANE_ENGINE_USER in FLOWPLANE_HOME.",
    Check.ADDRESS: "This machine’s firewall must admit local connections to FLOWPLANE_ENGINE_PORTS.",
    Check.CERTIFICATE: "Check FLOWPLANE_CA_CERT_FILE and FLOWPLANE_CA_KEY_FILE. A proxy must pass TLS through.",
    Check.VOLUME: "FLOWPLANE_HOME needs free space, and FLOWPLANE_ENGINE_USER must be able to reach it.",
    Check.BACKUP: f"Check {_STORE}.",
    Check.CLEANUP: f"Flowplane must be able to delete in FLOWPLANE_HOME and in the store. Check {_STORE}.",
}
_KUBERNETES_ADVICE = {
    Check.SETTINGS: (
        "Check the region’s files in FLOWPLANE_KUBECONFIG_DIR and FLOWPLANE_REGION_VALUES_DIR. In Flowplane’s chart, "
        "check region.values and networkPolicy.kubernetesApi."
    ),
    Check.IMAGE: (
        "Check FLOWPLANE_ENGINE_IMAGE (region.engineImage in Flowplane’s chart), and image.pullSecrets in the region’s "
        "values."
    ),
    Check.START: (
        "In the region’s values, check scheduling if no machine takes the pod, and quota if the platform enlarges it. "
        "If admission control refuses it, check podSecurityContext, lenientProbes and commonLabels."
    ),
    Check.MANAGEMENT_PORT: (
        "Add the source of the API server’s connections to networkPolicy.managementFrom in the region’s values. On GKE "
        "and AKS, these are the konnectivity-agent pods."
    ),
    Check.DRIFT: (
        "Exempt the namespaces fp-* from the webhook or controller that changes this object, for example with "
        "namespace.labels in the region’s values."
    ),
    Check.ADDRESS: (
        "Names below the region’s domain must resolve to the edge. Check FLOWPLANE_EDGE_PORT (region.edgePort in "
        "Flowplane’s chart), and edge.kind and networkPolicy.clientsFrom in the region’s values. In Flowplane’s chart, "
        "the clock’s pod needs networkPolicy.extraEgress for a private address, or for another port than 443."
    ),
    Check.CERTIFICATE: (
        "The edge must pass TLS through: check edge.ingress.annotations or edge.tlsRoute in the region’s values. Also "
        "check FLOWPLANE_CA_CERT_FILE (authority in Flowplane’s chart)."
    ),
    Check.VOLUME: "Check storage.className, storage.minimumMiB and podSecurityContext.fsGroup in the region’s values.",
    Check.ISOLATION: (
        "The network plugin must enforce NetworkPolicies. In the region’s values, networkPolicy.enabled must be true, "
        "and networkPolicy.managementFrom must not cover ordinary pods."
    ),
    Check.BACKUP: f"Check backupStore.network and networkPolicy.dns in the region’s values, and {_STORE}.",
    Check.CLEANUP: f"Look for finalizers in the test’s namespaces. If the store has failed, check {_STORE}.",
}


def advise(check: Check, *, is_kubernetes: bool) -> str:
    """Return which settings to change when a check fails."""
    specific = _KUBERNETES_ADVICE if is_kubernetes else _LOCAL_ADVICE
    return (_COMMON_ADVICE | specific)[check]
