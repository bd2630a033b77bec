"""The end of the trial's page. These tests destroy the installation, so they come last."""

from __future__ import annotations

import pytest

from tests.charts.trial import commands
from tests.charts.trial.terminal import Terminal
from tests.kubernetes import Kubernetes

# Requires the Flowplane image, which `make test-kubernetes-long` or `python -m tools.testbed product` builds.
pytestmark = [pytest.mark.kubernetes, pytest.mark.chaos, pytest.mark.timeout(1800)]


def test_a_lost_key_is_not_replaced(kubernetes: Kubernetes, terminal: Terminal) -> None:
    kubernetes.inside("flowplane").kubectl("delete", "secret", "flowplane")
    assert "The Secret flowplane is missing" in terminal.attempt(commands.UPGRADE).stderr


def test_the_removal_leaves_nothing(kubernetes: Kubernetes, terminal: Terminal, cluster: str) -> None:
    terminal.run(commands.REMOVE)
    left = {namespace["metadata"]["name"] for namespace in kubernetes.get("namespaces")["items"]}
    assert not left & {"flowplane", "flowplane-system", cluster.replace("/clusters/", "fp-")}
    assert not kubernetes.get("clusterroles", "-l", "app.kubernetes.io/instance=flowplane")["items"]
