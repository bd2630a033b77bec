"""Clusters of engines that Flowplane ran in the past: they are shown, and otherwise left alone."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest
from django.core.management import call_command
from django.db.models.functions import Now

from billing.plans import FREE
from provisioning import reconciler, selectors, services, wakeups
from provisioning.errors import BackupNotUsable, InvalidSpec, Unmanaged
from provisioning.models import Channel, Cluster, Operation, Release
from tenants.paging import parse_page
from tests.factories import Person
from tests.provisioning.conftest import ask
from tests.provisioning.pretend import PretendRegion
from tests.provisioning.rows import make_backup, make_healthy

pytestmark = pytest.mark.django_db


@pytest.fixture
def former_release() -> Release:
    """A release as an earlier Flowplane had it."""
    return Release.objects.create(version="8.5.8", licence="zeebe-community-1.1")


@pytest.fixture
def old(alice: Person, region: PretendRegion, former_release: Release) -> Cluster:
    """A cluster that was healthy on it."""
    cluster = make_healthy(services.create_cluster(actor=alice.actor, request=ask(name="old")).cluster)
    Cluster.objects.filter(pk=cluster.pk).update(release=former_release)
    cluster.refresh_from_db()
    return cluster


def test_it_is_shown_as_it_was_with_the_reason(alice: Person, old: Cluster) -> None:
    view = selectors.cluster(alice.actor, old.pk)
    assert not view.is_managed
    assert view.is_available, "what was seen last stays"
    assert "8.5.8 any more" in view.notice
    assert [each.row.pk for each in selectors.clusters_of(alice.actor, parse_page("", "")).items] == [old.pk]


@pytest.mark.parametrize(
    ("change", "arguments"),
    [
        (services.suspend_cluster, {}),
        (services.revoke_access, {}),
        (services.request_deletion, {}),
        (services.back_up_cluster, {}),
        (services.resize_cluster, {"plan_type": "small-plus"}),
        (services.upgrade_cluster, {"release": "1.0.0"}),
    ],
)
def test_nothing_is_done_to_its_engine(
    alice: Person, old: Cluster, region: PretendRegion, change: Callable[..., Any], arguments: dict[str, str]
) -> None:
    operations = Operation.objects.filter(cluster=old).count()
    with pytest.raises(Unmanaged, match="The engine and its data are left as they are"):
        change(actor=alice.actor, cluster_id=old.pk, **arguments)
    assert Operation.objects.filter(cluster=old).count() == operations


def test_its_name_can_be_changed_so_that_a_new_cluster_can_have_it(alice: Person, old: Cluster) -> None:
    with pytest.raises(InvalidSpec, match="already"):
        services.create_cluster(actor=alice.actor, request=ask(name="old"))
    services.update_cluster(actor=alice.actor, cluster_id=old.pk, name="older")
    services.create_cluster(actor=alice.actor, request=ask(name="old"))


def test_it_takes_no_place_of_the_plan(alice: Person, old: Cluster) -> None:
    for number in range(FREE.max_clusters):
        services.create_cluster(actor=alice.actor, request=ask(name=f"c{number}"))


def test_a_turn_that_comes_to_it_asks_nobody_and_is_the_last(old: Cluster, region: PretendRegion) -> None:
    Cluster.objects.filter(pk=old.pk).update(due_at=Now())
    asked = len(region.calls)
    reconciler.reconcile(old.pk)
    assert len(region.calls) == asked
    assert Cluster.objects.get(pk=old.pk).due_at is None
    wakeups.wake(old.pk, is_by_hand=True)
    assert Cluster.objects.get(pk=old.pk).due_at is None


def test_what_was_in_progress_ends_with_the_reason(
    alice: Person, region: PretendRegion, former_release: Release
) -> None:
    operation = services.create_cluster(actor=alice.actor, request=ask())
    Cluster.objects.filter(pk=operation.cluster_id).update(release=former_release)
    reconciler.reconcile(operation.cluster_id)
    operation.refresh_from_db()
    assert (operation.state, operation.error_code) == ("cancelled", "unmanaged")


def test_no_cluster_is_started_on_its_backup(alice: Person, old: Cluster) -> None:
    backup = make_backup(old)
    assert not selectors.backup(alice.actor, backup.pk).is_usable
    with pytest.raises(BackupNotUsable, match=r"8\.5\.8, which Flowplane does not run any more"):
        services.create_cluster(actor=alice.actor, request=ask(from_backup=backup.pk))


@pytest.mark.usefixtures("nothing_else")
def test_channels_that_led_to_a_former_release_lead_to_ours(former_release: Release) -> None:
    Channel.objects.create(slug="frozen", name="Frozen", default_release=former_release).releases.add(former_release)
    assert "frozen" not in {channel.slug for channel in selectors.catalogue().channels}
    call_command("bootstrap")
    offered = {channel.slug: channel for channel in selectors.catalogue().channels}
    assert offered["frozen"].default_release_id == "1.0.0"
    assert [release.version for release in offered["frozen"].releases.all()] == ["1.0.0"]
