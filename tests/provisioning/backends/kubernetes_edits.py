"""A manual edit for each of a cluster's Kubernetes objects."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

EDITS: dict[str, Callable[[Any], None]] = {
    "serviceaccount/engine": lambda one: one.__setitem__("automountServiceAccountToken", True),
    "resourcequota/engine": lambda one: one["spec"]["hard"].__setitem__("pods", "99"),
    "limitrange/engine": lambda one: one["spec"]["limits"][0]["default"].__setitem__("memory", "65Mi"),
    "networkpolicy/default-deny": lambda one: one["spec"].__setitem__("podSelector", {"matchLabels": {"a": "b"}}),
    "secret/engine-tls": lambda one: one["data"].__setitem__("tls.crt", "bm90aGluZw=="),
    "configmap/token-keys": lambda one: one["data"].__setitem__("certs", '{"keys": []}'),
    # Whatever is added to a rule changes what it says: this one lets everybody in.
    "networkpolicy/clients": lambda one: one["spec"]["ingress"].append({}),
    "service/gateway": lambda one: one["spec"]["selector"].__setitem__("nobody", "here"),
    "service/engines": lambda one: one["spec"].__setitem__("publishNotReadyAddresses", False),
    "statefulset/engine": lambda one: one["spec"]["template"]["spec"].__setitem__("terminationGracePeriodSeconds", 1),
}
