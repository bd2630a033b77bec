"""Drift detection: comparing live objects with rendered ones."""

from __future__ import annotations

from collections.abc import Callable
from copy import deepcopy
from typing import Any

import pytest

from provisioning.backends.kubernetes.objects.drift import diff_object, diff_value, first_difference, key_of
from provisioning.backends.kubernetes.objects.kinds import DISRUPTION_BUDGET, OWNED, kinds_in

SERVICE = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "gateway", "labels": {"a": "b"}},
    "spec": {"ports": [{"name": "grpc", "port": 26500}], "selector": {"x": "y"}},
}
DEFAULT_DENY: Any = {
    "kind": "NetworkPolicy",
    "metadata": {"name": "default-deny", "labels": {"a": "b"}},
    "spec": {"podSelector": {}, "policyTypes": ["Ingress"]},
}


@pytest.mark.parametrize(
    ("desired", "live", "where"),
    [
        ({"a": 1}, {"a": 1, "b": 2}, ""),
        ({"a": 1}, {"a": 2}, ".a"),
        ({"a": 1}, {}, ".a"),
        ({"a": {"b": [{"c": 1}]}}, {"a": {"b": [{"c": 1, "d": 2}]}}, ""),
        ({"a": {"b": [{"c": 1}]}}, {"a": {"b": [{"c": 2}]}}, ".a.b[0].c"),
        ({"a": [1, 2]}, {"a": [1]}, ".a"),
        ({"a": [1]}, {"a": [1, 2]}, ".a"),
        ({"a": {}}, {}, ""),
        ({"a": None}, {}, ""),
        ({"a": []}, {"a": []}, ""),
        ({"a": {}}, {"a": {"b": 1}}, ""),
        ({"a": []}, {"a": [1]}, ".a"),
        ({"value": "", "readOnly": False}, {}, ""),
        ({"value": ""}, {"value": "x"}, ".value"),
        ({"readOnly": True}, {}, ".readOnly"),
        ({"automountServiceAccountToken": False}, {}, ".automountServiceAccountToken"),
        ({"sizeLimit": "1024Mi"}, {"sizeLimit": "1Gi"}, ""),
        ({"sizeLimit": "1024Mi"}, {"sizeLimit": "2Gi"}, ".sizeLimit"),
        ({"a": "1"}, {"a": 1}, ".a"),
        ({"a": {"b": 1}}, {"a": None}, ".a.b"),
        ({"selector": {"a": "b"}}, {"selector": {"a": "b", "c": "d"}}, ".selector"),
    ],
)
def test_diff_returns_the_path_of_the_first_missing_desired_value(desired: Any, live: Any, where: str) -> None:
    assert diff_value(desired, live) == where


@pytest.mark.parametrize(
    ("change", "where"),
    [
        (lambda _: None, ""),
        (lambda obj: obj["metadata"]["labels"].update(theirs="kept"), ""),
        (lambda obj: obj["metadata"]["labels"].clear(), ".metadata.labels.a"),
        (lambda obj: obj["spec"].update(podSelector={"matchLabels": {"c": "d"}}), ".spec"),
        (lambda obj: obj["spec"].update(ingress=[{}]), ".spec"),
        (lambda obj: obj["spec"].update(egress=[]), ""),
        (lambda obj: obj["spec"]["policyTypes"].append("Egress"), ".spec.policyTypes"),
        (lambda obj: obj.update(status={"hard": {}}), ""),
    ],
)
def test_any_addition_to_a_policy_spec_is_drift(change: Callable[[Any], None], where: str) -> None:
    live = deepcopy(DEFAULT_DENY)
    change(live)

    assert diff_object(DEFAULT_DENY, live) == where


def test_empty_selector_differs_from_no_selector() -> None:
    policy = {
        **DEFAULT_DENY,
        "spec": {"podSelector": {}, "ingress": [{"from": [{"podSelector": {"matchLabels": {"a": "b"}}}]}]},
    }
    wider = deepcopy(policy)
    wider["spec"]["ingress"][0]["from"][0]["namespaceSelector"] = {}

    assert diff_object(policy, wider) == ".spec"


def test_missing_changed_and_extra_objects_are_named() -> None:
    live = {name: value for name, value in SERVICE.items() if name not in {"kind", "apiVersion"}}
    key = key_of(SERVICE)

    assert first_difference([SERVICE], {key: live}) == ""
    assert first_difference([SERVICE], {}) == "Service gateway is missing"
    assert first_difference([SERVICE], {key: {**live, "spec": {}}}) == "Service gateway differs at .spec.ports"
    assert first_difference([], {key: live}) == "Service gateway is not desired"


@pytest.mark.parametrize(
    ("values", "more"),
    [
        ({}, []),
        ({"edge": "ingress", "monitoring": True}, []),
        ({"edge": {"kind": "none"}}, []),
        ({"edge": {"kind": "ingress"}}, ["/apis/networking.k8s.io/v1/ingresses"]),
        (
            {"edge": {"kind": "tlsRoute", "tlsRoute": {"apiVersion": "gateway.networking.k8s.io/v1alpha3"}}},
            ["/apis/gateway.networking.k8s.io/v1alpha3/tlsroutes"],
        ),
        (
            {"monitoring": {"serviceMonitor": {"enabled": True}}},
            ["/apis/monitoring.coreos.com/v1/servicemonitors"],
        ),
    ],
)
def test_region_values_determine_the_kinds(values: dict[str, Any], more: list[str]) -> None:
    assert [kind.path() for kind in kinds_in(values) if kind not in (*OWNED, DISRUPTION_BUDGET)] == more
