"""What differs between kinds of operation stands in their declarations, and not in the code that they share."""

from __future__ import annotations

import ast
import inspect
from dataclasses import fields

import pytest

from embedded.setup import CHECKOUT
from provisioning.domain.enums import OperationKind, StepKind
from provisioning.domain.steps import STEPS
from provisioning.policy.declaration import Rank
from provisioning.policy.hooks import Hook
from provisioning.policy.kinds import KINDS, SIDE_KINDS

DECLARATIONS = ("provisioning/domain/enums.py", "provisioning/domain/steps.py", "provisioning/policy/kinds.py")
# Every other module counts as shared, unless it implements a feature that requests or reads these kinds.
FEATURES = {
    "console/buttons.py": (
        "BACK_UP DELETE DELETE_FORMER DOWNGRADE EXPAND_DISK MOVE RECOVER RESIZE RESTORE_BACKUP RESUME "
        "REVOKE_ACCESS SET_ARCHIVE START_NEW_ENGINE STOP_FORMER SUSPEND UNDO_DELETION UPGRADE"
    ),
    "console/navigation/tables.py": "UPDATE",
    "console/views/cluster/archives.py": "RESTORE_BACKUP",
    "console/views/cluster/changes.py": (
        "DELETE_FORMER DOWNGRADE EXPAND_DISK MOVE RECOVER RESIZE RESUME REVOKE_ACCESS SET_ARCHIVE START_NEW_ENGINE "
        "STOP_FORMER SUSPEND UNDO_DELETION UPGRADE"
    ),
    "provisioning/former/policy.py": "DELETE_FORMER SET_ARCHIVE START_NEW_ENGINE STOP_FORMER SUSPEND",
    "provisioning/former/reconciling.py": "DELETE_FORMER",
    "provisioning/former/requests.py": "DELETE_FORMER START_NEW_ENGINE STOP_FORMER",
    "provisioning/former/validators.py": "DELETE_FORMER START_NEW_ENGINE STOP_FORMER UNDO_DELETION",
    "provisioning/models/clusters.py": "CREATE",
    "provisioning/policy/rules.py": "BACK_UP CREATE MOVE RECOVER",
    "provisioning/reconciler/expanding.py": "EXPAND_DISK UPGRADE",
    "provisioning/reconciler/revoking.py": "REVOKE_ACCESS",
    "provisioning/selectors/automatic_restarts.py": "RESTART",
    "provisioning/selectors/backups.py": "CREATE",
    "provisioning/selectors/deletion_limit.py": "DELETE",
    "provisioning/selectors/moves.py": "SET_ARCHIVE",
    "provisioning/selectors/quota.py": "EXPAND_DISK",
    "provisioning/selectors/sleep_forecast.py": "SUSPEND",
    "provisioning/services/cluster/automatic_growth.py": "EXPAND_DISK RESIZE",
    "provisioning/services/cluster/cluster_settings.py": "SET_ARCHIVE UPDATE",
    "provisioning/services/cluster/clusters.py": (
        "BACK_UP CREATE DELETE DOWNGRADE RESIZE RESTART RESTORE_BACKUP RESUME REVOKE_ACCESS SUSPEND UNDO_DELETION "
        "UPDATE UPGRADE"
    ),
    "provisioning/services/cluster/disks.py": "EXPAND_DISK",
    "provisioning/services/cluster/points_in_time.py": "RESTORE_BACKUP",
    "provisioning/services/cluster/repeated_upgrades.py": "UPGRADE",
    "provisioning/services/cluster/schedules.py": "BACK_UP",
    "provisioning/services/cluster/suspension_requests.py": "UPDATE",
    "provisioning/services/deletion_reports.py": "DELETE",
    "provisioning/services/drills.py": "CREATE DELETE",
    "provisioning/services/maintenance/requests.py": "UPDATE",
    "provisioning/services/maintenance/waves/members.py": "BACK_UP",
    "provisioning/services/moves/requests.py": "MOVE RECOVER",
    "provisioning/services/notifications/growth_mails.py": "EXPAND_DISK RESIZE",
    "provisioning/services/operator/data_loss.py": "CONTINUE",
    "provisioning/services/operator/draining.py": "MOVE RECOVER",
    "provisioning/services/operator/lost_regions.py": "RECOVER",
    "provisioning/services/operator/sanctions/measures.py": "DELETE SUSPEND",
    "provisioning/services/operator/suspensions.py": "RESUME",
    "provisioning/services/requested_disks.py": "EXPAND_DISK",
    "provisioning/services/rollbacks.py": "RESIZE",
    "provisioning/services/stale_database.py": "DELETE",
    "provisioning/services/stores/store_cleanup.py": "SET_ARCHIVE",
    "provisioning/services/validating/release_changes.py": "DOWNGRADE UPGRADE",
    "provisioning/services/validating/resizes.py": "RESIZE",
    "provisioning/services/validating/revocations.py": "REVOKE_ACCESS",
    "provisioning/services/validating/validation.py": (
        "BACK_UP DELETE RESTART RESTORE_BACKUP RESUME SUSPEND UNDO_DELETION"
    ),
}
ADVICE = (
    "Say what is special about the kind in provisioning/policy/kinds.py, with a field or a hook, and read that here. "
    "Only if this module is the kind's own service or page, list it in FEATURES."
)
# The planner's steps are shared. A step that only one kind takes beside the planner is another name for that kind.
OWN_STEPS = {
    step.name: kind.name
    for kind in SIDE_KINDS
    for step in KINDS[kind].steps
    if sum(step in declared.steps for declared in KINDS.values()) == 1
}
ARGUMENTS = {"advance": 3, "find_losses": 2, "on_accept": 1, "on_success": 2, "check_retry": 2}
HOOKS = [
    pytest.param(field.name, hook, id=f"{kind}-{field.name}")
    for kind, declared in KINDS.items()
    for field in fields(declared)
    if isinstance(hook := getattr(declared, field.name), Hook)
]


def find_named_kinds(source: str) -> set[str]:
    named = set()
    for node in ast.walk(ast.parse(source)):
        if not isinstance(node, ast.Attribute):
            continue
        owner = ast.unparse(node.value).rpartition(".")[2] if node.attr.isupper() else ""
        if owner == "OperationKind":
            named.add(node.attr)
        elif owner == "StepKind" and node.attr in OWN_STEPS:
            named.add(OWN_STEPS[node.attr])
    return named


def test_shared_code_names_no_single_kind() -> None:
    named = {}
    for package in ("config", "console", "provisioning"):
        for path in (CHECKOUT / package).rglob("*.py"):
            name, source = str(path.relative_to(CHECKOUT)), path.read_text(encoding="utf-8")
            if name not in DECLARATIONS and "Kind." in source and (kinds := find_named_kinds(source)):
                named[name] = " ".join(sorted(kinds))

    assert named == FEATURES, ADVICE


def test_a_kind_is_found_by_its_name_and_by_its_own_step() -> None:
    source = "if a is enums.OperationKind.MOVE or b in (StepKind.EXPAND_DISK, StepKind.START_ENGINE): pass"

    assert find_named_kinds(source) == {"MOVE", "EXPAND_DISK"}


def test_every_kind_and_step_is_declared() -> None:
    assert set(KINDS) == set(OperationKind), "Declare it in provisioning/policy/kinds.py."
    assert set(STEPS) == set(StepKind), "Declare it in provisioning/domain/steps.py."


@pytest.mark.parametrize("kind", KINDS)
def test_a_declaration_has_the_hooks_that_its_other_fields_need(kind: OperationKind) -> None:
    declared = KINDS[kind]

    assert bool(declared.advance) == (declared.rank is Rank.BESIDE and not declared.completes_at_once)
    assert bool(declared.request_undo) == isinstance(declared.undo, OperationKind)
    assert bool(declared.steps) != declared.completes_at_once


@pytest.mark.parametrize(("name", "hook"), HOOKS)
def test_a_hook_names_a_function_that_takes_its_arguments(name: str, hook: Hook) -> None:
    signature = inspect.signature(hook.resolve())

    if name == "request_undo":
        assert signature.bind(actor=None, cluster_id=None)
    else:
        assert signature.bind(*[None] * ARGUMENTS[name])
