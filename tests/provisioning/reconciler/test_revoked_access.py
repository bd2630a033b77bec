"""The delivery of a new token version, and the tokens that are issued meanwhile."""

import pytest

from provisioning import services
from provisioning.models import Cluster, Release
from provisioning.reconciler import engine_access
from provisioning.services.validating.revocations import describe_revocation_limits, validate_revoke_access
from tenants import services as tenancy
from tenants.models import Audience, Credential
from tenants.services import revocations
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import create_healthy, reconcile_now, reloaded


@pytest.fixture
def cluster(alice, region):
    return create_healthy(alice, cluster_request(size="resilient"))


@pytest.fixture
def nodes(region, cluster):
    return region.clusters[cluster.pk].nodes


@pytest.fixture
def revoke(alice, cluster):
    return lambda: services.revoke_access(actor=alice.actor, cluster_id=cluster.pk)


@pytest.fixture
def credential(cluster):
    return Credential.objects.create(organization=cluster.organization, audience=cluster.audience, client_id="worker")


def set_release(cluster, version, field="release"):
    release, _ = Release.objects.get_or_create(version=version)
    Cluster.objects.filter(pk=cluster.pk).update(**{field: release})


def list_new_versions(cluster):
    """Return the versions that a new token names."""
    return [int(value.rpartition("/")[2]) for value in Audience.objects.get(pk=cluster.pk).list_values()]


def list_subjects(cluster):
    return [subject for subject, _ in revocations.list_revocations(cluster.pk)]


def test_the_nodes_get_the_version_without_a_restart(region, cluster, nodes, revoke):
    region.calls.clear()

    revoke()
    reconcile_now(cluster, 2)

    assert [node.revoked_below_version for node in nodes.values()] == [2, 2, 2]
    assert region.verbs() == []
    assert list_new_versions(cluster) == [2]


@pytest.mark.parametrize(
    ("release", "down", "is_delivered"), [("1.9.0", [0], True), ("1.9.0", [0, 1], False), ("1.8.0", [0], False)]
)
def test_a_majority_suffices_if_the_other_nodes_ask_it(cluster, nodes, revoke, release, down, is_delivered):
    set_release(cluster, release)
    for node_id in down:
        nodes[node_id].is_hung = True
    revoke()
    Cluster.objects.filter(pk=cluster.pk).update(due_at=None)

    engine_access.deliver_due()

    assert nodes[2].revoked_through > 0
    assert (reloaded(cluster).revocation_undelivered_since is None) == is_delivered
    assert reloaded(cluster).due_at is not None


def test_new_tokens_open_the_nodes_that_have_missed_two_revocations(cluster, revoke):
    revoke()
    revoke()

    assert list_new_versions(cluster) == [3, 2, 1]


def test_a_token_names_a_bounded_number_of_versions(cluster):
    revocations.raise_token_version(cluster.pk, 1000)

    assert list_new_versions(cluster) == [*range(1000, 990, -1), *range(10, 0, -1)]


def test_tokens_from_after_a_recovery_open_no_earlier_engine(cluster, revoke):
    revoke()

    tenancy.increment_token_version(cluster.pk)

    assert list_new_versions(cluster) == [3]
    assert list_subjects(cluster) == ["version-2"]


@pytest.mark.parametrize("field", ["release", "previous_release"])
def test_older_nodes_get_a_revocation_for_each_credential(cluster, credential, field):
    set_release(cluster, "1.8.0", field)

    validate_revoke_access(reloaded(cluster))

    assert list_subjects(cluster) == ["worker", "version-2"]


def test_a_full_list_keeps_the_version(cluster, credential, revoke, monkeypatch):
    monkeypatch.setattr(revocations, "MAX_LISTED", 1)
    revoke()

    revocations.revoke_tokens(credential)

    assert list_subjects(cluster) == ["version-2", "worker"]


def test_a_restored_database_takes_the_version_from_the_nodes(cluster, nodes):
    nodes[1].revoked_below_version = 5

    reconcile_now(cluster, 3)

    assert list_new_versions(cluster) == [5]


def test_a_revocation_also_ends_a_version_that_the_database_has_forgotten(cluster, nodes, revoke):
    nodes[1].revoked_below_version = 5

    revoke()
    reconcile_now(cluster, 3)

    assert list_new_versions(cluster) == [6]


@pytest.mark.parametrize(("release", "phrase"), [("1.6.0", "only after a restart"), ("1.8.0", "sender keys")])
def test_users_of_older_engines_are_told_what_they_get(cluster, release, phrase):
    set_release(cluster, release)

    assert phrase in describe_revocation_limits(reloaded(cluster))
