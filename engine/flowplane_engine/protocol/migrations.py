"""What the previews of deployments and of batch operations say about migrating running instances."""

from typing import Annotated, Final, NotRequired, TypedDict

import msgspec

from flowplane_engine.protocol.types import about

_MAX_OBSTACLES: Final = 10
_MAX_NOTICES: Final = 200
_OTHER_REASONS: Final = "There are further reasons."
_OTHER_NOTICES: Final = "other", "", "There are more differences than can be listed.", False


class MigrationObstacle(TypedDict):
    """Why some instances cannot migrate, and one of them."""

    reason: Annotated[str, about("Why they cannot migrate, for people.")]
    count: Annotated[int, about("How many of the checked instances have this obstacle.")]
    instance_key: Annotated[str, about("One of those instances, as an example.")]


class MigrationNotice(TypedDict):
    """How some instances would differ from those that began on the target version, and one of them."""

    kind: Annotated[
        str, about("`timer`, `message`, `signal`, `job_type`, `called_process`, `compensation`, `join` or `other`.")
    ]
    element_id: Annotated[str, about("The element at which they would differ.")]
    message: Annotated[str, about("How they would differ, for people.")]
    can_renew: Annotated[bool, about("The difference ends if the action's `renew` has this `element_id`.")]
    count: Annotated[int, about("How many of the checked instances this concerns.")]
    instance_key: Annotated[str, about("One of those instances, as an example.")]


class MigrationPreview(TypedDict):
    """The running instances of other versions, including called ones. A deployment's preview assumes no mappings."""

    checked_count: Annotated[int, about("How many running instances were examined.")]
    migratable_count: Annotated[int, about("How many of the examined instances can migrate.")]
    is_complete: Annotated[bool, about("False if not all instances could be checked in time.")]
    obstacles: Annotated[list[MigrationObstacle], about("Why the others cannot.")]
    notices: NotRequired[Annotated[list[MigrationNotice], about("Engines before 1.8.0 do not look for these.")]]


class CheckedInstance(msgspec.Struct):
    """Why one instance cannot migrate, or else its notices, each with the first four members of a `MigrationNotice`."""

    key: int
    obstacle: str = ""
    notices: list[tuple[str, str, str, bool]] = []


def begin_preview() -> MigrationPreview:
    """Return a preview without instances."""
    return {"checked_count": 0, "migratable_count": 0, "is_complete": True, "obstacles": [], "notices": []}


def add_instance(preview: MigrationPreview, checked: CheckedInstance) -> None:
    """Count an instance in a preview."""
    preview["checked_count"] += 1
    if checked.obstacle:
        _count_obstacle(preview["obstacles"], checked)
    else:
        preview["migratable_count"] += 1
        _count_notices(preview["notices"], checked)


def add_preview(preview: MigrationPreview, other: MigrationPreview) -> None:
    """Count the instances of another cell in a preview."""
    preview["checked_count"] += other["checked_count"]
    preview["migratable_count"] += other["migratable_count"]
    for obstacle in other["obstacles"]:
        example = CheckedInstance(int(obstacle["instance_key"]), obstacle["reason"])
        _count_obstacle(preview["obstacles"], example, obstacle["count"])
    for notice in other["notices"]:
        found = notice["kind"], notice["element_id"], notice["message"], notice["can_renew"]
        example = CheckedInstance(int(notice["instance_key"]), notices=[found])
        _count_notices(preview["notices"], example, notice["count"])


def _count_obstacle(obstacles: list[MigrationObstacle], checked: CheckedInstance, count: int = 1) -> None:
    if known := next((it for it in obstacles if it["reason"] in (checked.obstacle, _OTHER_REASONS)), None):
        known["count"] += count
    else:
        shown = checked.obstacle if len(obstacles) < _MAX_OBSTACLES else _OTHER_REASONS
        obstacles.append({"reason": shown, "count": count, "instance_key": str(checked.key)})


def _count_notices(notices: list[MigrationNotice], checked: CheckedInstance, count: int = 1) -> None:
    known = {(it["kind"], it["element_id"], it["message"], it["can_renew"]): it for it in notices}
    counted = set()
    for found in checked.notices:
        shown = found if found in known or len(known) < _MAX_NOTICES else _OTHER_NOTICES
        if shown not in known:
            kind, element_id, message, can_renew = shown
            known[shown] = {
                "kind": kind,
                "element_id": element_id,
                "message": message,
                "can_renew": can_renew,
                "count": 0,
                "instance_key": str(checked.key),
            }
            notices.append(known[shown])
        counted.add(shown)
    for shown in counted:
        known[shown]["count"] += count
