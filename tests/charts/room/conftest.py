"""These tests have a control plane of their own, because a waker acts on every sleeper that it sees."""

from __future__ import annotations

import os
import subprocess
import sys
import threading
from pathlib import Path

import pytest
import yaml

from embedded.files import file_lock
from embedded.home import locate
from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.domain.catalogue import SIZES
from tests.charts import cases, product_cases
from tests.charts.room.cloud import DISKS, DRIVER, Cloud
from tests.charts.room.region import NAMESPACE, Region, as_list
from tests.kubernetes import Kubernetes
from tests.provisioning.backends.conftest import make_authority
from tests.provisioning.backends.contract import with_retries
from tests.provisioning.backends.kubernetes_harness import CHART, IMAGE
from tests.provisioning.backends.tokens import Issuer
from tools.scratch import free_port
from tools.testbed import build, control
from tools.testbed.bed import Bed
from tools.testbed.plane import provide

VALUES = product_cases.external(edge={"enabled": True}, waker={"enabled": True}, lenientProbes=True)
# Everything but the objects that would run Flowplane's own processes.
INSTALLED_KINDS = ("ServiceAccount", "Role", "PriorityClass", "PodTemplate", "ValidatingAdmissionPolicy")


@pytest.fixture(scope="package")
def plane(kubernetes):
    bed = Bed(Path(os.environ["TESTBED_HOME"]))
    programs = (build.provide_packaged if bed.packaged_marker.exists() else build.provide)(locate().cache)
    with file_lock(bed.home):
        own = provide(bed.planes, programs, f"room-{os.getpid()}", "room.test")
    try:
        control.start(own, audited=f"system:serviceaccounts:{NAMESPACE}")
        cloud = Cloud(own)
        thread = threading.Thread(target=cloud.run, daemon=True)
        thread.start()
        yield own
        cloud.stopped.set()
        thread.join()
    finally:
        own.remove()


@pytest.fixture(scope="package")
def chart(helm):
    return cases.render(helm, VALUES, chart=product_cases.CHART, release="flowplane", namespace=NAMESPACE)


@pytest.fixture(scope="package")
def cluster(plane, chart):
    cluster = Kubernetes(plane.kubeconfig)
    restricted = {"pod-security.kubernetes.io/enforce": "restricted"}
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE, "labels": restricted}}
    disks = {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": DISKS},
        "provisioner": DRIVER,
        "reclaimPolicy": "Retain",
        "volumeBindingMode": "WaitForFirstConsumer",
    }
    installed = [obj for obj in chart if any(kind in obj["kind"] for kind in INSTALLED_KINDS)]
    cluster.apply(as_list([namespace, disks, *installed]))
    return cluster


@pytest.fixture(scope="package")
def accounts(cluster, tmp_path_factory):
    """The kubeconfigs of the chart's ServiceAccounts, by name."""
    folder = tmp_path_factory.mktemp("accounts")
    for name in ("waker", "worker"):
        token = cluster.inside(NAMESPACE).kubectl("create", "token", name, "--duration=24h").strip()
        content = yaml.safe_load(cluster.kubeconfig.read_text())
        content["users"] = [{"name": user["name"], "user": {"token": token}} for user in content["users"]]
        (folder / name).write_text(yaml.safe_dump(content))
    return {path.name: path for path in folder.iterdir()}


@pytest.fixture(scope="package")
def wakers(chart, accounts):
    """Two wakers run with the chart's arguments. Returns the URL of one's metrics."""
    (container,) = cases.get_object(chart, "Deployment", "waker")["spec"]["template"]["spec"]["containers"]
    command = [sys.executable, "-m", container["command"][-1], *container["args"], f"--kubeconfig={accounts['waker']}"]
    ports = [free_port(), free_port()]
    children = [subprocess.Popen([*command, "--edge-port=0", f"--metrics-port={port}"]) for port in ports]
    yield f"http://127.0.0.1:{ports[0]}/metrics"
    for child in children:
        child.kill()
        child.wait()


@pytest.fixture(scope="package")
def region_settings(helm, accounts, tmp_path_factory):
    folder = tmp_path_factory.mktemp("authority")
    make_authority(folder)
    values = {"sleep": {"wakerNamespace": NAMESPACE}, "storage": {"className": DISKS}}
    settings = KubernetesSettings(
        "room", accounts["worker"], CHART, folder / "ca.pem", folder / "ca.key", helm, IMAGE, values=values
    )
    with_retries(KubernetesBackend(settings).publish_keys, Issuer().jwks())
    return settings


@pytest.fixture(scope="package")
def single_node(helm):
    small = next(size for size in SIZES if size.slug == "small")
    return cases.get_object(cases.render_size(helm, small), "StatefulSet", "engine")


@pytest.fixture
def region(cluster, region_settings, single_node, wakers):
    region = Region(cluster, region_settings, single_node)
    yield region
    region.clear()
