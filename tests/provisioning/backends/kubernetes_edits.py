"""A manual edit for each of a cluster's Kubernetes objects."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

EDITS: dict[str, Callable[[Any], None]] = {
    "serviceaccount/engine": lambda obj: obj.__setitem__("automountServiceAccountToken", True),
    "resourcequota/engine": lambda obj: obj["spec"]["hard"].__setitem__("pods", "99"),
    "limitrange/engine": lambda obj: obj["spec"]["limits"][0]["default"].__setitem__("memory", "65Mi"),
    "networkpolicy/default-deny": lambda obj: obj["spec"].__setitem__("podSelector", {"matchLabels": {"a": "b"}}),
    "secret/engine-tls": lambda obj: obj["data"].__setitem__("tls.crt", "bm90aGluZw=="),
    "configmap/token-keys": lambda obj: obj["data"].__setitem__("certs", '{"keys": []}'),
    # Any addition changes what a policy means: this one allows all traffic.
    "networkpolicy/clients": lambda obj: obj["spec"]["ingress"].append({}),
    "service/gateway": lambda obj: obj["spec"]["selector"].__setitem__("matches", "nothing"),
    "service/engines": lambda obj: obj["spec"].__setitem__("publishNotReadyAddresses", False),
    "statefulset/engine": lambda obj: obj["spec"]["template"]["spec"].__setitem__("terminationGracePeriodSeconds", 1),
}
