"""What teams and operators can ask for. Each function calls the real service, and returns its operation."""

from dataclasses import replace

from common.errors import Conflict
from provisioning import services
from provisioning.domain.catalogue import SizeEntry
from provisioning.domain.enums import OperationKind
from provisioning.former import requests as former
from provisioning.services.cluster.clusters import restart_cluster
from provisioning.services.moves.requests import move_cluster, recover_cluster
from provisioning.services.operator.data_loss import accept_loss
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE, OLDER_RELEASE
from tests.provisioning.conftest import cluster_request

# The two earlier ones revoke tokens in other ways than the current release.
RELEASES = (OLDER_RELEASE, "1.8.0", CURRENT_RELEASE, LATER_RELEASE)
# The nodes, partitions, replicas and cells of each shape.
SHAPES = {
    "one": (1, 1, 1, 1),
    "three": (3, 3, 3, 1),
    "five": (5, 3, 3, 1),
    "cells": (6, 6, 3, 2),
    "cores": (2, 2, 1, 2),
}
_NEXT_SHAPES = {"one": "three", "three": "cells", "five": "three", "cells": "cells", "cores": "cores"}


def list_sizes():
    """Yield sizes such as `three-2`. A higher number has more memory and more disk."""
    for shape, (nodes, partitions, replicas, cells) in SHAPES.items():
        size = SizeEntry(shape, shape, nodes, partitions, replicas, memory_mib=0, disk_mib=0, cells=cells)
        for level in range(1, 16):
            slug = f"{shape}-{level}"
            yield replace(size, slug=slug, name=slug, memory_mib=512 + 16 * level, disk_mib=1024 + 16 * level)


def create(world, shape, release=CURRENT_RELEASE):
    request = cluster_request(region="north", size=f"{shape}-3", channel="next", release=release)
    operation = services.create_cluster(actor=world.actor, request=request)
    world.cluster_id = operation.cluster_id
    return operation


def _call(service, **arguments):
    return lambda world: service(actor=world.actor, cluster_id=world.cluster_id, **arguments)


def _newest_backup(world):
    backup = world.row.backups.filter(state="completed").order_by("number").last()
    if backup is None:
        raise Conflict("There is no backup.")
    return backup


def _other_region(world):
    return "south" if world.row.region_id == "north" else "north"


def _copy(world):
    row, backup = world.row, _newest_backup(world)
    region = _other_region(world) if world.region.is_unreachable else row.region_id
    name = f"copy {world.next_number()}"
    request = cluster_request(name=name, region=region, size=row.size_id, channel="next", from_backup=backup.pk)
    return services.create_cluster(actor=world.actor, request=request)


def _resize(world, levels=0, *, changes_shape=False):
    shape, level = world.row.size_id.split("-")
    size = f"{_NEXT_SHAPES[shape] if changes_shape else shape}-{int(level) + levels}"
    return _call(services.resize_cluster, size=size)(world)


def _expand_disk(world):
    return _call(services.expand_disk, disk_gib=world.row.disk_mib // 1024 + 1)(world)


def _change_release(world, service, steps):
    index = RELEASES.index(world.row.release_id) + steps if world.row.release_id in RELEASES else 0
    return _call(service, release=RELEASES[index % len(RELEASES)])(world)


def _control(service):
    def control(world):
        operation_id = world.shown.current_operation_id or world.row.operations.latest("created_at").pk
        return service(actor=world.actor, operation_id=operation_id)

    return control


# Each kind of operation has a request of its name. Creating a cluster restores the newest backup into a copy.
REQUESTS = {
    OperationKind.CREATE: _copy,
    OperationKind.UPDATE: lambda world: _call(services.update_cluster, name=f"orders {world.next_number()}")(world),
    OperationKind.SUSPEND: _call(services.suspend_cluster),
    OperationKind.RESUME: _call(services.resume_cluster),
    OperationKind.DELETE: _call(services.request_deletion),
    OperationKind.UNDO_DELETION: _call(services.undo_deletion),
    OperationKind.REVOKE_ACCESS: _call(services.revoke_access),
    OperationKind.RESTART: _call(restart_cluster),
    OperationKind.RESIZE: lambda world: _resize(world, 1),
    OperationKind.EXPAND_DISK: _expand_disk,
    OperationKind.UPGRADE: lambda world: _change_release(world, services.upgrade_cluster, 1),
    OperationKind.DOWNGRADE: lambda world: _change_release(world, services.downgrade_cluster, -1),
    OperationKind.BACK_UP: _call(services.back_up_cluster),
    OperationKind.RESTORE_BACKUP: lambda world: _call(services.restore_backup, backup_id=_newest_backup(world).pk)(
        world
    ),
    OperationKind.SET_ARCHIVE: lambda world: _call(services.update_cluster, archive_days=7 - world.row.archive_days)(
        world
    ),
    OperationKind.MOVE: lambda world: _call(move_cluster, region=_other_region(world))(world),
    OperationKind.RECOVER: lambda world: _call(recover_cluster, region=_other_region(world))(world),
    OperationKind.CONTINUE: _call(accept_loss),
    OperationKind.START_NEW_ENGINE: _call(former.start_on_new_engine),
    OperationKind.STOP_FORMER: _call(former.stop_former_engine),
    OperationKind.DELETE_FORMER: _call(former.delete_former_data),
    "shrink": lambda world: _resize(world, -1),
    "enlarge": lambda world: _resize(world, 4),
    "reshape": lambda world: _resize(world, changes_shape=True),
    "cancel": _control(services.cancel_operation),
    "retry": _control(services.retry_operation),
    "force": _control(services.force_operation),
}
