"""Fixtures for fault tests: one region per test run and one proxy per test.

The proxy injects faults before the API server. `--outage-seconds`, `--rounds` and `--every-kill` in make's `ARGS`
extend the tests; the last has never run in full.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from django.db import connection
from pytest_django.plugin import DjangoDbBlocker

from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.domain.spec import DesiredCluster
from provisioning.models import Cluster
from tests.kubernetes import Kubernetes
from tests.provisioning.backends.faults.customers import SLUG, Customers
from tests.provisioning.backends.faults.proxy import proxied, write_proxy_kubeconfig
from tests.provisioning.backends.faults.region import ProxiedRegion, with_kubeconfig
from tests.provisioning.backends.kubernetes_harness import make_settings
from tests.provisioning.kills import act_as_system


@pytest.fixture(scope="session")
def direct(kubernetes: Kubernetes, tmp_path_factory: pytest.TempPathFactory) -> KubernetesSettings:
    """Settings for direct access to the region, with Flowplane's permissions and simulated nodes."""
    return make_settings(kubernetes, tmp_path_factory.mktemp("region"))


@pytest.fixture
def region(kubernetes: Kubernetes, direct: KubernetesSettings, tmp_path: Path) -> Iterator[ProxiedRegion]:
    """The region behind a proxy with no faults injected yet."""
    assert direct.kubeconfig is not None
    with proxied(direct.kubeconfig) as proxy:
        path = write_proxy_kubeconfig(proxy, direct.kubeconfig, tmp_path / "proxied.yaml")
        yield ProxiedRegion(kubernetes, direct, proxy, with_kubeconfig(direct, path))


@pytest.fixture
def healthy(region: ProxiedRegion) -> Iterator[DesiredCluster]:
    """A converged cluster, created before the fault."""
    desired = region.healthy()
    yield desired
    region.remove(desired)


@pytest.fixture
def customers(region: ProxiedRegion, django_db_setup: None, django_db_blocker: DjangoDbBlocker) -> Iterator[Customers]:
    """Customers of the proxied region. Their clusters are dequeued and deleted from the region afterwards."""
    with django_db_blocker.unblock():
        act_as_system()
        Cluster.objects.update(due_at=None)
        pool = Customers(region)
        pool.add_region(SLUG, region.settings)
        yield pool
        pool.clean_up()
        connection.close()
