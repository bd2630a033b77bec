"""Real pods move under load, and are recovered while the old ones still run.

The testbed has one real node, so the second region is the same Kubernetes cluster with other names for its namespaces.
"""

from dataclasses import replace
from unittest.mock import patch

import pytest
from django.db import connection
from django.db.models.functions import Now

from provisioning import executor, services
from provisioning.backends.kubernetes.dns import DNS_NAMESPACE
from provisioning.backends.kubernetes.objects import names
from provisioning.models import Move, Region
from provisioning.services import regions
from provisioning.services.moves import remains
from provisioning.services.moves.requests import move_cluster, recover_cluster
from tests.factories import make_person
from tests.kubernetes import eventually
from tests.provisioning.backends.faults.customers import Customer
from tests.provisioning.backends.kubernetes_harness import KubernetesHarness, real_region
from tests.provisioning.backends.ledger import Ledger, retried
from tests.provisioning.backends.tokens import EngineClient
from tests.provisioning.helpers import act_on_region
from tests.provisioning.kills import act_as_system

pytestmark = [pytest.mark.kubernetes, pytest.mark.chaos, pytest.mark.timeout(1800)]

PREFIXES = {"near": "fp-", "far": "fp-far-"}


class Renamed:
    """A backend whose namespaces have another prefix."""

    def __init__(self, target, prefix):
        self._target, self._prefix = target, prefix

    def __getattr__(self, name):
        member = getattr(self._target, name)
        return (patch.object(names, "_PREFIX", self._prefix) if callable(member) else self._rename)(member)

    def _rename(self, member):
        return Renamed(member, self._prefix)


class ResolvingClient:
    """Connects for each call to the region that the cluster's DNS record names. The testbed has no external-dns."""

    def __init__(self, harness, row):
        self._harness, self._id, self._token = (
            harness,
            row.pk,
            harness.issuer.token(row.audience.value, lifetime_seconds=3600),
        )

    def find_region(self):
        records = self._harness.cluster.inside(DNS_NAMESPACE).get("service")["items"]
        return "far" if f"{self._id}.far.test" in {it["spec"]["externalName"] for it in records} else "near"

    def __getattr__(self, name):
        def call(*arguments, **options):
            service = self._harness.cluster.inside(f"{PREFIXES[self.find_region()]}{self._id}").get("service/gateway")
            address, authority = f"{service['spec']['clusterIP']}:26500", self._harness.settings.ca_cert
            with EngineClient(address, authority, self._token, name=f"{self._id}.near.test") as client:
                return getattr(client, name)(*arguments, **options)

        return call


@pytest.fixture
def regions_in_pods(kubernetes, tmp_path, settings, monkeypatch, django_db_setup, django_db_blocker):
    with real_region(kubernetes, tmp_path) as real, django_db_blocker.unblock():
        act_as_system()
        kubernetes.apply(f"apiVersion: v1\nkind: Namespace\nmetadata: {{name: {DNS_NAMESPACE}}}")
        settings.DNS_KUBECONFIG = kubernetes.kubeconfig
        open_to_all = {"networkPolicy": {"clientsFrom": [{"ipBlock": {"cidr": "0.0.0.0/0"}}]}}
        harness = KubernetesHarness(replace(real, values={**real.values, **open_to_all}), kubernetes)
        monkeypatch.setitem(executor.BACKENDS, "pods", lambda slug: Renamed(harness.another_backend(), PREFIXES[slug]))
        for slug in PREFIXES:
            fields = {"name": slug, "backend": "pods", "domain": f"{slug}.test", "lost_since": None}
            Region.objects.update_or_create(slug=slug, defaults=fields)
        yield harness
        executor.backend_of.cache_clear()
        executor.dns_records.cache_clear()
        connection.close()


def is_cleared(row):
    Move.objects.update(due_at=Now())
    remains.clear_due()
    return not row.moves.filter(has_old_engine=True).exists()


@pytest.mark.parametrize("size", ["small", "resilient", "resilient-2-cells"])
def test_pods_move_and_are_recovered(regions_in_pods, kubernetes, size):
    customer, ledger = Customer(make_person(), "near", 400), Ledger()
    row = customer.healthy(size=size, stage="prod")
    engine, address = ResolvingClient(regions_in_pods, row), row.endpoint_grpc

    def change(service, **arguments):
        operation = customer.request_change(service, row, **arguments)
        customer.run(row)
        operation.refresh_from_db()
        assert operation.state == "succeeded", operation.error_message
        return operation

    retried(engine.deploy)
    with ledger.under_load(engine):
        move = change(move_cluster, region="far")
    print(f"{size}: paused for {move.finished_at - move.steps.get(kind='seal').started_at}")
    assert (engine.find_region(), row.endpoint_grpc) == ("far", address)
    assert eventually(lambda: is_cleared(row))

    change(services.back_up_cluster)
    regions.record_unreachable("far", "Cut off.")
    act_on_region("declare-lost", "far")
    change(recover_cluster, region="near")

    ledger.check(engine)
    old = [pod["status"]["containerStatuses"][0] for pod in kubernetes.inside(f"fp-far-{row.pk}").get("pod")["items"]]
    assert {(it["ready"], it["lastState"]["terminated"]["exitCode"]) for it in old} == {(False, 15)}
    assert (engine.find_region(), row.endpoint_grpc) == ("near", address)
    regions.record_reachable(Region.objects.get(pk="far"))
    assert eventually(lambda: not is_cleared(row) and row.moves.exclude(kept_until=None).exists())
    change(services.request_deletion, purge=True)
    assert eventually(lambda: is_cleared(row))
