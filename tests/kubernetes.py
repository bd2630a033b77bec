"""A kubectl wrapper for the Kubernetes test cluster.

The developer's current context is never used. The cluster must be configured for tests and have the marker ConfigMap
that `python -m tools.testbed up` creates. To use another cluster, create that ConfigMap in it.
"""

from __future__ import annotations

import json
import os
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

import pytest

from tests.kubernetes_api import ApiClient
from tests.kubernetes_api import KubectlError as KubectlError
from tests.polling import back_off
from tools.testbed.steps import FRUGAL_GO

VARIABLE = "TESTBED_KUBECONFIG"
MARKER = ("-n", "kube-system", "get", "configmap", "flowplane-testbed", "-o", "json")
# Longer than any `--timeout` passed to kubectl.
KUBECTL_SECONDS = 600
ADVICE = "run `make test-kubernetes`, or name a cluster in FLOWPLANE_TEST_KUBECONFIG"


@dataclass(frozen=True)
class Kubernetes:
    """A Kubernetes cluster. `domain` is the region's domain, whose names resolve to the edge."""

    kubeconfig: Path
    domain: str = ""

    @cached_property
    def api(self) -> ApiClient:
        return ApiClient(self.kubeconfig)

    def kubectl(self, *arguments: str, objects: str = "") -> str:
        """Run kubectl, with these objects (YAML) as its input, and return its output.

        Raises:
            KubectlError: kubectl failed.
        """
        argv = ["kubectl", "--kubeconfig", str(self.kubeconfig), *arguments]
        env = os.environ | FRUGAL_GO
        result = subprocess.run(
            argv, env=env, input=objects, capture_output=True, text=True, check=False, timeout=KUBECTL_SECONDS
        )
        if result.returncode != 0:
            raise KubectlError(result.stderr)
        return result.stdout

    def apply(self, objects: str) -> None:
        """Apply the objects, given as YAML."""
        self.kubectl("apply", "-f", "-", objects=objects)

    def get(self, *arguments: str) -> Any:
        """Return the objects that `kubectl get` would print."""
        return self.api.get(arguments)

    def succeeds(self, *arguments: str) -> bool:
        """Return whether kubectl succeeds."""
        try:
            self.kubectl(*arguments)
        except KubectlError:
            return False
        return True

    def inside(self, namespace: str) -> Namespace:
        return Namespace(self, namespace)


@dataclass(frozen=True)
class Namespace:
    """One namespace of a cluster."""

    cluster: Kubernetes
    name: str

    def kubectl(self, *arguments: str, objects: str = "") -> str:
        """Run kubectl on this namespace."""
        return self.cluster.kubectl("-n", self.name, *arguments, objects=objects)

    def get(self, *arguments: str) -> Any:
        """Return the objects that `kubectl get` would print."""
        return self.cluster.get("-n", self.name, *arguments)

    def delete_pod(self, name: str) -> None:
        """Delete a pod and wait for its end. kubectl's own wait can hang if a StatefulSet replaces it at once."""
        uid = self.get(f"pod/{name}")["metadata"]["uid"]
        self.kubectl("delete", "pod", name, "--wait=false")
        assert eventually(lambda: uid not in {pod["metadata"]["uid"] for pod in self.get("pods")["items"]})

    def edit(self, name: str, change: Callable[[Any], object]) -> None:
        """Change an object like `kubectl edit`, retrying on a write conflict."""
        path = f"{self.cluster.api.path_of(self.name, name)}?fieldManager=kubectl-edit&fieldValidation=Strict"
        while True:
            resource = self.get(name)
            change(resource)
            try:
                self.cluster.api.request("PUT", path, resource)
            except KubectlError as error:
                if "the object has been modified" not in str(error):
                    raise
            else:
                return

    def in_pod(self, pod: str, *command: str) -> str:
        """Run a command in a pod and return its output."""
        return self.kubectl("exec", pod, "--", *command)

    def can(self, pod: str, *command: str) -> bool:
        """Return whether a command succeeds in a pod."""
        try:
            self.in_pod(pod, *command)
        except KubectlError:
            return False
        return True


def marked_cluster() -> Kubernetes:
    """Return the test cluster. If there is none, fail the test, because a skip would go unnoticed."""
    kubeconfig = os.environ.get(VARIABLE)
    if not kubeconfig:
        pytest.fail(f"There is no Kubernetes cluster for this test: {ADVICE}.")
    cluster = Kubernetes(Path(kubeconfig))
    try:
        marker = json.loads(cluster.kubectl(*MARKER))
    except KubectlError as error:
        pytest.fail(f"The cluster of {kubeconfig} is not marked as a test cluster ({error}); {ADVICE}.")
    return Kubernetes(cluster.kubeconfig, marker.get("data", {}).get("domain", ""))


def eventually(condition: Callable[[], bool], *, seconds: float = 120) -> bool:
    """Return whether the condition becomes true in time. Failed kubectl calls are retried.

    Raises:
        KubectlError: the last attempt failed.
    """
    started = time.monotonic()
    deadline = started + seconds
    while True:
        try:
            if condition():
                return True
            if time.monotonic() > deadline:
                return False
        except KubectlError:
            if time.monotonic() > deadline:
                raise
        back_off(started, 0.3)
