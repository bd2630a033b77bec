"""Every use of a backup in every situation."""

import pytest

from provisioning.domain.enums import BackupState
from provisioning.domain.situation import BackupSituation
from provisioning.policy import BackupUse, backup_refusal, is_backup_use_relevant
from tests.provisioning.policy.situations import MAINTENANCE, code_of

UNUSABLE, BUSY = "backup_not_usable", "change_under_way"


@pytest.mark.parametrize(
    ("fields", "test", "copy", "restore", "delete", "relevant"),
    [
        ({}, None, None, None, None, set(BackupUse)),
        ({"state": BackupState.PENDING}, UNUSABLE, UNUSABLE, UNUSABLE, UNUSABLE, set()),
        ({"state": BackupState.REMOVING}, UNUSABLE, UNUSABLE, UNUSABLE, UNUSABLE, set()),
        ({"state": BackupState.FAILED}, UNUSABLE, UNUSABLE, UNUSABLE, None, {"delete"}),
        ({"release": "8.7.0"}, UNUSABLE, UNUSABLE, UNUSABLE, None, {"delete"}),
        ({"is_being_read": True}, None, None, None, UNUSABLE, set(BackupUse)),
        ({"is_being_tested": True}, BUSY, None, None, None, set(BackupUse)),
        ({"is_another_being_tested": True}, BUSY, None, None, None, set(BackupUse)),
        ({"region": MAINTENANCE}, "in_maintenance", None, None, None, set(BackupUse)),
    ],
)
def test_refusals(fields, test, copy, restore, delete, relevant):
    backup = BackupSituation(**{"release": "1.2.0"} | fields)
    assert [code_of(backup_refusal(use, backup)) for use in BackupUse] == [test, copy, restore, delete]
    assert {use for use in BackupUse if is_backup_use_relevant(use, backup)} == relevant
