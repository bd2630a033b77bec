"""When a cluster can continue without the data that most of its nodes have lost."""

from __future__ import annotations

from common.errors import Conflict, ControlPlaneError
from provisioning.domain.data_loss import name_nodes
from provisioning.domain.releases import FIRST_RELEASE_WITH, Feature, supports
from provisioning.domain.situation import Situation
from provisioning.domain.spec import Lifecycle
from provisioning.errors import UnsupportedChange


def able_to_continue(situation: Situation) -> ControlPlaneError | None:
    """Refuse a decision unless the operator can see what it gives up, and the engine can carry it out."""
    if not supports(situation.release, Feature.LOSS_DETECTION):
        return UnsupportedChange(
            f"Engine release {situation.release} cannot continue safely without lost data. That needs release "
            f"{FIRST_RELEASE_WITH[Feature.LOSS_DETECTION]} or later. Bring the data back, or have a backup restored.",
            field="release",
        )
    if situation.lifecycle is not Lifecycle.RUNNING:
        return Conflict("The cluster is suspended. Have it resumed first, so that its nodes can compare their data.")
    loss = situation.data_loss
    if loss is None:
        return Conflict("This cluster does not report that most of its nodes have lost their data.")
    if loss.absent_nodes:
        return Conflict(
            f"The other nodes cannot reach {name_nodes(loss.absent_nodes)}, which may have newer data. Get every node "
            "running first."
        )
    if not loss.surviving_nodes:
        return Conflict("No node has data to continue from. Bring the data back, or have a backup restored.")
    return None
