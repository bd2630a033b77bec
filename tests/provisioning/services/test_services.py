"""Cluster services: accepted changes, error messages, and that a rejected change writes nothing."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from billing.errors import LimitReached
from billing.plans import FREE
from common.errors import ControlPlaneError, NotFound, NotPermitted, StaleGeneration
from provisioning import selectors, services
from provisioning.domain.enums import OperationKind, StepKind
from provisioning.errors import (
    AlreadyDeleting,
    DeletionProtected,
    InvalidSpec,
    NotCancellable,
    NotRetryable,
)
from provisioning.models import Cluster, Operation, OperationStep, Region, Size
from tenants.errors import InvalidName, NameTaken
from tenants.models import Audience, AuditEvent
from tenants.roles import Role
from tests.engine_releases import LATER_RELEASE
from tests.factories import Person, make_person
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeRegion

pytestmark = pytest.mark.django_db


@pytest.fixture
def cluster(alice: Person, region: FakeRegion) -> Cluster:
    return services.create_cluster(actor=alice.actor, request=cluster_request()).cluster


def rows_of(person: Person) -> list[int]:
    """Return the organization's row count for each model that a change writes."""
    models = (Cluster, Operation, OperationStep, Audience, AuditEvent)
    return [model.objects.filter(organization=person.organization).count() for model in models]


def test_accepted_change_has_an_operation_steps_and_an_audit_event(alice: Person, region: FakeRegion) -> None:
    operation = services.create_cluster(actor=alice.actor, request=cluster_request())
    kinds = list(operation.steps.values_list("kind", flat=True))
    assert kinds == [StepKind.PREPARE_RELEASE, StepKind.START_ENGINE, StepKind.AWAIT_HEALTHY]
    event = AuditEvent.objects.get(target_id=str(operation.cluster_id))
    assert event.action == "cluster.create_requested"
    assert event.actor_label == alice.user.email
    assert event.source_address == alice.actor.source_address
    assert event.request_id == alice.actor.request_id
    assert event.changes["name"] == [None, "orders"]
    assert event.changes["plan_type"] == [None, "small"]
    assert operation.cluster.due_at is not None


@pytest.mark.parametrize(
    ("overrides", "error", "field"),
    [
        ({"region": "mars"}, InvalidSpec, "region"),
        ({"region": "a\0b"}, InvalidSpec, "region"),
        ({"size": "huge"}, InvalidSpec, "plan_type"),
        ({"channel": "nightly"}, InvalidSpec, "channel"),
        ({"release": "9.9.9"}, InvalidSpec, "release"),
        ({"release": LATER_RELEASE}, InvalidSpec, "release"),
        ({"stage": "production"}, InvalidSpec, "stage"),
        ({"name": ""}, InvalidName, "name"),
        ({"name": "x" * 51}, InvalidName, "name"),
        ({"name": "a\u202eb"}, InvalidName, "name"),
        ({"name": "tab\there"}, InvalidName, "name"),
    ],
)
def test_invalid_request_is_rejected_and_writes_nothing(
    alice: Person,
    region: FakeRegion,
    overrides: dict[str, str],
    error: type[ControlPlaneError],
    field: str | None,
) -> None:
    before = rows_of(alice)
    with pytest.raises(error) as caught:
        services.create_cluster(actor=alice.actor, request=cluster_request(**overrides))
    assert caught.value.details.get("field") == field
    assert caught.value.message.endswith(".")
    assert rows_of(alice) == before


def test_error_lists_the_available_sizes(alice: Person, region: FakeRegion) -> None:
    with pytest.raises(InvalidSpec, match=r"Unknown size “huge”\. Available: .*small"):
        services.create_cluster(actor=alice.actor, request=cluster_request(size="huge"))


def test_closed_region_and_unavailable_size_are_rejected(alice: Person, region: FakeRegion) -> None:
    Size.objects.filter(slug="medium").update(is_offered=False)
    with pytest.raises(InvalidSpec):
        services.create_cluster(actor=alice.actor, request=cluster_request(size="medium"))
    Region.objects.filter(slug="pretend").update(is_open=False)
    with pytest.raises(InvalidSpec):
        services.create_cluster(actor=alice.actor, request=cluster_request())


def test_plan_limits_clusters_and_deletion_frees_the_quota_immediately(alice: Person, region: FakeRegion) -> None:
    operations = [
        services.create_cluster(actor=alice.actor, request=cluster_request(name=f"c{n}"))
        for n in range(FREE.max_clusters)
    ]
    with pytest.raises(LimitReached) as caught:
        services.create_cluster(actor=alice.actor, request=cluster_request(name="one more"))
    assert caught.value.details == {"limit": FREE.max_clusters, "used": FREE.max_clusters}
    services.request_deletion(actor=alice.actor, cluster_id=operations[0].cluster_id)
    services.create_cluster(actor=alice.actor, request=cluster_request(name="one more"))
    with pytest.raises(LimitReached):
        services.undo_deletion(actor=alice.actor, cluster_id=operations[0].cluster_id)


def test_requesting_deletion_frees_the_name(alice: Person, cluster: Cluster) -> None:
    with pytest.raises(NameTaken, match="already"):
        services.create_cluster(actor=alice.actor, request=cluster_request())
    services.request_deletion(actor=alice.actor, cluster_id=cluster.pk)
    services.create_cluster(actor=alice.actor, request=cluster_request())


@pytest.mark.parametrize(
    "change",
    [
        services.update_cluster,
        services.suspend_cluster,
        services.resume_cluster,
        services.revoke_access,
        services.request_deletion,
        services.undo_deletion,
    ],
)
def test_another_organizations_cluster_is_not_found(
    charlie: Person, cluster: Cluster, change: Callable[..., Any]
) -> None:
    with pytest.raises(NotFound):
        change(actor=charlie.actor, cluster_id=cluster.pk)


@pytest.mark.parametrize("role", [Role.VIEWER, Role.BILLING])
def test_read_only_role_cannot_change_a_cluster(cluster: Cluster, role: Role) -> None:
    person = make_person(cluster.organization, role=role)
    before = rows_of(person)
    with pytest.raises(NotPermitted):
        services.suspend_cluster(actor=person.actor, cluster_id=cluster.pk)
    assert rows_of(person) == before


def test_a_developer_may_not_delete(bob: Person, cluster: Cluster) -> None:
    with pytest.raises(NotPermitted):
        services.request_deletion(actor=bob.actor, cluster_id=cluster.pk)


def test_a_stale_generation_is_refused(alice: Person, cluster: Cluster) -> None:
    services.update_cluster(actor=alice.actor, cluster_id=cluster.pk, expected_generation=1, name="renamed")
    with pytest.raises(StaleGeneration) as caught:
        services.update_cluster(actor=alice.actor, cluster_id=cluster.pk, expected_generation=1, name="again")
    assert caught.value.details["spec_generation"] == 2
    assert Cluster.objects.get(pk=cluster.pk).name == "renamed"


def test_noop_change_keeps_the_generation(alice: Person, cluster: Cluster) -> None:
    before = rows_of(alice)
    operation = services.update_cluster(actor=alice.actor, cluster_id=cluster.pk, name=cluster.name)
    services.resume_cluster(actor=alice.actor, cluster_id=cluster.pk)
    assert operation.changes == {}
    operation.delete()
    assert rows_of(alice) == before
    assert Cluster.objects.get(pk=cluster.pk).spec_generation == 1


def test_protection_blocks_deletion_until_turned_off(alice: Person, cluster: Cluster) -> None:
    services.update_cluster(actor=alice.actor, cluster_id=cluster.pk, is_protected=True)
    with pytest.raises(DeletionProtected):
        services.request_deletion(actor=alice.actor, cluster_id=cluster.pk)
    services.update_cluster(actor=alice.actor, cluster_id=cluster.pk, is_protected=False)
    services.request_deletion(actor=alice.actor, cluster_id=cluster.pk)


def test_only_undo_is_accepted_during_a_deletion(alice: Person, cluster: Cluster) -> None:
    services.request_deletion(actor=alice.actor, cluster_id=cluster.pk)
    for change in (services.suspend_cluster, services.revoke_access):
        with pytest.raises(AlreadyDeleting):
            change(actor=alice.actor, cluster_id=cluster.pk)
    services.undo_deletion(actor=alice.actor, cluster_id=cluster.pk)


def test_a_purge_cannot_be_undone(alice: Person, cluster: Cluster) -> None:
    services.request_deletion(actor=alice.actor, cluster_id=cluster.pk, purge=True)
    with pytest.raises(AlreadyDeleting):
        services.undo_deletion(actor=alice.actor, cluster_id=cluster.pk)


@pytest.mark.parametrize(
    ("change", "arguments", "reversible"),
    [
        (services.suspend_cluster, {}, True),
        (services.update_cluster, {"name": "other"}, True),
        (services.revoke_access, {}, False),
        (services.request_deletion, {}, True),
        (services.request_deletion, {"purge": True}, False),
    ],
)
def test_dry_run_returns_a_preview_and_writes_nothing(
    alice: Person, cluster: Cluster, change: Callable[..., Any], arguments: dict[str, Any], reversible: bool
) -> None:
    before, row = rows_of(alice), Cluster.objects.filter(pk=cluster.pk).values().get()
    preview = services.preview(change, actor=alice.actor, cluster_id=cluster.pk, **arguments)
    assert preview.is_reversible is reversible
    assert preview.changes
    assert rows_of(alice) == before
    assert Cluster.objects.filter(pk=cluster.pk).values().get() == row


def test_dry_run_of_a_creation_lists_its_steps(alice: Person, region: FakeRegion) -> None:
    before = rows_of(alice)
    preview = services.preview(services.create_cluster, actor=alice.actor, request=cluster_request())
    assert preview.steps == [StepKind.PREPARE_RELEASE, StepKind.START_ENGINE, StepKind.AWAIT_HEALTHY]
    assert preview.expected_seconds > 0
    assert not preview.interrupts_engine
    assert rows_of(alice) == before
    with pytest.raises(InvalidSpec):
        services.preview(services.create_cluster, actor=alice.actor, request=cluster_request(region="mars"))


def test_retry_and_cancel_are_rejected_when_not_applicable(alice: Person, cluster: Cluster) -> None:
    created = Operation.objects.get(cluster=cluster)
    with pytest.raises(NotRetryable):
        services.retry_operation(actor=alice.actor, operation_id=created.pk)
    services.suspend_cluster(actor=alice.actor, cluster_id=cluster.pk)
    services.revoke_access(actor=alice.actor, cluster_id=cluster.pk)
    with pytest.raises(NotCancellable):
        services.cancel_operation(actor=alice.actor, operation_id=created.pk)
    latest = Operation.objects.get(cluster=cluster, kind=OperationKind.REVOKE_ACCESS)
    with pytest.raises(NotCancellable):
        services.cancel_operation(actor=alice.actor, operation_id=latest.pk)


def test_another_organizations_operation_is_not_found(charlie: Person, cluster: Cluster) -> None:
    operation = Operation.objects.get(cluster=cluster)
    for change in (services.retry_operation, services.cancel_operation):
        with pytest.raises(NotFound):
            change(actor=charlie.actor, operation_id=operation.pk)
    with pytest.raises(NotFound):
        selectors.operation(charlie.actor, operation.pk)


def test_preview_of_a_noop_is_empty(alice: Person, cluster: Cluster) -> None:
    services.suspend_cluster(actor=alice.actor, cluster_id=cluster.pk)
    preview = services.preview(services.suspend_cluster, actor=alice.actor, cluster_id=cluster.pk)
    assert (list(preview.steps), dict(preview.changes)) == ([], {})
    assert not preview.interrupts_engine
