"""During a Flowplane upgrade, this release handles enum values that only the next release defines."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from django.db.models.functions import Now
from rest_framework.test import APIClient

from provisioning import reconciler, selectors, services
from provisioning.domain.enums import OpenEnum, OperationKind, OperationState, StepKind, StepState
from provisioning.domain.verdicts import Verdict
from provisioning.models import Cluster, Operation
from tests.conftest import WebClient
from tests.factories import Person
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeRegion

pytestmark = pytest.mark.django_db


@pytest.fixture
def operation(alice: Person, region: FakeRegion) -> Operation:
    """An open operation as the next release might write it, with one step completed and one in progress."""
    operation = services.create_cluster(actor=alice.actor, request=cluster_request())
    reconciler.reconcile_once(operation.cluster_id)
    Operation.objects.filter(pk=operation.pk).update(kind="teleport")
    times = {"started_at": operation.created_at, "finished_at": Now()}
    operation.steps.filter(position=1).update(kind="pack_up", state=StepState.DONE, **times)
    operation.steps.filter(position=2).update(kind="beam_over", state=StepState.RUNNING, started_at=Now())
    return operation


@pytest.mark.parametrize("enum", [OperationKind, StepKind])
def test_an_unknown_value_is_kept_but_is_not_a_member(enum: type[OpenEnum]) -> None:
    unknown = enum("teleport")
    assert (unknown, str(unknown), unknown.value, unknown.name) == ("teleport", "teleport", "teleport", "TELEPORT")
    assert unknown not in list(enum)
    assert enum(next(iter(enum)).value) is next(iter(enum))
    with pytest.raises(ValueError, match="7 is not a valid"):
        enum(7)  # type: ignore[arg-type]


def test_the_api_and_the_console_show_an_operation_of_an_unknown_kind(
    alice: Person, operation: Operation, api: Callable[[Person], APIClient], browser: Callable[[Person], WebClient]
) -> None:
    program, person = api(alice), browser(alice)
    (listed,) = program.get("/api/v1/operations").json()["items"]
    shown = program.get(f"/api/v1/operations/{operation.pk}").json()
    for body in (listed, shown):
        assert body["kind"] == "teleport"
    assert [step["title"] for step in shown["steps"][:2]] == ["Pack up", "Beam over"]
    for address in ("/api/v1/clusters", f"/api/v1/clusters/{operation.cluster_id}"):
        assert program.get(address).status_code == 200
    pages = ("/operations", f"/operations/{operation.pk}", "/clusters", f"/clusters/{operation.cluster_id}")
    for page in pages:
        assert person.get(page).status_code == 200, page


def test_an_unknown_step_has_no_pace_and_cannot_be_cancelled(alice: Person, operation: Operation) -> None:
    view = selectors.operation(alice.actor, operation.pk)
    assert view.verdict is Verdict.PROGRESSING
    assert not view.can_cancel


def test_an_operation_of_an_unknown_kind_is_still_reconciled(operation: Operation) -> None:
    Cluster.objects.filter(pk=operation.cluster_id).update(due_at=operation.created_at)
    reconciler.reconcile(operation.cluster_id)
    operation.refresh_from_db()
    assert operation.state in (OperationState.RUNNING, OperationState.SUCCEEDED)
