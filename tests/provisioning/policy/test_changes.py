"""Every change in every situation."""

import pytest

from provisioning.domain.enums import OperationKind
from provisioning.policy import OtherChange, change_refusal, is_change_relevant, permission_for_change
from tenants.roles import Permission
from tests.provisioning.policy.situations import SITUATIONS, code_of

CODES = {
    ".": None,
    "A": "no_archive",
    "B": "change_under_way",
    "C": "not_cancellable",
    "D": "already_deleting",
    "H": "not_available",
    "L": "conflict",
    "N": "no_former_engine",
    "P": "deletion_protected",
    "R": "former_engine_runs",
    "T": "throw_away_copy",
    "U": "unmanaged",
    "X": "path_blocked",
}
# One column for each change. This release is too early for the last four.
COLUMNS = """
    update schedule grant_access revoke_access   suspend resume resize upgrade downgrade
    back_up restore_backup set_archive roll_back   delete undo_deletion   start_new_engine stop_former delete_former
    restart   move recover continue expand_disk
"""
CHANGES = {change.name.lower(): change for change in (*OperationKind, *OtherChange) if change != OperationKind.CREATE}
REFUSALS = {
    "healthy":         ". . . .  . . . . .  . . . .  . C  N N N  .  X L X X",
    "unhealthy":       ". . . .  . . . H H  H . . .  . C  N N N  .  X L X X",
    "suspended":       ". . . .  . . . H H  H . . .  . C  N N N  H  X L X H",
    "protected":       ". . . .  . . . . .  . . . .  P C  N N N  .  X L X X",
    "resizing":        ". . . .  . . . . .  . . . .  . C  N N N  .  X L X X",
    "upgrading":       ". . . .  B B B B B  . B B .  . C  N N N  B  B L B X",
    "upgrade failed":  ". . . .  B B B B B  . . B .  . C  N N N  B  B L B X",
    "restoring":       ". . . .  B B B B B  . B B .  . C  N N N  B  B L B X",
    "paused":          ". . . .  . . . . .  . . . .  . C  N N N  .  X L X X",
    "maintenance":     ". . . .  . . . . .  . . . .  . C  N N N  .  X L X X",
    "undo window":     "D D D D  D D D D D  D D D D  . .  D D D  D  D D D D",
    "deleting":        "D D D D  D D D D D  D D D D  . D  D D D  D  D D D D",
    "temporary":       "T T T T  T T T T T  T T T T  T T  T T T  T  T T T T",
    "former":          ". U . U  U U U U U  U U U U  . C  . . R  U  U U U U",
    "former stopped":  ". U . U  U U U U U  U U U U  . C  . . .  U  U U U U",
    "former deletion": "D U D U  U U U U U  U U U U  . .  D D D  U  U U U U",
    "moving":          ". . . .  B . . H H  H . B .  . C  . . R  .  X L X X",
    "moved":           ". . . .  . . . . .  . . . .  . C  . . .  .  X L X X",
    "cannot archive":  ". . . .  . . . . .  . . X .  . C  N N N  .  X L X X",
    "no store":        ". . . .  . . . . .  . . A .  . C  N N N  .  X L X X",
    "store removed":   ". . . .  . . . . .  . . . .  . C  N N N  .  X L X X",
}  # fmt: skip


@pytest.mark.parametrize("name", SITUATIONS)
def test_refusals(name):
    expected = {key: CODES[letter] for key, letter in zip(COLUMNS.split(), REFUSALS[name].split(), strict=True)}
    assert {key: code_of(change_refusal(change, SITUATIONS[name])) for key, change in CHANGES.items()} == expected


ALWAYS = {"update", "schedule", "grant_access", "revoke_access", "resize", "upgrade", "back_up", "restore_backup"}
ALWAYS |= {"downgrade", "set_archive", "roll_back", "delete", "restart", "move", "expand_disk"}
ON_FORMER = {"update", "grant_access", "delete", "start_new_engine"}


@pytest.mark.parametrize(
    ("name", "relevant"),
    [
        ("healthy", ALWAYS | {"suspend"}),
        ("restoring", ALWAYS | {"suspend"}),
        ("suspended", ALWAYS | {"resume"}),
        ("undo window", {"undo_deletion"}),
        ("deleting", {"undo_deletion"}),
        ("temporary", set()),
        ("former", ON_FORMER | {"stop_former"}),
        ("former stopped", ON_FORMER | {"delete_former"}),
        ("former deletion", {"delete", "undo_deletion"}),
        ("moved", ALWAYS | {"suspend", "delete_former"}),
    ],
)
def test_relevant_changes(name, relevant):
    assert {key for key, change in CHANGES.items() if is_change_relevant(change, SITUATIONS[name])} == relevant


@pytest.mark.parametrize(
    ("name", "code"),
    [("suspended", None), ("restoring", None), ("upgrading", "change_under_way"), ("undo window", "already_deleting")],
)
def test_an_upgrade_to_the_current_release_is_a_repeat(name, code):
    assert code_of(change_refusal(OperationKind.UPGRADE, SITUATIONS[name], release="1.2.1")) == code


def test_changes_that_can_lose_data_need_the_permission_to_delete():
    destructive = {
        key for key, change in CHANGES.items() if permission_for_change(change) is Permission.CLUSTERS_DELETE
    }
    former = {"start_new_engine", "stop_former", "delete_former"}
    assert destructive == {"restore_backup", "delete", "undo_deletion", "recover", "continue"} | former
