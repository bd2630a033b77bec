"""Pages are consistent internally and with the services."""

from __future__ import annotations

from typing import Any

import pytest

from provisioning import selectors, services
from provisioning.domain.spec import ClusterRequest
from provisioning.models import Cluster, Operation
from provisioning.selectors import ClusterDetail
from tests.console.conftest import REGION
from tests.console.pages import Browser, page, text_of
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.factories import Person
from tests.provisioning.rows import make_backup, make_healthy


@pytest.fixture
def healthy(alice: Person) -> Cluster:
    request = ClusterRequest("orders", "dev", REGION, "small", "next", CURRENT_RELEASE)
    return make_healthy(services.create_cluster(actor=alice.actor, request=request).cluster)


def start_operation(kind: str, person: Person, cluster: Cluster) -> Operation:
    if kind == "restore":
        return services.restore_backup(actor=person.actor, cluster_id=cluster.pk, backup_id=make_backup(cluster).pk)
    if kind == "upgrade":
        return services.upgrade_cluster(actor=person.actor, cluster_id=cluster.pk, release=LATER_RELEASE)
    return services.back_up_cluster(actor=person.actor, cluster_id=cluster.pk)


def test_only_a_user_who_may_cancel_sees_the_button(
    browser: Browser, alice: Person, bob: Person, healthy: Cluster
) -> None:
    url = page("operation", start_operation("restore", alice, healthy).pk)
    assert [f"{url}/cancel" in text_of(browser(person), url) for person in (alice, bob)] == [True, False]


@pytest.mark.parametrize("kind", ["restore", "upgrade"])
def test_a_cancelled_change_is_not_shown_as_completed(
    browser: Browser, alice: Person, healthy: Cluster, kind: str
) -> None:
    services.cancel_operation(actor=alice.actor, operation_id=start_operation(kind, alice, healthy).pk)
    text = text_of(browser(alice), page("cluster", make_healthy(healthy).pk))
    assert text.count(f"Roll back the cancelled {kind}") == text.count(">Cancelled<") == 1


@pytest.mark.parametrize("kind", ["backup", "upgrade"])
def test_a_cancelled_backup_is_not_shown_as_failed(
    browser: Browser, alice: Person, healthy: Cluster, kind: str
) -> None:
    make_backup(healthy, state="failed", error_message="The store is full.")
    services.cancel_operation(actor=alice.actor, operation_id=start_operation(kind, alice, healthy).pk)
    text = text_of(browser(alice), page("backups"))
    assert text.count(">Cancelled<") == text.count(">Failed<") == 1


def test_a_replaced_failure_no_longer_waits_for_an_operator(browser, alice, healthy):
    failed = services.revoke_access(actor=alice.actor, cluster_id=healthy.pk)
    Operation.objects.filter(pk=failed.pk).update(state="failed", error_code="stalled")
    assert ">Waiting for operator<" in text_of(browser(alice), page("operations"))
    services.suspend_cluster(actor=alice.actor, cluster_id=healthy.pk)
    text = text_of(browser(alice), page("operations"))
    assert (">Failed<" in text, ">Waiting for operator<" in text) == (True, False)


def test_the_summary_of_backups_is_refreshed_with_the_list(browser: Browser, alice: Person, healthy: Cluster) -> None:
    make_backup(healthy)
    assert "Latest backup</dt><dd><time" in text_of(browser(alice), page("cluster_backups", healthy.pk) + "?rows=1")


def test_a_creation_that_finishes_between_two_reads_is_shown_as_finished(
    browser: Browser, alice: Person, orders: ClusterDetail, monkeypatch: pytest.MonkeyPatch
) -> None:
    read = selectors.operations_of

    def finish_and_read(*arguments: Any) -> Any:
        make_healthy(orders.row)
        return read(*arguments)

    monkeypatch.setattr(selectors, "operations_of", finish_and_read)
    assert 'data-phase="healthy"' in text_of(browser(alice), page("cluster", orders.row.pk))


def test_a_deletion_has_one_button_that_undoes_it(browser: Browser, alice: Person, healthy: Cluster) -> None:
    services.request_deletion(actor=alice.actor, cluster_id=healthy.pk)
    text = text_of(browser(alice), page("cluster", healthy.pk))
    assert "Undo deletion" in text
    assert "/cancel" not in text


def test_sizes_are_ascending_and_one_release_is_the_default(browser: Browser, alice: Person) -> None:
    fields = browser(alice).get(page("cluster_new")).context["form"].fields
    assert [slug for slug, _ in fields["plan_type"].choices][-22:] == [
        "resilient",
        "resilient-4",
        "resilient-plus",
        "resilient-2-cells",
        "large",
        "resilient-2g",
        "resilient-6",
        "resilient-10-3-nodes",
        "resilient-4-cells",
        "multicore-8",
        "resilient-plus-2g",
        "resilient-10",
        "resilient-2-cells-2g",
        "resilient-6-4g",
        "resilient-10-3-nodes-4g",
        "resilient-6-2-cells",
        "resilient-10-2-cells",
        "multicore-8-2g",
        "resilient-10-4g",
        "resilient-4-cells-2g",
        "resilient-6-2-cells-4g",
        "resilient-10-2-cells-4g",
    ]
    assert [label for _, label in fields["release"].choices] == [
        f"Stable: {CURRENT_RELEASE} (default)",
        f"Next: {LATER_RELEASE}",
        f"Next: {CURRENT_RELEASE} (older)",
    ]
