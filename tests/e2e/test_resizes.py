"""Resizes of a real engine, through the REST API."""

import pytest

from tests.e2e.clusters import running_cluster

pytestmark = [pytest.mark.chaos, pytest.mark.product, pytest.mark.engine, pytest.mark.timeout(900)]

UNFIT_SIZES = """
from billing.models import Plan
from provisioning.models import Size
Plan.objects.update(max_memory_mib=None)
for name, mib in (("vast", 4_000_000), ("tiny", 90)):
    Size.objects.create(
        slug=name, name=name, nodes=1, partitions=1, replication_factor=1, memory_mib=mib, disk_mib=1024
    )
"""
HIDE_SIZES = """
from provisioning.models import Size
Size.objects.filter(slug__in=("vast", "tiny")).update(is_offered=False)
"""


@pytest.fixture
def unfit_sizes(stack):
    """Later tests share the stack, and the console proposes the smallest size."""
    stack.manage("owner", "shell", "-c", UNFIT_SIZES)
    yield
    stack.manage("owner", "shell", "-c", HIDE_SIZES)


@pytest.mark.usefixtures("unfit_sizes")
def test_a_resize_without_room_in_the_region_or_the_size_goes_back(stack):
    with running_cluster(stack, stack.customer()) as cluster:
        cluster.client.deploy()
        cluster.client.create(1)
        size, record = cluster.healthy()["size"], cluster.data.with_name("engine.json")
        process = record.read_text()

        assert cluster.fail("resize", **{"plan_type": "vast"}).startswith("no_capacity")  # noqa: PIE804
        assert (cluster.healthy()["size"], record.read_text()) == (size, process)

        assert cluster.fail("resize", **{"plan_type": "tiny"}).startswith("resize_failed")  # noqa: PIE804
        assert cluster.healthy()["size"] == size

        cluster.change("resize", **{"plan_type": "small-plus"})  # noqa: PIE804
        assert cluster.client.list_waiting() == {1}
        assert not cluster.data.with_name("reservation.json").exists()
