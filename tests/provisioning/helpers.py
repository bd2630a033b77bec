"""Shared test steps: reconcile a cluster, back it up, race changes."""

from __future__ import annotations

import threading
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from functools import cache
from importlib import import_module
from typing import Any

import pytest
from django.db import connection
from django.db.migrations.loader import MigrationLoader
from django.db.models import F
from django.db.models.functions import Now

from common.errors import ControlPlaneError
from provisioning import reconciler, selectors, services
from provisioning.domain.enums import OPEN_STATES, BackupState
from provisioning.domain.releases import RELEASES
from provisioning.models import Backup, Cluster, Operation
from provisioning.services.operator.actions import ACTIONS, perform
from provisioning.services.releases.new_releases import add_releases
from tenants.actor import Actor, PrincipalKind
from tenants.roles import OperatorRole
from tests.factories import Person
from tests.provisioning.conftest import use_system_role

OPERATOR = Actor(kind=PrincipalKind.OPERATOR, principal_id="op", label="operator@example.com")


def reconcile_now(cluster: Cluster, times: int = 1) -> None:
    for _ in range(times):
        make_due(cluster)
        reconciler.reconcile_once(cluster.pk)


def reconcile_until_idle(cluster: Cluster, *, limit: int = 30) -> None:
    """Reconcile as a worker would, skipping all delays, until no operation is in progress."""
    for _ in range(limit):
        make_due(cluster)
        if not reconciler.reconcile_once(cluster.pk) and not cluster.operations.filter(state__in=OPEN_STATES).exists():
            return


def make_due(cluster: Cluster) -> None:
    past = Now() - timedelta(seconds=1)
    Cluster.objects.filter(pk=cluster.pk).update(due_at=past, start_after=F("start_after") - timedelta(minutes=10))


def latest_operation(cluster: Cluster, person: Person) -> selectors.OperationDetail:
    row = Operation.objects.filter(cluster=cluster).latest("created_at")
    return selectors.operation(person.actor, row.pk)


def create_healthy(person: Person, request: Any) -> Cluster:
    cluster = services.create_cluster(actor=person.actor, request=request).cluster
    reconcile_until_idle(cluster)
    cluster.refresh_from_db()
    assert cluster.was_healthy
    return cluster


def create_backup(person: Person, cluster: Cluster) -> Backup:
    services.back_up_cluster(actor=person.actor, cluster_id=cluster.pk)
    reconcile_until_idle(cluster)
    return Backup.objects.filter(cluster=cluster, state=BackupState.COMPLETED).latest("number")


def expect_error(change: Callable[..., Any], **arguments: Any) -> ControlPlaneError:
    with pytest.raises(ControlPlaneError) as caught:
        change(**arguments)
    return caught.value


def reloaded(cluster: Cluster) -> Cluster:
    return Cluster.objects.get(pk=cluster.pk)


def race(changes: list[Callable[[], object]]) -> list[ControlPlaneError | None]:
    """Run all changes at once, each on its own connection. Return their errors, with None for each success."""
    results: list[ControlPlaneError | None] = []
    gate = threading.Barrier(len(changes))

    def run(change: Callable[[], object]) -> None:
        try:
            use_system_role()
            gate.wait(timeout=120)
            change()
            results.append(None)
        except ControlPlaneError as error:
            results.append(error)
        finally:
            connection.close()

    threads = [threading.Thread(target=run, args=[change]) for change in changes]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(results) == len(changes)
    return results


CATALOGUE_MIGRATIONS = (
    "0017_catalogue_of_our_own_engine",
    "0021_engine_release_1_1",
    "0022_sizes_with_several_nodes",
    "0023_engine_release_1_2",
    "0026_engine_release_1_3",
    "0027_engine_release_1_4",
    "0029_engine_release_1_4_downgrades",
    "0031_engine_release_1_5",
    "0034_engine_release_1_6",
    "0035_engine_release_1_7",
)


@cache
def _historical_apps(migration: str) -> Any:
    return MigrationLoader(None, replace_migrations=False).project_state(("provisioning", migration)).apps


def migrate_catalogue(*names: str) -> None:
    """Run the catalogue's data migrations again and add later releases, or run only the named ones."""
    for name in names or CATALOGUE_MIGRATIONS:
        for step in import_module(f"provisioning.migrations.{name}").Migration.operations:
            step.code(_historical_apps(name), None)
    if not names:
        add_releases(RELEASES)


def reconcile_repeatedly(cluster: Cluster, times: int = 12) -> None:
    for _ in range(times):
        Cluster.objects.filter(pk=cluster.pk).update(due_at=Now(), lease_expires_at=None)
        reconciler.reconcile_once(cluster.pk)
    cluster.refresh_from_db()


def act_on_region(name: str, slug: str, **arguments: Any) -> str:
    """Run an operator's action, and return its notes."""
    action = next(action for action in ACTIONS if (action.target, action.name) == ("region", name))
    actor = replace(OPERATOR, operator_roles=frozenset(OperatorRole))
    return " ".join(perform(action, actor=actor, target_id=slug, reason="A flood.", **arguments).notes)


def run_until_restart(cluster):
    for _ in range(10):
        reconcile_now(cluster)
        if reloaded(cluster).rollout_deadline:
            return
    raise AssertionError("no node was restarted")
