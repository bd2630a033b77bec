"""Render a cluster's desired state as Kubernetes objects.

Helm renders the chart with placeholders, and the cluster's own values are substituted afterwards. All clusters of one
size and release therefore share a single 40 ms Helm run, and no cluster's secrets reach Helm.
"""

from __future__ import annotations

import base64
import json
import re
import subprocess
from collections import OrderedDict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from hashlib import sha256
from pathlib import Path
from threading import Lock
from typing import Any
from uuid import UUID

import yaml
from kubernetes.utils import parse_quantity

from common.errors import Permanent
from provisioning.backends.engine.node import restore_from
from provisioning.backends.engine.stores.encryption import derive_encryption_keys
from provisioning.backends.engine.stores.store_access import NO_KEY, profile_of
from provisioning.backends.engine.tls import KeyPair
from provisioning.backends.kubernetes.chart_errors import explain_helm_error, refuse_reserved_values
from provisioning.backends.kubernetes.objects.kinds import (
    CONFIG_MAP,
    SECRET,
    SERVICE,
    SERVICE_ACCOUNT,
    STATEFUL_SET,
    Object,
    apply_order,
)
from provisioning.backends.kubernetes.objects.names import MANAGER, SETTINGS_DIGEST, namespace_of
from provisioning.backends.kubernetes.objects.values import value_at
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import ARCHIVE_INTERVAL_SECONDS, DesiredCluster

HELM_SECONDS = 20.0
# A region has a handful of sizes and releases, each with a few timelines. One cache entry takes about 20 kB.
CACHE_SIZE = 64
# Every cluster has these. Objects that are not rendered get pruned, so an incomplete chart would stop every engine.
REQUIRED_KINDS = frozenset({kind.name for kind in (SERVICE_ACCOUNT, SECRET, CONFIG_MAP, SERVICE, STATEFUL_SET)})
# A region's own values under `sleep` apply only to clusters that sleep when unused. The others get these.
_WITHOUT_SLEEP = {"requestPercent": 100, "keepInPlace": True}
# Placeholders for cluster-specific values. None may contain another, or resemble anything else that is rendered.
CLUSTER_ID = "5eed0f1a-0000-4000-8000-c1a57e21d000"
SOURCE = "5eed0f1a-0000-4000-8000-bac0bac0bac0/1"
HOST_NAME = "placeholder-host.flowplane.invalid"
AUDIENCE = "placeholder-audience"
DIGEST = "placeholder-digest"
CERTIFICATE = "-----BEGIN CERTIFICATE-----\nplaceholder"
PRIVATE_KEY = "-----BEGIN PRIVATE KEY-----\nplaceholder"
KEYS = '{"keys": [], "of": "placeholder"}'
ACCESS_KEY = "placeholder-access-key"
STORE_SECRET = "placeholder-store-secret"  # noqa: S105
KEY_FILE = "placeholder-file-of-credentials"
ENCRYPTION_KEYS = "placeholder-for-sealing"
SHARED_SECRET = "placeholder-secret-that-the-nodes-share"  # noqa: S105


@dataclass(frozen=True, slots=True)
class ClusterSecrets:
    """A cluster's TLS key pair, token keys and cluster secret, substituted after Helm has run."""

    pair: KeyPair
    jwks: str
    cluster_secret: str = field(default="", repr=False)
    store_key: str = field(default="", repr=False)


@dataclass(frozen=True, slots=True)
class RenderInput:
    """Everything that a cluster's objects are rendered from, except its secrets.

    Attributes:
        replicas: the number of pods to run. They fill one cell after another.
        retained_mib: the sizes of a former engine's claims, which the quota must allow for.
        requires_data: treat an empty volume as data loss.
        in_use: the chart's `quota.inUse`: the largest resources of the existing pods and volumes.
    """

    desired: DesiredCluster
    replicas: int = 1
    retained_mib: tuple[int, ...] = ()
    requires_data: bool = False
    in_use: Mapping[str, int] = field(default_factory=dict)


class Charts:
    """Renders the objects of one region's clusters. Thread-safe."""

    def __init__(self, settings: KubernetesSettings) -> None:
        self._settings = settings
        self._chart_digest = _digest_of(settings.chart)
        self._cache: OrderedDict[str, tuple[Object, ...]] = OrderedDict()
        self._lock = Lock()

    def render(self, inputs: RenderInput, secrets: ClusterSecrets) -> tuple[Object, ...]:
        """Return all objects of a cluster, in the order in which they are applied.

        Raises:
            Permanent: the chart rejects the region's values or omits a required kind.
        """
        substitutions = self._substitutions(inputs.desired, secrets)
        return tuple(_substitute(obj, substitutions) for obj in self._render_cached(inputs))

    def render_stateful_sets(self, inputs: RenderInput) -> list[Object]:
        """Return only the cells' StatefulSets, which contain no certificate or key."""
        rendered = self.render(inputs, ClusterSecrets(KeyPair(b"", b""), ""))
        return [obj for obj in rendered if obj["kind"] == STATEFUL_SET.name]

    def render_placeholders(self, inputs: RenderInput) -> tuple[Object, ...]:
        """Return the objects with their placeholders, for callers that need no cluster-specific values."""
        return self._render_cached(inputs)

    def values(self, inputs: RenderInput) -> dict[str, Any]:
        """Return the values for Helm, with placeholders for everything that identifies the cluster."""
        desired = inputs.desired
        values = {
            "cluster": {"id": CLUSTER_ID, "hostName": HOST_NAME, "audience": AUDIENCE},
            "release": {"version": desired.release.version},
            "image": {
                "repository": self._settings.image,
                "tag": self._settings.tags.get(desired.release.version, desired.release.version),
            },
            "size": {
                "memoryMiB": desired.size.memory_mib,
                "diskMiB": desired.disk_mib,
                "cpuMillis": self._cpu_request(desired),
            },
            "storage": {"retained": {"claims": len(inputs.retained_mib), "mebibytes": sum(inputs.retained_mib)}},
            "replicas": inputs.replicas,
            "dataEpoch": str(desired.data.timeline),
            "restoreFrom": SOURCE if desired.data.source else "",
            "requireData": inputs.requires_data,
            "digest": DIGEST,
            "tls": {"certificate": CERTIFICATE, "key": PRIVATE_KEY},
            "tokenKeys": {"jwks": KEYS},
            "backupStore": self._store_values(desired),
            # The chart refuses an archive without a store, and the engine must still start if the store was removed.
            "archiveIntervalSeconds": ARCHIVE_INTERVAL_SECONDS if desired.archives_log and self._settings.store else 0,
            "managedBy": MANAGER,
        }
        # A region's values may spell out the chart's defaults for these, which must not replace the cluster's own.
        fixed: dict[str, Any] = {
            "size": {
                # The quota follows the pods, so that a new number of nodes is no drift before the planner acts on it.
                "brokers": max(inputs.replicas, desired.size.cells * desired.size.replication_factor),
                "partitions": desired.size.partitions,
                "replicationFactor": desired.size.replication_factor,
            },
            "clusterSecret": {"existingSecret": "", "value": SHARED_SECRET},
            "quota": {"inUse": dict(inputs.in_use)},
            # Only the reconciler may restart an engine: the template also changes while it serves.
            "updateStrategy": "OnDelete",
            "podAnnotations": {SETTINGS_DIGEST: self._settings.start_digest},
        }
        if not desired.sleeps_when_unused:
            changed = (name for name in _WITHOUT_SLEEP if value_at(self._settings.values, f"sleep.{name}") is not None)
            if defaults := {name: _WITHOUT_SLEEP[name] for name in changed}:
                fixed["sleep"] = defaults
        if desired.message_partitions:
            fixed["size"]["messagePartitions"] = desired.message_partitions
        if desired.size.cells > 1:
            fixed["size"]["cells"] = desired.size.cells
            fixed["newCells"] = desired.size.cells - len(desired.cells_with_data)
        # It affects only a first node that still has a single node's data.
        may_convert = desired.size.replication_factor > 1 and desired.size.cells == 1
        if inputs.requires_data and may_convert and supports(desired.release.version, Feature.GROWTH):
            fixed["fromSingleNode"] = True
        if desired.console_url and supports(desired.release.version, Feature.ALERT_CHANNELS):
            fixed["consoleUrl"] = desired.console_url.replace(str(desired.cluster_id), CLUSTER_ID)
        if desired.token_url and supports(desired.release.version, Feature.HTTP_BASIC):
            # A region whose pods cannot reach the public URL names another one.
            fixed["auth"] = {"tokenUrl": value_at(self._settings.values, "auth.tokenUrl") or desired.token_url}
        if desired.keeps_connector_jobs:
            fixed["keepConnectorJobs"] = True
        if derive_encryption_keys(desired, self._settings.store):
            fixed["sealingKeys"] = {"value": ENCRYPTION_KEYS}
        # The region's values may still describe the shared store.
        if self._settings.store and not self._settings.store.is_shared:
            fixed["backupStore"] = {**self._store_values(desired), "existingSecret": ""}
        if supports(desired.release.version, Feature.MOVES):
            fixed["placement"] = _placement_values(desired)
        return _merge(values, _merge(self._settings.values, fixed))

    def _cpu_request(self, desired: DesiredCluster) -> int:
        """Return the size's share, up to the region's CPU limit: Kubernetes refuses a request above that."""
        limit = str(value_at(self._settings.values, "resources.limits.cpu"))
        try:
            limit_millis = int(parse_quantity(limit) * 1000)  # type: ignore[no-untyped-call]
        except ValueError, OverflowError:  # there is none, or the chart will refuse it
            limit_millis = 0
        return min(desired.size.cpu_millis, limit_millis or desired.size.cpu_millis)

    def _store_values(self, desired: DesiredCluster) -> dict[str, Any]:
        store = self._settings.store
        if store is None:
            return {"enabled": False}
        has_file = supports(desired.release.version, Feature.STORE_KEY_FILE) and not self._settings.has_fixed_store_key
        return {
            "enabled": True,
            "endpoint": store.endpoint,
            "region": store.region,
            "bucket": store.bucket,
            "pathStyle": store.path_style,
            "accessKey": "" if has_file else ACCESS_KEY,
            "secretKey": "" if has_file else STORE_SECRET,
            **({"credentials": KEY_FILE, "profile": profile_of(store)} if has_file else {}),
        }

    def _substitutions(self, desired: DesiredCluster, secrets: ClusterSecrets) -> dict[str, str]:
        store = self._settings.store
        return {
            CLUSTER_ID: str(desired.cluster_id),
            SOURCE: restore_from(desired.data),
            HOST_NAME: desired.host_name,
            AUDIENCE: desired.audience,
            DIGEST: desired.digest,
            CERTIFICATE: secrets.pair.chain.decode(),
            PRIVATE_KEY: secrets.pair.key.decode(),
            KEYS: secrets.jwks,
            SHARED_SECRET: secrets.cluster_secret,
            ENCRYPTION_KEYS: derive_encryption_keys(desired, store),
            ACCESS_KEY: (store.access_key if store else "") or NO_KEY,
            STORE_SECRET: (store.secret_key if store else "") or NO_KEY,
            KEY_FILE: secrets.store_key,
        }

    def _render_cached(self, inputs: RenderInput) -> tuple[Object, ...]:
        values = json.dumps(self.values(inputs), sort_keys=True)
        key = sha256(f"{self._chart_digest} {values}".encode()).hexdigest()
        with self._lock:
            if key in self._cache:
                self._cache.move_to_end(key)
                return self._cache[key]
        rendered = tuple(sorted(self._run_helm(values), key=apply_order))
        with self._lock:
            self._cache[key] = rendered
            while len(self._cache) > CACHE_SIZE:
                self._cache.popitem(last=False)
        return rendered

    def _run_helm(self, values: str) -> Sequence[Object]:
        refuse_reserved_values(self._settings)
        namespace = namespace_of(UUID(CLUSTER_ID))
        command = [self._settings.helm, "template", CLUSTER_ID, str(self._settings.chart)]
        try:
            result = subprocess.run(
                [*command, "--namespace", namespace, *_kube_version_option(self._settings.chart), "--values", "-"],
                input=values,
                capture_output=True,
                text=True,
                timeout=HELM_SECONDS,
                check=True,
            )
        except subprocess.CalledProcessError as error:
            raise explain_helm_error(str(error.stderr)[:1000], self._settings.values) from error
        except (OSError, subprocess.TimeoutExpired) as error:
            raise Permanent(
                "Helm could not be run, so no objects can be rendered. Check FLOWPLANE_HELM.", internal=repr(error)
            ) from error
        rendered = [obj for obj in yaml.load_all(result.stdout, Loader=yaml.CSafeLoader) if obj]
        if missing := REQUIRED_KINDS - {obj["kind"] for obj in rendered}:
            raise Permanent(
                "The engine chart does not render all required objects, so nothing was changed. Install the complete "
                "chart at FLOWPLANE_CHART.",
                internal=f"missing: {', '.join(sorted(missing))}",
            )
        return rendered


def _placement_values(desired: DesiredCluster) -> dict[str, Any]:
    placement, own_id = desired.placement, str(desired.cluster_id)
    return {
        "number": placement.number,
        "ownerUrl": placement.owner_url.replace(own_id, CLUSTER_ID),
        "earlierAudiences": [audience.replace(own_id, CLUSTER_ID) for audience in placement.earlier_audiences],
        "sealedFor": placement.frozen_for if placement.starts_frozen else 0,
        "prefetch": placement.prefetch,
    }


def _kube_version_option(chart: Path) -> tuple[str, ...]:
    """Name the oldest Kubernetes that the chart supports. Otherwise Helm assumes a built-in version, often 1.20."""
    oldest = re.search(r"^kubeVersion:.*?>= *v?([0-9.]+)", (chart / "Chart.yaml").read_text(), re.MULTILINE)
    return ("--kube-version", oldest[1]) if oldest else ()


def _merge(base: Mapping[str, Any], overrides: Mapping[str, Any]) -> dict[str, Any]:
    """Merge `overrides` into `base` recursively, as Helm does."""
    merged = dict(base)
    for name, value in overrides.items():
        are_mappings = isinstance(value, Mapping) and isinstance(merged.get(name), Mapping)
        merged[name] = _merge(merged[name], value) if are_mappings else value
    return merged


def _substitute(obj: Object, substitutions: Mapping[str, str]) -> Object:
    substituted: Object = _replace(obj, substitutions)
    if obj["kind"] == "Secret":
        data = {name: _replace_encoded(value, substitutions) for name, value in (obj.get("data") or {}).items()}
        return {**substituted, "data": data}
    return substituted


def _replace(part: Any, substitutions: Mapping[str, str]) -> Any:
    if isinstance(part, str):
        for placeholder, value in substitutions.items():
            if placeholder in part:
                part = part.replace(placeholder, value)
        return part
    if isinstance(part, dict):
        return {_replace(name, substitutions): _replace(value, substitutions) for name, value in part.items()}
    if isinstance(part, list):
        return [_replace(item, substitutions) for item in part]
    return part


def _replace_encoded(encoded: str, substitutions: Mapping[str, str]) -> str:
    """Substitute the placeholders in a Secret's base64-encoded value."""
    content = base64.b64decode(encoded).decode()
    return base64.b64encode(_replace(content, substitutions).encode()).decode()


def _digest_of(chart: Path) -> str:
    """Return a digest of the chart's files.

    Raises:
        Permanent: there is no chart.
    """
    if not (chart / "Chart.yaml").is_file():
        raise Permanent("The engine chart is missing. Check FLOWPLANE_CHART.", internal=str(chart))
    digest = sha256()
    for path in sorted(path for path in chart.rglob("*") if path.is_file()):
        digest.update(f"{path.relative_to(chart)}\0".encode())
        digest.update(path.read_bytes())
    return digest.hexdigest()
