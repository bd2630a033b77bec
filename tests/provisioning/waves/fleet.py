"""A fleet in an in-memory region, with the steps of its workers, its clock process and its operator."""

from dataclasses import replace
from datetime import timedelta

from django.db.models import F

from provisioning import selectors
from provisioning.backends.engine.figures import NodeFigures
from provisioning.backends.engine.node import NodeStatus
from provisioning.domain.enums import OPEN_STATES
from provisioning.domain.spec import Lifecycle
from provisioning.models import Channel, Cluster, ClusterReading, FleetUpgrade, MaintenanceWindow, Operation, WaveMember
from provisioning.monitoring import readings
from provisioning.services.maintenance.periodic import run_maintenance
from provisioning.services.maintenance.waves.controls import CONTROLS, control_upgrade
from provisioning.services.maintenance.waves.planning import start_upgrade
from tenants.db_time import database_now
from tenants.roles import OperatorRole
from tests.engine_releases import LATER_RELEASE
from tests.factories import make_organization
from tests.provisioning.conftest import make_clusters
from tests.provisioning.helpers import OPERATOR, reconcile_now, reconcile_until_idle, reloaded
from tests.provisioning.rows import make_backup

FLEET_OPERATOR = replace(OPERATOR, operator_roles=frozenset(OperatorRole))


def start(**options):
    defaults = {"release": LATER_RELEASE, "reason": "A fix", "is_urgent": True}
    return start_upgrade(actor=FLEET_OPERATOR, **defaults | options)


def latest():
    return FleetUpgrade.objects.latest("created_at")


def control(name):
    (found,) = (it for it in CONTROLS if it.name == name)
    return control_upgrade(found, actor=FLEET_OPERATOR, upgrade_id=latest().pk, reason="Because")


def touched():
    """Return the clusters for which an upgrade was ever requested."""
    return set(Cluster.objects.filter(operations__kind="upgrade"))


class Fleet:
    """Healthy clusters. The first ones volunteer, and the second half is production."""

    def __init__(self, region, organizations, *, each=1, volunteers=1):
        self.region, self.tick = region, run_maintenance
        Channel.objects.get(pk="stable").releases.add(LATER_RELEASE)
        self.clusters = [row for _ in range(organizations) for row in make_clusters(make_organization(), each)]
        self.first, self.volunteers = self.clusters[0], set(self.clusters[::each][:volunteers])
        for row in Cluster.objects.select_related("audience", "region", "size", "release"):
            region.start(selectors.desired_of(row, lifecycle=Lifecycle.RUNNING), [0], fencing_token=0)
            region.clusters[row.pk].nodes[0].figures = NodeFigures(NodeStatus.SERVING, position=1, failed_commands=0)
        reconcile_now(self.first, 2)
        Cluster.objects.update(conditions=reloaded(self.first).conditions, was_healthy=True, due_at=None)
        Cluster.objects.filter(pk__in=[row.pk for row in self.clusters[len(self.clusters) // 2 :]]).update(stage="prod")
        hours = {"weekdays": [6], "starts": "02:00", "ends": "04:00", "time_zone": "UTC"}
        for row in self.volunteers:
            MaintenanceWindow.objects.create(organization=row.organization, cluster=row, is_volunteer=True, **hours)
            make_backup(row)

    def work(self):
        for row in Cluster.objects.filter(operations__state__in=OPEN_STATES):
            reconcile_until_idle(row)

    def run(self, times=2):
        for _ in range(times):
            self.tick()
            self.work()
        return latest()

    def age(self, minutes=11):
        """Let time pass in which nothing is observed."""
        fields = {Operation: "finished_at", Cluster: "observed_at", ClusterReading: "read_at", WaveMember: "resumed_at"}
        for model, field in (*fields.items(), (WaveMember, "suspended_since")):
            model.objects.update(**{field: F(field) - timedelta(minutes=minutes)})

    def observe(self):
        for row in touched():
            reconcile_now(row, 2)
            ClusterReading.objects.update_or_create(cluster=row, defaults={"requested_at": database_now()})
        readings.read_requested()

    def pass_wave(self):
        self.age()
        self.observe()
        return self.run()
