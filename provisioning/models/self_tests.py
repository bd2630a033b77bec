"""The self-tests of regions. Only the system role can read them."""

from __future__ import annotations

import uuid

from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from provisioning.domain.self_tests import Check, CheckResult, judge
from provisioning.models.catalogue import Region


def generate_test_id() -> uuid.UUID:
    """Return a random UUID of the custom version 8, whereas the teams' clusters have version 4.

    That is how the admission policy in Flowplane's chart recognizes the only volumes that Flowplane may change.
    """
    digits = uuid.uuid4().hex
    return uuid.UUID(f"{digits[:12]}8{digits[13:]}")


class SelfTest(models.Model):
    """One test of a region. Its id is also that of its temporary cluster, which has no row and no organization."""

    id = models.UUIDField(primary_key=True, default=generate_test_id, editable=False)
    # This has no constraint, because the previous release deletes regions and does not know this table.
    region = models.ForeignKey(Region, on_delete=models.CASCADE, related_name="self_tests", db_constraint=False)
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    # None while the test is queued. After this time, the clock process ends the test and cleans up.
    lease_expires_at = models.DateTimeField(null=True)
    checks_ended_at = models.DateTimeField(null=True)
    cleanup_ended_at = models.DateTimeField(null=True)
    # The other fields of each `CheckResult`, by check.
    results = models.JSONField(default=dict)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["region"], condition=Q(checks_ended_at=None), name="self_test_once")
        ]

    def __str__(self) -> str:
        return f"Self-test {self.pk}"

    @property
    def neighbor_id(self) -> uuid.UUID:
        """The cluster id of the second namespace, from which the isolation is tested."""
        return uuid.uuid5(self.id, "neighbor")

    @property
    def checks(self) -> list[CheckResult]:
        """The results so far, in the order of the checks."""
        return [CheckResult(check.value, **self.results[check]) for check in Check if check in self.results]

    @property
    def state(self) -> str:
        """`queued`, `running`, or the outcome of the whole test."""
        if self.lease_expires_at is None:
            return "queued"
        if Check.CLEANUP not in self.results:
            return "running"
        return judge(self.checks).value
