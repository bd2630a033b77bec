"""Measurement tools for `tools.bench.k8s`: a service account per side, the audit log and process usage.

Nothing here depends on the product. The API server and the kernel do the counting, the same way for each side.
"""

from __future__ import annotations

import contextlib
import json
import os
import time
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from pathlib import Path

import psutil
import yaml

from embedded.setup import CHECKOUT
from tests.kubernetes import Kubernetes, eventually
from tools import waiting

NAMESPACE = "flowplane-bench"
# The group of the sides' service accounts. The API server logs only their requests.
GROUP = f"system:serviceaccounts:{NAMESPACE}"
FLOWPLANE, HELM, BARE, KOPF = "flowplane", "helm", "bare", "kopf"
RBAC_FILE = CHECKOUT / "docs" / "region-rights.yaml"
ROLES = {FLOWPLANE: "flowplane-region", HELM: "cluster-admin", BARE: "cluster-admin", KOPF: "cluster-admin"}
CONTROL_PLANE = ("kube-apiserver", "etcd", "kube-controller-manager", "kube-scheduler", "kwok", "folder-volumes")
# Each control plane is a region. Comparisons run in the first.
PLANES = ("default", "second")
REGIONS = ("bench", "second")
TIMEOUT_SECONDS = 900.0
POLL_SECONDS = 0.02
OK = 300


def make_accounts(cluster: Kubernetes, folder: Path) -> None:
    """Create a service account and a kubeconfig per side. Flowplane's gets only the documented permissions."""
    cluster.apply(json.dumps({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}))
    cluster.apply(RBAC_FILE.read_text(encoding="utf-8"))
    for name, role in ROLES.items():
        cluster.apply(yaml.safe_dump_all(_account(name, role)))
        token = cluster.kubectl("-n", NAMESPACE, "create", "token", name, "--duration=24h").strip()
        content = yaml.safe_load(cluster.kubeconfig.read_text(encoding="utf-8"))
        content["users"] = [{"name": user["name"], "user": {"token": token}} for user in content["users"]]
        (folder / f"{name}.yaml").write_text(yaml.safe_dump(content), encoding="utf-8")


def _account(name: str, role: str) -> Iterator[Mapping[str, object]]:
    subject = {"kind": "ServiceAccount", "name": name, "namespace": NAMESPACE}
    role_ref = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role}
    yield {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": name, "namespace": NAMESPACE}}
    yield {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRoleBinding",
        "metadata": {"name": f"bench-{name}"},
        "roleRef": role_ref,
        "subjects": [subject],
    }


# --- Requests ---


@dataclass(frozen=True, slots=True)
class AuditedRequest:
    """A request in the audit log. Times are Unix timestamps."""

    side: str
    verb: str
    kind: str
    namespace: str
    name: str
    status: int
    started_at: float
    finished_at: float

    @property
    def is_write(self) -> bool:
        return self.verb not in ("get", "list", "watch")

    @property
    def completes_tenant(self) -> bool:
        """Whether the request wrote a tenant's last object. All sides apply the StatefulSet last."""
        return self.kind == "statefulsets" and self.verb in ("patch", "create", "update") and self.status < OK


class AuditLog:
    """Tails the API servers' audit logs. An offset is the number of requests logged so far."""

    def __init__(self, *paths: Path) -> None:
        for path in paths:
            assert eventually(path.exists, seconds=60), f"{path}: start the testbed with --audited {GROUP}"
        self._read_bytes = dict.fromkeys(paths, 0)
        self._requests: list[AuditedRequest] = []

    def offset(self) -> int:
        """Return the offset of the end of the log."""
        self._read()
        return len(self._requests)

    def since(self, offset: int, side: str, *, until: float = float("inf")) -> list[AuditedRequest]:
        """Return a side's requests from `offset` on that started no later than `until`."""
        self._read()
        return [request for request in self._requests[offset:] if request.side == side and request.started_at <= until]

    def await_applied(self, offset: int, side: str, tenants: Collection[str]) -> dict[str, float]:
        """Wait until each of these namespaces has its last object, and return when each got it."""
        applied_at: dict[str, float] = {}
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            fresh, offset = self._requests[offset:], len(self._requests)
            for request in fresh:
                if request.side == side and request.completes_tenant and request.namespace in tenants:
                    applied_at.setdefault(request.namespace, request.finished_at)
            if len(applied_at) == len(tenants):
                return applied_at
            if time.monotonic() > deadline:
                raise TimeoutError(f"{len(tenants) - len(applied_at)} of {len(tenants)} tenants have no StatefulSet")
            time.sleep(POLL_SECONDS)
            self._read()

    def _read(self) -> None:
        for path, read_bytes in self._read_bytes.items():
            with path.open("rb") as file:
                file.seek(read_bytes)
                complete, end, _ = file.read().rpartition(b"\n")
            self._read_bytes[path] += len(complete) + len(end)
            for line in complete.splitlines():
                event = json.loads(line)
                # Long requests are logged twice. Count a watch when it starts, and other requests when they finish.
                if (event["verb"] == "watch") == (event["stage"] == "ResponseStarted"):
                    self._requests.append(_parse_event(event))


def _parse_event(event: Mapping[str, object]) -> AuditedRequest:
    target: Mapping[str, str] = event.get("objectRef") or {}  # type: ignore[assignment]
    user: Mapping[str, str] = event["user"]  # type: ignore[assignment]
    status: Mapping[str, int] = event.get("responseStatus") or {}  # type: ignore[assignment]
    kind, name = target.get("resource", ""), target.get("name", "")
    return AuditedRequest(
        user["username"].rpartition(":")[2],
        str(event["verb"]),
        f"{kind}/{target['subresource']}" if target.get("subresource") else kind,
        name if kind == "namespaces" else target.get("namespace", ""),
        name,
        int(status.get("code", 0)),
        _seconds(str(event["requestReceivedTimestamp"])),
        _seconds(str(event["stageTimestamp"])),
    )


def _seconds(timestamp: str) -> float:
    return datetime.fromisoformat(timestamp).timestamp()


# --- Processes ---


def cpu_seconds(pids: Iterable[int]) -> float:
    """Return the total CPU time: threads in nanosecond precision, exited children in clock ticks."""
    nanoseconds = ticks = 0
    for pid in pids:
        with contextlib.suppress(OSError):
            fields = Path(f"/proc/{pid}/stat").read_text(encoding="ascii").rpartition(")")[2].split()
            ticks += int(fields[13]) + int(fields[14])
        for task in Path(f"/proc/{pid}/task").glob("*"):
            with contextlib.suppress(OSError):
                nanoseconds += int((task / "schedstat").read_text(encoding="ascii").split()[0])
    return nanoseconds / 1e9 + ticks / os.sysconf("SC_CLK_TCK")


def pss_mb(pids: Iterable[int]) -> float:
    """Return the total memory of these processes, counting shared pages once."""
    return sum(float(psutil.Process(pid).memory_full_info().pss) for pid in pids) / 1e6


def peak_mb(pid: int) -> float:
    """Return a process's peak resident memory."""
    lines = Path(f"/proc/{pid}/status").read_text(encoding="ascii").splitlines()
    return int(next(line for line in lines if line.startswith("VmHWM:")).split()[1]) * 1024 / 1e6


def process_tree(pid: int) -> list[int]:
    """Return the pids of a process and its running descendants."""
    return [pid, *(child.pid for child in psutil.Process(pid).children(recursive=True))]


def planes(home: Path) -> list[Path]:
    """Return the folders of the testbed's control planes, in the order of `PLANES`."""
    return [home / "planes" / name for name in PLANES if (home / "planes" / name).exists()]


def control_planes() -> list[int]:
    """Return the pids of the Kubernetes control plane processes."""
    files = [plane / "run" / name for plane in planes(testbed_home()) for name in CONTROL_PLANE]
    return [int(file.read_text(encoding="ascii")) for file in files if file.exists()]


def audit_logs() -> list[Path]:
    """Return the paths of the API servers' audit logs."""
    return [plane / "log" / "audit.log" for plane in planes(testbed_home())]


def testbed_home() -> Path:
    return Path(os.environ["TESTBED_HOME"])


wait_until = partial(waiting.wait_until, seconds=TIMEOUT_SECONDS, every=0.2)
