"""A budget that is over stops a real development engine, and keeps its data."""

import pytest

from tests.e2e.clusters import running_cluster
from tests.provisioning.backends.ledger import Ledger, retried

pytestmark = [pytest.mark.product, pytest.mark.engine, pytest.mark.timeout(600)]

OVERSPEND = """
from datetime import timedelta
from types import SimpleNamespace
from django.db.models import F
from billing.services.invoicing import corrections
from provisioning.models import Cluster
from tenants.actor import SYSTEM, Actor, PrincipalKind
from tenants.db_time import database_now
from tenants.models import Membership
from tenants.roles import Permission
from tests.billing.budget_rows import make_budget

now, cluster = database_now(), Cluster.objects.get(pk=cluster_id)
# No budget suspends a cluster in its first hour.
cluster.operations.update(created_at=F("created_at") - timedelta(hours=2))
corrections.add_adjustment(actor=SYSTEM, organization_id=cluster.organization_id, amount=200, reason="Support", now=now)
owner = Membership.objects.get(organization=cluster.organization_id).user_id
actor = Actor(PrincipalKind.PERSON, str(owner), "Owner", cluster.organization_id, frozenset(Permission))
make_budget(SimpleNamespace(actor=actor), "100 spent suspend", amount=100, is_armed=True, now=now)
"""


def test_the_clock_suspends_an_engine_that_is_over_its_budget(stack):
    customer, ledger = stack.customer(), Ledger()
    with running_cluster(stack, customer) as cluster:
        retried(cluster.client.deploy)
        ledger.create(cluster.client, 3)

        stack.manage("system", "shell", "-c", f"cluster_id = {cluster.id!r}{OVERSPEND}")

        customer.wait_for_phase(cluster.id, "suspended")
        assert stack.engines(cluster.id) == []
        cluster.change("resume")
        assert ledger.check(cluster.client) == 3
