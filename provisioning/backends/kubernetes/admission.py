"""Remember how the region's admission control has changed the objects that Flowplane applied.

Platforms raise requests, add tolerations and rewrite images. Another apply would be changed in the same way, so such a
difference is no drift. The namespace keeps a digest of each such request together with the server's answer. The digest
stops matching when either Flowplane wants something else, or somebody edits the object.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Iterable, Mapping
from hashlib import sha256

from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.fence import FencedNamespace
from provisioning.backends.kubernetes.objects.drift import Key, diff_object, key_of, without_version
from provisioning.backends.kubernetes.objects.kinds import NAMESPACE, POLICY_KINDS, Object, meta
from provisioning.backends.kubernetes.objects.names import ADMITTED

logger = logging.getLogger(__name__)

_NOT_CONTENT = frozenset({"apiVersion", "kind", "metadata", "status"})


def record_answers(api: Api, fenced: FencedNamespace, answers: Iterable[tuple[Object, Object]]) -> None:
    """Record each applied object that the server stored differently. No request if there is nothing new.

    Policy objects protect tenants from each other, so a change to one stays drift, and an operator is told.
    """
    recorded = _read_digests(fenced.annotations)
    digests = dict(recorded)
    for desired, stored in answers:
        name = _name_of(desired)
        path = diff_object(without_version(desired), stored)
        if path and desired["kind"] not in POLICY_KINDS:
            logger.info("admission control changed %s at %s", name, path, extra={"cluster_id": fenced.cluster_id})
            digests[name] = _digest_of(desired, stored)
        else:
            digests.pop(name, None)
    if digests != recorded:
        text = " ".join(f"{name}={digest}" for name, digest in sorted(digests.items()))
        api.merge(NAMESPACE, "", fenced.namespace, {"metadata": {"annotations": {ADMITTED: text or None}}})


def find_admitted(annotations: Mapping[str, str], rendered: Iterable[Object], live: Mapping[Key, Object]) -> set[Key]:
    """Return the objects that are still as the server stored them for this very rendering."""
    digests = _read_digests(annotations)
    recorded = (obj for obj in rendered if _name_of(obj) in digests and key_of(obj) in live)
    return {key_of(obj) for obj in recorded if digests[_name_of(obj)] == _digest_of(obj, live[key_of(obj)])}


def _read_digests(annotations: Mapping[str, str]) -> dict[str, str]:
    entries = (entry.partition("=") for entry in annotations.get(ADMITTED, "").split())
    return {name: digest for name, _, digest in entries}


def _name_of(obj: Object) -> str:
    return "/".join(key_of(obj))


def _digest_of(desired: Object, stored: Object) -> str:
    """Leave out what changes without an edit: the status, the version, and other tools' labels and annotations."""
    content = {name: part for name, part in stored.items() if name not in _NOT_CONTENT}
    for section in ("labels", "annotations"):
        entries = meta(stored).get(section) or {}
        content[section] = {name: entries.get(name) for name in meta(desired).get(section) or {}}
    return sha256(json.dumps([without_version(desired), content], sort_keys=True).encode()).hexdigest()[:32]
