"""What the engine chart renders for several cells, and what it refuses."""

import pytest

from tests.charts.cases import CHART, get_object, merged, minimal, render, run_helm
from tests.charts.engine_objects import variables

pytestmark = pytest.mark.kubernetes

CELLS = minimal(release={"version": "1.8.0"}, size={"cells": 2, "brokers": 6, "partitions": 6, "replicationFactor": 3})
PODS = {
    "engine": ["engine-0", "engine-1", "engine-2"],
    "engine-cell2": ["engine-cell2-3", "engine-cell2-4", "engine-cell2-5"],
}


def test_each_cell_has_its_own_budget_and_spread(helm):
    objects = render(helm, CELLS)
    for name, pods in PODS.items():
        pod = get_object(objects, "StatefulSet", name)["spec"]["template"]["spec"]
        (apart,) = pod["affinity"]["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"]
        selector = get_object(objects, "PodDisruptionBudget", name)["spec"]["selector"]
        assert selector["matchExpressions"][0]["values"] == pods
        assert (
            apart["podAffinityTerm"]["labelSelector"]
            == pod["topologySpreadConstraints"][0]["labelSelector"]
            == selector
        )


def test_a_new_cell_has_no_pods_yet_and_requires_no_data(helm):
    objects = render(helm, CELLS | {"replicas": 3, "requireData": True, "newCells": 1}, namespace="orders")
    specs = [get_object(objects, "StatefulSet", name)["spec"] for name in PODS]
    old, new = (variables(spec["template"]["spec"]["containers"][0]) for spec in specs)

    assert [(spec["replicas"], spec.get("ordinals")) for spec in specs] == [(3, None), (0, {"start": 3})]
    assert (old.pop("REQUIRE_DATA"), new.pop("NEW_CELL"), old) == ("yes", "yes", new)
    assert new["CELL_LINKS"].split(",") == [f"{pod}.engines.orders.svc:7222" for pods in PODS.values() for pod in pods]
    assert new["LOG_SERVERS"] == new["CELL_LINKS"].replace("7222", "4222")


def test_cells_of_one_node_have_links_and_a_secret_but_no_budget(helm):
    objects = render(helm, merged(CELLS, {"size": {"brokers": 2, "replicationFactor": 1}}))
    pods = {"podSelector": get_object(objects, "StatefulSet", "engine")["spec"]["selector"]}

    rule = {"from": [pods], "ports": [{"port": 7222, "protocol": "TCP"}]}
    assert get_object(objects, "NetworkPolicy", "cell-links")["spec"]["ingress"] == [rule]
    assert get_object(objects, "Secret", "cluster-secret")
    assert "PodDisruptionBudget" not in {obj["kind"] for obj in objects}


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"size": {"brokers": 7}}, "size.brokers: must be 6"),
        ({"size": {"partitions": 3}}, "multiple of size.cells"),
        ({"release": {"version": "1.7.0"}}, "needs 1.8.0"),
        ({"newCells": 2}, "less than size.cells"),
    ],
)
def test_an_impossible_layout_is_refused(helm, change, message):
    assert message in run_helm(helm, "template", "orders", str(CHART), values=merged(CELLS, change)).stderr
