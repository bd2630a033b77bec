"""Which direction of each setting needs the right to delete."""

import pytest

from provisioning.policy.settings import destructive_settings


@pytest.mark.parametrize(
    ("field", "safer", "riskier"),
    [
        ("backups_kept", 7, 6),
        ("backup_every_hours", 24, 0),
        ("backup_every_hours", 24, 1),
        ("archive_days", 7, 6),
        ("archive_days", 1, 0),
        ("is_protected", True, False),
        ("stage", "test", "dev"),
    ],
)
def test_only_one_direction_is_destructive(field, safer, riskier):
    assert destructive_settings({field: [safer, riskier]}, lost_backups=1).keys() == {field}
    assert not destructive_settings({field: [riskier, safer]}, lost_backups=1 if riskier else 0)


def test_more_frequent_backups_that_delete_none_are_an_ordinary_change():
    assert not destructive_settings({"backup_every_hours": [24, 1]}, lost_backups=0)
