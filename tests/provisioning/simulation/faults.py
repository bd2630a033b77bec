"""The faults of a history. None ends by itself, except that a restart cures a crash or a hang."""

from provisioning import workqueue
from provisioning.domain.data_loss import DataLoss
from provisioning.domain.releases import Feature, supports
from provisioning.services import regions
from tests.engine_releases import LATER_RELEASE
from tests.provisioning.helpers import act_on_region
from tests.provisioning.simulation.engines import NodeFault

NODE_FAULTS = (*NodeFault, "crash")
OTHER_FAULTS = ("memory", "disk", "store", "fixed_disks", "broken_release", "lost_disks", "lost_region")


def cause(world, fault, node_id=0):
    """Begin a fault, unless the cluster lacks what it would hit."""
    region, engine = world.region, world.engine
    node = engine.nodes.get(node_id)
    if node is None or node.fault:
        return
    world.note(f"fault: {fault}, node {node_id}")
    match fault:
        case NodeFault():
            region.break_node(world.cluster_id, node_id, fault)
        case "crash":
            region.break_node(world.cluster_id, node_id, None)
        case "memory":
            engine.needed_memory_mib = node.settings.size.memory_mib + 1
        case "disk":
            engine.needed_disk_mib = node.disk_mib + 1
        case "refused_proxy":
            engine.refuses_proxy = True
        case "store":
            region.is_store_down = True
        case "fixed_disks":
            region.can_grow_disks = False
        case "broken_release" if all(it.release != LATER_RELEASE for it in engine.nodes.values()):
            region.crashing_release = LATER_RELEASE
        case "lost_disks" if node.settings.size.replication_factor > 1 and supports(
            node.release, Feature.LOSS_DETECTION
        ):
            engine.losses[node.timeline] = DataLoss(empty_nodes=(0, 1), surviving_nodes=(2,), next_node=2)
        case "lost_region" if not any(it.is_unreachable for it in world.regions.values()):
            region.is_unreachable = True
            regions.record_unreachable(world.row.region_id, "The region is not responding.")
            act_on_region("declare-lost", world.row.region_id)
            workqueue.enqueue(world.cluster_id)


def mend_nodes(world):
    """Do what an operator is asked to do: bring the nodes back."""
    world.note("an operator mends the nodes")
    for node in world.engine.nodes.values():
        if node.fault in (NodeFault.LOST_MACHINE, NodeFault.CANNOT_START, NodeFault.UNSCHEDULED):
            node.exit(has_crashed=False)
        node.fault = None


def mend_regions(world):
    """Bring the backup stores back."""
    for region in world.regions.values():
        region.is_store_down = False
