"""Checks the rule for operations against what the simulated engines really do.

A request succeeds on the nodes that are left, is refused at once with the way out, or fails by a deadline. It never
leaves the cluster worse, and never blocks its cure. The expectations here read none of Flowplane's declarations.
"""

import re
from dataclasses import dataclass, field

from django.db import transaction

from billing.models import UsageSpan
from common.errors import ControlPlaneError
from provisioning import selectors
from provisioning.domain.cells import list_cells, log_nodes_of
from provisioning.domain.enums import OPEN_STATES
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import BackupRef
from provisioning.models import Operation, Size
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS
from tests.provisioning.simulation.engines import NodeFault
from tests.provisioning.simulation.requests import REQUESTS
from tests.provisioning.simulation.world import HOUR, World

REVOCATION_SECONDS = 10
_WITHOUT_OUTAGE = ("update", "back_up", "create", "restart", "set_archive", "resize", "enlarge", "shrink")
# What messages advise, and the requests with which a reader follows that. The first match counts.
ADVICE = {
    "suspend the cluster, resize it, and resume it": ("suspend", "enlarge", "resume"),
    "(choose|resize the cluster to) a larger size": ("enlarge",),
    "create a new cluster from": ("create",),
    "ask an operator to continue without": ("continue",),
    "resume (the cluster|it) first": ("resume",),
}


@dataclass
class Judge:
    """Sends requests, and remembers what each has promised."""

    world: World
    refusal: str = ""
    # By backup: what the cluster had when it was requested.
    _promised_work: dict = field(default_factory=dict)
    _revoked_tokens: list = field(default_factory=list)

    def __post_init__(self):
        self.world.on_end = self._check_effect

    @property
    def is_faultless(self):
        """Whether nothing is wrong with the regions and the nodes, and any size has enough room."""
        engine = self.world.engine
        for region in self.world.regions.values():
            if region.is_unreachable or region.is_store_down or region.crashing_release or not region.can_grow_disks:
                return False
        needs_room = engine.needed_memory_mib or engine.needed_disk_mib
        return self.has_majority and not needs_room and not any(node.fault for node in engine.nodes.values())

    @property
    def has_majority(self):
        """Whether each cell has its data, and a majority of nodes without a lasting fault."""
        world = self.world
        row, engine, region = world.row, world.engine, world.region
        if region.is_unreachable or row.timeline in engine.losses or row.release_id == region.crashing_release:
            return False
        if not row.release.is_managed:
            return False
        broken = {it for it, node in engine.nodes.items() if node.fault not in (None, NodeFault.HUNG)}
        replicas = row.size.replication_factor
        for cell in list_cells(row.size):
            may_lack = replicas // 2 if (cell, row.timeline, replicas) in engine.logs else 0
            if len(broken.intersection(log_nodes_of(row.size, cell))) > may_lack:
                return False
        return True

    def send(self, name):
        """Send a request at any moment. Return its operation, or None if it was refused."""
        world = self.world
        world.run(0)
        audience, engine = world.row.audience, world.engine
        try:
            with transaction.atomic():
                operation = REQUESTS[name](world)
        except ControlPlaneError as error:
            self.refusal = error.message
            world.note(f"{name} is refused: {error.message}")
            may_refuse = (
                name != "revoke_access" or error.code in ("already_deleting", "not_found") or not self.has_majority
            )
            assert may_refuse, "A revocation was refused."
            return None
        world.note(f"{name} is accepted")
        if name == "back_up" and engine.serves:
            self._promised_work[operation.changes["backup"][1]] = set(engine.current_work)
        if name == "revoke_access":
            self._check_revocation((audience.token_version, audience.revocation_number))
        return operation

    def _check_revocation(self, token):
        world = self.world
        self._revoked_tokens.append(token)
        world.run(REVOCATION_SECONDS)
        if world.region.is_unreachable:
            return
        for node in world.engine.serving_nodes.values():
            if supports(node.release, Feature.SCOPES):
                assert not node.accepts(*token), "A revoked token still works after 10 s."

    def send_at_rest(self, name):
        """Send a request to a cluster that has come to rest, let nothing disturb it, and check its outcome."""
        world = self.world
        must_succeed = self._must_succeed(name)
        was_serving, outages = world.engine.serves, world.outages
        lacked_node = len(world.engine.serving_nodes) < world.row.size.nodes
        was_faultless = self.is_faultless
        has_replicas = world.row.size.replication_factor > 1
        operation = self.send(name)
        if operation is None:
            assert not must_succeed, f"{name} was refused, although each cell has a majority."
            return None
        shown = world.finish(operation)
        # Resuming a running cluster changes nothing, and responds with its unfinished change, if it has one.
        is_earlier_change = name == "resume" and was_serving and shown.kind != "resume"
        if must_succeed and not is_earlier_change:
            assert shown.state == "succeeded", f"{name} did not succeed, although each cell has a majority."
        if was_serving and lacked_node and shown.state != "succeeded" and name not in ("delete", "cancel", "retry"):
            assert world.outages == outages, f"{name} stopped good nodes in vain."
        if was_faultless and name not in ("cancel", "retry"):
            assert shown.state == "succeeded", f"{name} did not succeed, although nothing is wrong."
        if name == "expand_disk":
            assert world.outages == outages, "An expansion interrupted the cluster."
        if has_replicas and name in _WITHOUT_OUTAGE:
            assert world.outages == outages, f"{name} interrupted a cluster with replicas."
        return shown

    def _must_succeed(self, name):
        row, region = self.world.row, self.world.region
        if not self.has_majority or row.lifecycle == "deleted":
            return False
        if name == "back_up":
            return row.lifecycle == "running" and not region.is_store_down
        if name == "create":
            newest = row.backups.filter(state="completed").order_by("number").last()
            return newest is not None and newest.release_id != region.crashing_release
        return name in ("revoke_access", "suspend", "resume")

    def _check_effect(self, operation_id):
        """Check that a success is true at the moment at which it is reported."""
        operation = Operation.objects.get(pk=operation_id)
        if operation.state != "succeeded" or operation.cluster_id != self.world.cluster_id:
            return
        row, engine = self.world.row, self.world.engine
        nodes = engine.serving_nodes.values()
        if operation.kind == "suspend":
            assert not engine.serves, "A suspended cluster serves."
        if (
            operation.kind in ("resume", "restore_backup", "continue", "move", "recover", "restart")
            and row.lifecycle == "running"
        ):
            assert engine.serves, f"{operation.kind} succeeded, but the cluster does not serve."
        if operation.kind in ("upgrade", "downgrade"):
            assert all(node.release == row.release_id for node in nodes), "A node has another release."
        if operation.kind == "restore_backup":
            assert all(node.timeline == row.timeline for node in nodes), "A node serves the data from before a restore."
        if operation.kind == "revoke_access":
            for token in self._revoked_tokens:
                assert not any(node.accepts(*token) for node in nodes), "A revocation succeeded too soon."
        if operation.kind == "expand_disk":
            disk_mib = operation.changes["disk_mib"][1]
            assert all(node.disk_mib >= disk_mib for node in nodes), "An expansion succeeded without its disk."
            assert all(node.history_limit_mib >= disk_mib // 4 for node in nodes), "The history has its old limit."
        if operation.kind == "resize":
            assert all(node.disk_mib >= row.size.disk_mib for node in nodes), "A resize succeeded without its disk."
            assert all(node.settings.size.memory_mib == row.size.memory_mib for node in nodes), (
                "A node was not resized."
            )

    def follow_advice(self, message):
        """Do what a message advises. Return whether it had advice that no other fault defeats."""
        world = self.world
        names = next((names for words, names in ADVICE.items() if re.search(words, message, re.IGNORECASE)), ())
        if "continue" in names:
            can_help = not world.region.is_unreachable and not any(it.fault for it in world.engine.nodes.values())
        elif "create" in names:
            can_help = world.row.backups.filter(state="completed").exists() and not world.region.crashing_release
        else:
            can_help = self.has_majority and world.region.can_grow_disks
        if not names or not can_help:
            return False
        if "enlarge" in names and world.engine.needed_disk_mib > world.row.expanded_disk_mib > 0:
            # No size has more disk than this cluster, and the message about a full disk names an expansion.
            return False
        for name in names:
            shown = self.send_at_rest(name)
            assert shown is not None, f"The advised {name} was refused: {message}"
            assert shown.state == "succeeded", f"The advised {name} did not succeed: {message}"
        if "enlarge" in names:
            assert not world.engine.is_short, f"The advice did not help: {message}"
        return True

    def come_to_rest(self):
        """Let every operation end or pass its deadline, and check what must hold from then on."""
        world = self.world
        world.run(HOUR, until=lambda: not world.list_open_operations())
        world.run(HOUR / 3 if any(node.fault is NodeFault.HUNG for node in world.engine.nodes.values()) else 330)
        world.note("at rest")
        for operation in Operation.objects.filter(state__in=OPEN_STATES):
            self._check_still_open(operation)
        if world.row.deleted_at is None and world.row.release.is_managed:
            self._check_engine()
            self._check_status()
            self._check_bill()
            self._check_backups()

    def _check_still_open(self, operation):
        world = self.world
        needs_person = world.regions[operation.cluster.region_id].is_unreachable or bool(world.engine.losses)
        has_no_way_back = not selectors.operation(world.actor, operation.pk).can_cancel
        # Cancelling a resize opens another one, which leaves no size to go back to.
        has_no_way_back |= operation.kind == "resize" and operation.cluster.previous_size_id is None
        assert needs_person or has_no_way_back, f"{operation.kind} is still open after an hour."
        assert operation in OPERATOR_ALERTS["deadline"].select(Operation.objects.all()), (
            "No alert names a late operation."
        )

    def _check_engine(self):
        world = self.world
        row, engine = world.row, world.engine
        if self.has_majority and row.lifecycle == "running":
            assert engine.serves, "Each cell has a majority, but the cluster does not serve."
            assert all(node.fault is not NodeFault.HUNG for node in engine.nodes.values()), "A node still hangs."
            intact = {it for it, node in engine.nodes.items() if node.fault is None and it < row.size.nodes}
            assert intact <= set(engine.serving_nodes), "A node without a fault does not serve."
        if self.is_faultless and row.lifecycle == "running":
            self._check_converged()
        if not engine.serves or world.region.is_unreachable:
            return
        assert row.lifecycle == "running", "A suspended or deleted cluster serves."
        for token in self._revoked_tokens:
            assert not any(node.accepts(*token) for node in engine.serving_nodes.values()), "A revoked token works."
        # Only a restore that has failed without saying so must keep all work.
        replacing = row.operations.filter(kind__in=("restore_backup", "recover"))
        if not any(it.state != "failed" or "discarded" in it.error_message for it in replacing):
            assert world.acknowledged <= engine.current_work, "Acknowledged work is lost."

    def _check_converged(self):
        world = self.world
        row, engine = world.row, world.engine
        assert not row.operations.filter(state__in=OPEN_STATES), "An operation outlasts its cause."
        assert set(engine.nodes) == set(range(row.size.nodes)), "The cluster has other nodes than its size."
        for node in engine.nodes.values():
            assert node.release == row.release_id, "A node has another release than its cluster shows."
            assert node.settings.size.memory_mib == row.size.memory_mib, "A node has another size than its cluster."

    def _check_bill(self):
        world = self.world
        if world.engine.serves and not world.region.is_unreachable:
            assert world.row.asleep_since is None, "A cluster with clients is not billed."
        for span in UsageSpan.objects.filter(resource=world.cluster_id, meter="running_time", until=None):
            billed_mib = max(Size.objects.get(pk=span.size).disk_mib, world.row.expanded_disk_mib)
            disks_mib = [node.disk_mib for node in world.engine.serving_nodes.values()]
            assert min(disks_mib, default=billed_mib) >= billed_mib, "A disk is billed that has not arrived."

    def _check_status(self):
        world = self.world
        shown, engine = world.shown, world.engine
        if shown.row.lifecycle != "running" or not shown.row.was_healthy or world.region.is_unreachable:
            return
        takes_work = engine.serves and not engine.is_short
        assert shown.is_available == takes_work, "The condition Available is untrue."
        if not takes_work:
            assert shown.phase == "unhealthy", f"A cluster that takes no work is {shown.phase}."
        elif any(node.fault for it, node in engine.nodes.items() if it < shown.row.size.nodes):
            assert shown.phase == "degraded", f"A cluster that lacks a node is {shown.phase}."
        elif shown.current_operation_id is None and all(engine.status_of(it) == "serving" for it in engine.nodes):
            assert shown.phase == "healthy", f"A healthy cluster is {shown.phase}."

    def _check_backups(self):
        world = self.world
        for backup in world.row.backups.filter(state="completed", number__in=self._promised_work):
            held = world.region.backups[BackupRef(backup.cluster_id, backup.number)]
            assert self._promised_work[backup.number] <= held, "A backup lacks work from before its request."
