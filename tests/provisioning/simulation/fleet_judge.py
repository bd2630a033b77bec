"""Checks what the clock process owes each cluster of a region, whatever is wrong with the others."""

from dataclasses import dataclass
from math import ceil
from uuid import UUID

from cryptography.fernet import Fernet
from django.conf import settings
from django.test import override_settings

from provisioning import services
from provisioning.backends.engine.node import NodeStatus
from provisioning.backends.engine.stores.encryption import derive_key_id
from provisioning.domain.key_uses import KeyHolder
from provisioning.domain.releases import Feature, supports
from provisioning.models import Cluster, ClusterKeys, ClusterReading
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS
from provisioning.monitoring.readings import NODES_PER_PASS
from tests.periodic_jobs import try_job
from tests.provisioning.simulation.engines import MINUTE, Engine
from tests.provisioning.simulation.world import World

_STORE = {"endpoint": "https://store.invalid", "region": "here", "bucket": "backups"}


@dataclass
class FleetJudge:
    """Judges the running clusters of the region `north`. The `neighbours` get no request, and no node's fault."""

    world: World
    neighbours: list[UUID]

    def __post_init__(self) -> None:
        self.region = self.world.regions["north"]

    def _list_running(self) -> list[tuple[Cluster, Engine]]:
        rows = Cluster.objects.filter(region="north", lifecycle="running", was_healthy=True).order_by("created_at")
        return [(row, self.region.engines[row.pk]) for row in rows if row.pk in self.region.engines]

    def _list_readable(self) -> list[tuple[Cluster, Engine]]:
        return [(row, engine) for row, engine in self._list_running() if not engine.refuses_proxy]

    def _list_neighbours(self) -> list[Engine]:
        return [self.region.engines[cluster_id] for cluster_id in self.neighbours]

    def check_readings(self) -> None:
        """One rotation reads every node that answers, and says of each other node only that it has not."""
        world = self.world
        world.run(MINUTE + 1)
        world.note("the figures are read")
        began = world.clock.seconds
        self._read_figures()
        for row, engine in self._list_readable():
            if row.is_asleep:
                continue
            reading = ClusterReading.objects.filter(cluster=row).first()
            assert reading is not None, f"{row.name} was not read."
            assert world.clock.seconds_at(reading.read_at) > began - 1, f"{row.name} was not read again."
            expected = [
                engine.status_of(node_id) if node_id in engine.nodes else NodeStatus.NO_RESPONSE
                for node_id in range(row.size.nodes)
            ]
            assert [node["status"] for node in reading.nodes] == expected, f"The figures of {row.name} are untrue."

    def _read_figures(self) -> None:
        nodes = sum(row.size.nodes for row, _ in self._list_running())
        for _ in range(ceil(nodes / NODES_PER_PASS)):
            try_job("readings")

    def check_growth(self) -> None:
        """A filling disk grows within five minutes in each cluster that serves, also if that lacks a node."""
        world = self.world
        filling = [
            (row, engine, engine.needed_disk_mib)
            for row, engine in self._list_readable()
            if engine.serves and not row.operations.filter(pk__in=world.list_open_operations()).exists()
        ]
        world.note("the disks fill to 78 %")
        for row, engine, needed_mib in filling:
            services.update_cluster(actor=world.actor, cluster_id=row.pk, max_disk_gib=row.disk_mib // 1024 + 2)
            engine.needed_disk_mib = max(needed_mib, row.disk_mib * 78 // 100)
        for _ in range(5):
            world.run(MINUTE + 1)
            self._read_figures()
            try_job("automatic_growth")
        world.run(MINUTE)
        for row, engine, needed_mib in filling:
            if self.region.can_grow_disks:
                disks_mib = [node.disk_mib for node in engine.serving_nodes.values()]
                assert all(mib > row.disk_mib for mib in disks_mib), f"The disk of {row.name} has not grown."
            engine.needed_disk_mib = needed_mib

    def check_rotation(self) -> None:
        """One pass checks every cluster. Soon each node that serves has the new key, and the records are true."""
        world = self.world
        earlier_key, new_key = settings.MASTER_KEYS[0], Fernet.generate_key().decode()
        with override_settings(BACKUP_STORE=_STORE):
            try_job("cluster_keys")
        world.note("a new master key comes first")
        with override_settings(BACKUP_STORE=_STORE, MASTER_KEYS=(new_key, earlier_key)):
            try_job("cluster_keys")
            for row, _ in self._list_readable():
                assert ClusterKeys.objects.get(cluster=row).checked_at, f"The keys of {row.name} were not checked."
            for _ in range(10):
                world.run(MINUTE / 2)
                try_job("cluster_keys")
            for row, engine in self._list_readable():
                self._check_keys(row, engine, new_key)

    def _check_keys(self, row: Cluster, engine: Engine, new_key: str) -> None:
        if not supports(row.release_id, Feature.SEALING_KEY_FILE):
            return
        uses = ClusterKeys.objects.get(cluster=row).list_uses(KeyHolder.NODE)
        recorded = {use.number for use in uses if use.key_id != derive_key_id(new_key, row.pk)}
        outdated = {it for it, node in engine.nodes.items() if node.master_key != new_key and it < row.size.nodes}
        assert outdated <= recorded, f"A node of {row.name} needs the earlier key, but the record says otherwise."
        if row.pk in self.neighbours:
            assert not recorded, f"{row.name} still needs the earlier key."
        elif not row.operations.filter(pk__in=self.world.list_open_operations()).exists():
            assert not recorded & set(engine.serving_nodes), f"A serving node of {row.name} has the earlier key."

    def check_count_of_outdated(self) -> None:
        """The operator's tile has each cluster that runs with earlier values, or would wake with them."""
        shown = set(OPERATOR_ALERTS["settings"].select(Cluster.objects.all()))
        for row, engine in self._list_running():
            pools = {
                engine.template_pool if node.is_asleep else node.pool
                for node in engine.nodes.values()
                if node.is_running and node.stopped_at is None
            }
            if pools - {self.region.pool}:
                assert row in shown, f"{row.name} has earlier values, but the operator does not see that."
            elif row.pk in self.neighbours:
                assert row not in shown, f"{row.name} has the present values, but counts as outdated."

    def check_rollout(self) -> None:
        """Right values have reached each sleeper without a wake, and each cluster with replicas by a restart."""
        for engine in self._list_neighbours():
            assert engine.template_pool == self.region.pool, "A cluster would start with earlier values."
            assert not engine.wakes, "New values have woken a sleeper."
            if len(engine.nodes) > 1:
                assert {node.pool for node in engine.nodes.values()} == {self.region.pool}, "A restart is missing."

    def check_containment(self) -> None:
        """A wrong value stops one pod of the cluster that tries it, and reaches no sleeper meanwhile."""
        neighbours = self._list_neighbours()
        stopped = [node for engine in neighbours for node in engine.nodes.values() if node.lacks_pool]
        assert len(stopped) <= 1, "A wrong value was rolled out further than to one pod."
        sleepers = [engine for engine in neighbours if engine.nodes[0].is_asleep]
        assert all(it.template_pool in self.region.pools for it in sleepers), "A sleeper has an untried value."

    def check_healing(self) -> None:
        """No pod waits for a pool that the region's values no longer select."""
        for row, engine in self._list_running():
            is_waiting = any(node.lacks_pool and not node.fault for node in engine.nodes.values())
            assert not is_waiting, f"A pod of {row.name} still waits with a value that has been corrected."

    def check_wakes(self) -> None:
        """A call gets an answer from each neighbour within a minute."""
        self.world.note("each neighbour is called")
        for engine in self._list_neighbours():
            engine.wake()
        self.world.run(MINUTE / 2)
        for engine in self._list_neighbours():
            assert engine.serves, "A neighbour does not serve."
            engine.wakes = 0
