"""State in `flowplane-system`: token keys, the region record, pod values and deleted clusters' fencing tokens."""

from __future__ import annotations

import base64
import gzip
import json
import logging
import math
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from hashlib import sha256
from typing import Any

from common.errors import Permanent
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.client.errors import ObjectChanged, ObjectMissing
from provisioning.backends.kubernetes.objects.kinds import (
    CONFIG_MAP,
    NAMESPACE,
    POD,
    Object,
    annotations_in,
    meta,
    name_in,
)
from provisioning.backends.kubernetes.objects.names import (
    COMPONENT,
    KEYS_DIGEST,
    MANAGED_BY,
    MANAGED_SELECTOR,
    MANAGER,
    POD_SECURITY,
    REGION_RECORD,
    SYSTEM,
    TOKEN_KEYS,
)
from provisioning.errors import RegionUnreachable

logger = logging.getLogger(__name__)

# etcd limits an object to 1.5 MB, and a ConfigMap is limited to 1 MiB.
MAX_PART_BYTES = 900_000
# A reconciliation that started before a key change may still write the old keys to a cluster. Its lease limits that
# time, unless the process was frozen. Both intervals together are well below the delay before a new key signs tokens.
KEYS_SETTLE_SECONDS = 60.0
KEYS_COMPARED_EVERY_SECONDS = 300.0
_VERSION = "flowplane.dev/version"
_PARTS = "flowplane.dev/parts"
_CONTENT = "content"


def ensure_config_map(
    api: Api, name: str, data: Mapping[str, str], annotations: Mapping[str, str] | None = None
) -> None:
    """Apply a ConfigMap in the system namespace. Takes one request, or three if the namespace must be created."""
    config_map: Object = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": name, "labels": {MANAGED_BY: MANAGER}, "annotations": dict(annotations or {})},
        "data": dict(data),
    }
    try:
        api.apply(CONFIG_MAP, SYSTEM, config_map)
    except ObjectMissing:
        _ensure_namespace(api)
        api.apply(CONFIG_MAP, SYSTEM, config_map)


def _ensure_namespace(api: Api) -> None:
    metadata = {"name": SYSTEM, "labels": {MANAGED_BY: MANAGER, **POD_SECURITY}}
    try:
        api.create(NAMESPACE, "", {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
    except ObjectChanged:
        return


def digest_of(text: str) -> str:
    return sha256(text.encode()).hexdigest()[:16]


def read_keys(api: Api) -> str:
    """Return the last published token keys, as the JWKS document that engines read. One request."""
    config_map = api.get(CONFIG_MAP, SYSTEM, TOKEN_KEYS) or {}
    return str((config_map.get("data") or {}).get("certs", '{"keys": []}'))


class TokenKeys:
    """Publishes the public token keys to each cluster, and to the regional copy that new clusters start from."""

    def __init__(self, api: Api, clock: Callable[[], float] = time.monotonic) -> None:
        self._api = api
        self._clock = clock
        self._digest = ""
        self._changed_at = self._compared_at = -math.inf

    def publish(self, jwks: Mapping[str, Any]) -> None:
        """Update every outdated copy of the keys.

        Takes one request if the keys are unchanged. The clusters' copies are compared every five minutes, and on every
        call for a minute after a change. That adds one request per 2,000 clusters, two per outdated copy, and one
        per pod with such a copy.
        """
        document = json.dumps(jwks, sort_keys=True)
        digest, now = digest_of(document), self._clock()
        if read_keys(self._api) != document:
            ensure_config_map(self._api, TOKEN_KEYS, {"certs": document})
            self._digest = ""
        if digest != self._digest:
            self._digest, self._changed_at = digest, now
        is_settled = self._compared_at >= self._changed_at + KEYS_SETTLE_SECONDS
        if not is_settled or now - self._compared_at >= KEYS_COMPARED_EVERY_SECONDS:
            self._update_clusters(document, digest)
            # Record the start time, because the comparison may have missed concurrent writes.
            self._compared_at = now

    def _update_clusters(self, document: str, digest: str) -> None:
        change = {"metadata": {"annotations": {KEYS_DIGEST: digest}}, "data": {"certs": document}}
        selector = f"{MANAGED_SELECTOR},{COMPONENT}={TOKEN_KEYS}"
        # The list is finished before the first write, because its next page expires within minutes.
        outdated = [
            (str(meta(config_map)["namespace"]), name_in(config_map))
            for config_map in self._api.scan(CONFIG_MAP, selector=selector, is_metadata_only=True)
            if annotations_in(config_map).get(KEYS_DIGEST) != digest and not meta(config_map).get("deletionTimestamp")
        ]
        may_annotate = True
        for namespace, name in outdated:
            # The cluster may have just been deleted.
            with suppress(ObjectMissing):
                self._api.merge(CONFIG_MAP, namespace, name, change)
                may_annotate = may_annotate and self._annotate_pods(namespace, digest)

    def _annotate_pods(self, namespace: str, digest: str) -> bool:
        """Make the kubelets renew these pods' files now, and not within 90 s. Return False if that is not allowed.

        The keys cannot be sent to the management port, because whoever reaches that port could then add their own.
        """
        change = {"metadata": {"annotations": {KEYS_DIGEST: digest}}}
        try:
            for pod in self._api.find(POD, namespace, selector=f"{COMPONENT}=engine", is_metadata_only=True).items:
                with suppress(ObjectMissing):
                    self._api.merge(POD, namespace, name_in(pod), change)
        except Permanent as error:
            logger.warning("new token keys take up to 90 s to reach the pods: %s", error.message)
            return False
        return True


def write_region_record(api: Api, record: Mapping[str, Any]) -> None:
    """Replace the region record. The part that references the others is written last, then old parts are deleted."""
    packed = base64.b64encode(gzip.compress(json.dumps(record).encode(), mtime=0)).decode()
    version = digest_of(packed)
    parts = [packed[start : start + MAX_PART_BYTES] for start in range(0, len(packed), MAX_PART_BYTES)]
    previous = api.get(CONFIG_MAP, SYSTEM, REGION_RECORD)
    for number, part in reversed(list(enumerate(parts))):
        annotations = {_VERSION: version, _PARTS: str(len(parts))}
        ensure_config_map(api, _part_name(version, number), {_CONTENT: part}, annotations)
    if previous is not None and annotations_in(previous).get(_VERSION) != version:
        for name in list(_other_parts(previous)):
            if old := api.get(CONFIG_MAP, SYSTEM, name):
                api.delete(CONFIG_MAP, SYSTEM, name, uid=str(meta(old)["uid"]))


def read_region_record(api: Api) -> Mapping[str, Any]:
    """Return the region record, or {} if none was written.

    Raises:
        RegionUnreachable: the record is damaged or incomplete.
    """
    first = api.get(CONFIG_MAP, SYSTEM, REGION_RECORD)
    if first is None:
        return {}
    parts = [first, *(api.get(CONFIG_MAP, SYSTEM, name) or {} for name in _other_parts(first))]
    packed = "".join(str((part.get("data") or {}).get(_CONTENT, "")) for part in parts)
    try:
        return dict(json.loads(gzip.decompress(base64.b64decode(packed))))
    except (ValueError, OSError, EOFError, TypeError) as error:
        raise RegionUnreachable("The region record is damaged.", internal=repr(error)[:300]) from error


def _other_parts(first: Object) -> Iterator[str]:
    version, count = annotations_in(first).get(_VERSION, ""), int(annotations_in(first).get(_PARTS, 1))
    return (_part_name(version, number) for number in range(1, count))


def _part_name(version: str, number: int) -> str:
    return REGION_RECORD if number == 0 else f"{REGION_RECORD}-{version}-{number}"
