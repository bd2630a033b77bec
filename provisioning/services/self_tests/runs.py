"""Queue, run and end self-tests.

A test's row exists before any of its resources, and its process keeps renewing a lease. If that process dies, the
clock process ends the test and cleans up.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import timedelta

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now

from common.errors import Conflict
from provisioning.domain.self_tests import Check, CheckResult, Outcome
from provisioning.models import Channel, Region, SelfTest, Size
from provisioning.services import settings_trial, stale_database
from provisioning.services.orphans import NEW_CLUSTER_GRACE
from provisioning.services.self_tests.checks import run_checks
from provisioning.services.self_tests.cleanup import delete_resources
from provisioning.services.self_tests.temporary_cluster import Waiter, build_desired
from tenants.periodic import checkpoint, claim, isolating

# A cloud may have to start a machine, or to create a load balancer.
STEP_SECONDS = 300
# Longer than any single call to a region or a store.
LEASE = timedelta(minutes=2)
# After this time, a cleanup that still fails leaves the rest to the orphan list.
CLEANUP_PERIOD = timedelta(days=1)

_INTERRUPTED = "The test was interrupted."


class Interrupted(Exception):
    """The region's maintenance has begun, or another process has ended the test."""


@dataclass(frozen=True, slots=True)
class RunOptions:
    """How a test runs, and who hears of its progress. The default size is the smallest that is available."""

    size: Size | None = None
    step_seconds: float = STEP_SECONDS
    on_result: Callable[[CheckResult], None] = lambda _result: None
    on_wait: Callable[[str], None] = lambda _reason: None


@transaction.atomic
def request(region: Region) -> None:
    """Queue a test for the clock process. Raises `Conflict` if the region cannot be tested now."""
    _queue(region.pk)


def run_now(region: Region, options: RunOptions) -> SelfTest:
    """Test a region in this process, and return the ended test. Raises like `request`."""
    with transaction.atomic():
        test = _queue(region.pk)
        if not _claim(test):
            raise Conflict("The clock process has just begun to test this region.")
    _run(test, options)
    return test


def run_queued() -> None:
    """Run the oldest test that an operator has requested. This takes minutes."""
    test = query_queued().first()
    if test is not None and _claim(test):
        _run(test, RunOptions())


def end_abandoned() -> None:
    """Clean up after the abandoned tests."""
    for test in query_abandoned():
        if _claim(test):
            with isolating(test):
                _end(test, _INTERRUPTED, RunOptions())


def _list_workable() -> QuerySet[SelfTest]:
    tests = SelfTest.objects.filter(cleanup_ended_at=None, region__maintenance_since=None)
    return tests.select_related("region").order_by("created_at")


def query_queued() -> QuerySet[SelfTest]:
    """Return the tests that wait for the clock process."""
    return _list_workable().filter(lease_expires_at=None)


def query_abandoned() -> QuerySet[SelfTest]:
    """Return the tests whose process has died, or whose cleanup has failed."""
    return _list_workable().filter(lease_expires_at__lt=Now())


def explain_refusal(region: Region) -> str:
    """Return why the region cannot be tested now, or ""."""
    if region.maintenance_since or region.lost_since:
        return "A region cannot be tested while it is in maintenance or declared lost."
    if stale_database.is_stale():
        return "No region can be tested while the database is stale."
    if not Size.objects.exists() or not Channel.objects.exists():
        return "A test needs a size and a channel. Add them to the catalogue."
    return ""


def _queue(slug: str) -> SelfTest:
    """Return the region's queued test, which is created if there is none. Needs a transaction."""
    region = Region.objects.select_for_update(no_key=True).get(pk=slug)
    if refusal := explain_refusal(region):
        raise Conflict(refusal)
    for abandoned in query_abandoned().filter(region=region):
        _end_checks(abandoned, _INTERRUPTED)
    test, _ = SelfTest.objects.get_or_create(region=region, checks_ended_at=None)
    if test.lease_expires_at is not None:
        raise Conflict("This region is already being tested. A test that was killed ends after two minutes.")
    region.self_tests.filter(cleanup_ended_at__lt=Now() - NEW_CLUSTER_GRACE).delete()
    return test


def _claim(test: SelfTest) -> bool:
    unchanged = SelfTest.objects.filter(pk=test.pk, lease_expires_at=test.lease_expires_at)
    return bool(claim(unchanged, "lease_expires_at", LEASE))


def _renew(rows: QuerySet[SelfTest], **changes: object) -> None:
    is_held = rows.update(lease_expires_at=Now() + LEASE, **changes)
    if not is_held or not rows.filter(region__maintenance_since=None).exists():
        raise Interrupted


def _build_waiter(rows: QuerySet[SelfTest], options: RunOptions) -> Waiter:
    def on_wait(reason: str) -> None:
        checkpoint()
        _renew(rows)
        options.on_wait(reason)

    return Waiter(options.step_seconds, on_wait)


def _run(test: SelfTest, options: RunOptions) -> None:
    running = SelfTest.objects.filter(pk=test.pk, checks_ended_at=None)
    reason = _INTERRUPTED
    try:
        size = options.size or _choose_size(test.region)
        channel = Channel.objects.filter(pk="stable").first() or Channel.objects.earliest("pk")
        desired = build_desired(test, size, channel.default_release_id)
        for result in run_checks(test, desired, _build_waiter(running, options)):
            _add(test, result)
            _renew(running, results=test.results)
            options.on_result(result)
        reason = "This check needs a running engine."
    except Interrupted:
        pass
    finally:
        _end(test, reason, options)


def _choose_size(region: Region) -> Size:
    """Return the smallest size, or the smallest with replicas if only these have yet to try the region's settings."""
    sizes = Size.objects.all()
    if region.tried_settings == region.settings_digest and settings_trial.is_holding_back_restarts(region):
        sizes = sizes.filter(replication_factor__gt=1)
    return sizes.earliest("-is_offered", "nodes", "memory_mib", "disk_mib")


def _add(test: SelfTest, result: CheckResult) -> None:
    test.results[result.check] = {"outcome": result.outcome, "message": result.message, "advice": result.advice}


def _end_checks(test: SelfTest, reason: str) -> list[CheckResult]:
    """Record the checks that were not made, and return them."""
    test.refresh_from_db()
    missing = [check for check in Check if check not in test.results and check is not Check.CLEANUP]
    results = [CheckResult(check, Outcome.NOT_CHECKED, reason) for check in missing]
    for result in results:
        _add(test, result)
    SelfTest.objects.filter(pk=test.pk, checks_ended_at=None).update(checks_ended_at=Now(), results=test.results)
    return results


def _end(test: SelfTest, reason: str, options: RunOptions) -> None:
    skipped = _end_checks(test, reason)
    unclean = SelfTest.objects.filter(pk=test.pk, cleanup_ended_at=None)
    try:
        _renew(unclean)
        cleanup = delete_resources(test, _build_waiter(unclean, options))
    except Interrupted:
        cleanup = CheckResult(Check.CLEANUP, Outcome.NOT_CHECKED, "The clock process cleans up as soon as it may.")
    _add(test, cleanup)
    unclean.update(results=test.results)
    if cleanup.outcome == Outcome.FAILED:
        unclean.filter(checks_ended_at__lt=Now() - CLEANUP_PERIOD).update(cleanup_ended_at=Now())
    elif cleanup.outcome != Outcome.NOT_CHECKED:
        unclean.update(cleanup_ended_at=Now())
    for result in (*skipped, cleanup):
        options.on_result(result)
