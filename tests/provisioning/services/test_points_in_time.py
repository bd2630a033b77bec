"""Pinning a point in time next to other transactions: locks, races and rollbacks."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from datetime import datetime, timedelta
from functools import partial
from typing import Any

import pytest
from django.db import connection, transaction

from billing.models import Subscription
from provisioning import executor, services
from provisioning.domain.spec import ClusterRequest
from provisioning.models import PINNED_NUMBERS, Backup, Cluster, Region
from tenants.db_time import database_now
from tenants.models import Organization
from tests.factories import Person, unique
from tests.provisioning.conftest import cluster_request, use_system_role
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.helpers import create_backup, create_healthy, expect_error, race


class Archived:
    """A committed cluster with an archive, in a region of its own."""

    def __init__(self, person: Person, slug: str, region: FakeRegion) -> None:
        self.person, self.slug, self.region = person, slug, region
        self.cluster = create_healthy(person, self.request(stage="prod"))
        self.as_of: datetime = database_now() - timedelta(minutes=30)
        region.add_point(self.cluster.pk, self.as_of + timedelta(minutes=1))

    def request(self, **fields: Any) -> ClusterRequest:
        return cluster_request(name=unique("orders"), region=self.slug, **fields)

    def restore(self) -> None:
        with transaction.atomic():
            services.restore_to_time(actor=self.person.actor, cluster_id=self.cluster.pk, as_of=self.as_of)

    def copy(self) -> None:
        with transaction.atomic():
            services.create_cluster_as_of(
                actor=self.person.actor, request=self.request(), source_id=self.cluster.pk, as_of=self.as_of
            )

    def stored_numbers(self) -> set[int]:
        return {int(key.split("/")[2]) for key in self.region.store.objects if key.endswith("/manifest.json")}


@pytest.fixture
def archived(committed: Person, monkeypatch: pytest.MonkeyPatch) -> Iterator[Archived]:
    region, slug = FakeRegion(), unique("region").replace(" ", "-")[:32]
    monkeypatch.setitem(executor.BACKENDS, "pretend", lambda _slug: region)
    Region.objects.create(slug=slug, name="Pretend", backend="pretend", domain="pretend.example")
    Subscription.objects.create(organization=committed.organization, plan_id="team")
    yield Archived(committed, slug, region)
    executor.backend_of.cache_clear()


def on_another_connection(action: Callable[[], object]) -> None:
    errors = []

    def run() -> None:
        try:
            use_system_role()
            with transaction.atomic():
                action()
        except Exception as error:  # noqa: BLE001 - reported by the assertion
            errors.append(error)
        finally:
            connection.close()

    thread = threading.Thread(target=run)
    thread.start()
    thread.join()
    assert not errors


@pytest.mark.parametrize("change", [Archived.restore, Archived.copy])
def test_no_row_is_locked_while_the_store_is_called(archived: Archived, change: Callable[[Archived], None]) -> None:
    def lock_all() -> None:
        for model in (Organization, Region, Cluster):
            list(model.objects.select_for_update(nowait=True, no_key=True))

    archived.region.store.on_request = partial(on_another_connection, lock_all)
    change(archived)
    assert archived.stored_numbers() == {Backup.objects.get(cluster=archived.cluster).number}


def test_a_manifest_of_a_rolled_back_request_is_never_taken_for_a_later_backup(archived: Archived) -> None:
    with transaction.atomic():
        archived.copy()
        transaction.set_rollback(True)
    (abandoned,) = archived.stored_numbers()
    archived.copy()
    assert abandoned in PINNED_NUMBERS
    assert create_backup(archived.person, archived.cluster).number not in PINNED_NUMBERS
    assert not Backup.objects.filter(number=abandoned).exists()


def test_an_archive_that_is_turned_off_meanwhile_is_not_pinned(archived: Archived) -> None:
    store, write = archived.region.store, archived.region.store.write
    turn_off = partial(
        services.update_cluster, actor=archived.person.actor, cluster_id=archived.cluster.pk, archive_days=0
    )

    def write_and_turn_off(key: str, content: bytes) -> None:
        write(key, content)
        on_another_connection(turn_off)

    store.write = write_and_turn_off  # type: ignore[method-assign]
    assert expect_error(archived.copy).code == "change_under_way"
    assert (archived.stored_numbers(), Backup.objects.filter(cluster=archived.cluster).count()) == (set(), 0)


def test_concurrent_requests_leave_one_manifest_for_each_row(archived: Archived) -> None:
    errors = race([archived.restore, archived.restore, archived.restore, archived.copy, archived.copy])
    assert [error.code for error in errors if error] == ["change_under_way"] * 2
    numbers = Backup.objects.filter(cluster=archived.cluster).values_list("number", flat=True)
    assert (archived.stored_numbers(), len(numbers)) == (set(numbers), 3)
