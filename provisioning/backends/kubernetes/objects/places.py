"""The machines that can reach a volume, and node affinities that choose or avoid them. Pure."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterable
from dataclasses import dataclass

from provisioning.backends.kubernetes.objects.kinds import Object, labels

_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_ZONE = "topology.kubernetes.io/zone"
# A regional disk's label joins its zones with this.
_ZONE_SEPARATOR = "__"


@dataclass(frozen=True, slots=True, order=True)
class Place:
    """Where a volume can be attached: usually a zone, but also one machine, or by default anywhere.

    `text` has the terms of a node selector as JSON, so that equal places are equal keys.
    """

    text: str = "[]"

    @classmethod
    def of(cls, volume: Object) -> Place:
        """Read a PersistentVolume."""
        required = (volume["spec"].get("nodeAffinity") or {}).get("required") or {}
        terms = required.get("nodeSelectorTerms") or []
        if not terms and _ZONE in labels(volume):
            zones = labels(volume)[_ZONE].split(_ZONE_SEPARATOR)
            terms = [{"matchExpressions": [{"key": _ZONE, "operator": "In", "values": zones}]}]
        return cls(sys.intern(json.dumps(terms, sort_keys=True)))

    @property
    def terms(self) -> list[Object]:
        """The node selector terms, of which a machine must match one."""
        return list(json.loads(self.text))

    @property
    def names(self) -> list[str]:
        """The names of its zones or machines. Empty if it is anywhere."""
        return sorted({value for rule in self._rules for value in rule["values"]})

    @property
    def _rules(self) -> list[Object]:
        # Some drivers also name the cloud's region, which all zones share.
        rules = (rule for term in self.terms for rule in term.get("matchExpressions") or ())
        return [rule for rule in rules if rule["operator"] == "In" and not rule["key"].endswith("/region")]


def required_terms(spec: Object) -> list[Object]:
    """Return the terms of a pod's required node affinity."""
    node_affinity = (spec.get("affinity") or {}).get("nodeAffinity") or {}
    return list((node_affinity.get(_REQUIRED) or {}).get("nodeSelectorTerms") or ())


def terms_outside(places: Iterable[Place]) -> list[Object]:
    """Return the terms that match only machines outside these places. Each place must have `names`."""
    rules = [{**rule, "operator": "NotIn"} for place in sorted(places) for rule in place._rules]
    return [{"matchExpressions": rules}] if rules else []


def require_terms(spec: Object, terms: list[Object]) -> Object:
    """Return a pod's spec whose machine must also match one of these terms, if there are any."""
    if not terms:
        return spec
    combined = [_join(own, term) for own in required_terms(spec) or [{}] for term in terms]
    affinity = spec.get("affinity") or {}
    node_affinity = {**(affinity.get("nodeAffinity") or {}), _REQUIRED: {"nodeSelectorTerms": combined}}
    return {**spec, "affinity": {**affinity, "nodeAffinity": node_affinity}}


def _join(first: Object, second: Object) -> Object:
    return {part: [*first.get(part, ()), *second.get(part, ())] for part in sorted({*first, *second})}
