"""During maintenance, a cluster's page omits only the messages that the region notice repeats."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from django.urls import reverse

from provisioning import policy, selectors
from provisioning.conditions import to_json
from provisioning.domain.enums import Condition, ConditionStatus, ConditionType
from provisioning.models import Cluster
from provisioning.selectors import ClusterDetail
from provisioning.services import regions
from tenants.actor import SYSTEM
from tests.conftest import WebClient
from tests.console.conftest import REGION
from tests.factories import Person


@pytest.mark.parametrize(
    ("reason", "message", "is_shown"),
    [
        ("InMaintenance", "Worded in another way.", False),
        ("InMaintenance", "Start the engine: {refusal}", False),
        ("EngineNotRunning", "Another cause. {refusal}", True),
        ("EngineNotRunning", "The storage system is in maintenance.", True),
    ],
)
def test_only_the_regions_maintenance_is_omitted(
    browser: Callable[[Person], WebClient],
    alice: Person,
    orders: ClusterDetail,
    reason: str,
    message: str,
    is_shown: bool,
) -> None:
    regions.start_maintenance(actor=SYSTEM, slug=REGION)
    refusal = policy.maintenance_refusal(selectors.cluster(alice.actor, orders.row.pk).situation)
    assert refusal is not None
    message = message.format(refusal=refusal.message)
    condition = Condition(ConditionType.AVAILABLE, ConditionStatus.FALSE, reason, message, observed_generation=1)
    Cluster.objects.filter(pk=orders.row.pk).update(conditions=to_json([condition]))
    response = browser(alice).get(reverse("console:cluster", args=[orders.row.pk]))
    assert [row.detail for row in response.context["conditions"]] == [message if is_shown else ""]
