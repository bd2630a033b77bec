"""Renames two models in Python only, and takes the kinds of operations and steps from functions.

The database does not change.
"""

from __future__ import annotations

from django.db import migrations, models

from provisioning.models.operations import list_operation_kinds, list_step_kinds

_REASONS = [
    ("calendar", "Schedule"),
    ("budget_at_night", "Budget at night"),
    ("budget", "Budget"),
    ("budget_confirmed", "Budget confirmed"),
]


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0076_lost_backups")]

    operations = [
        migrations.AlterModelTable("sleepcalendar", "provisioning_sleepcalendar"),
        migrations.RenameModel("SleepCalendar", "SuspensionSchedule"),
        migrations.AlterModelTable("sleepstate", "provisioning_sleepstate"),
        migrations.RenameModel("SleepState", "SuspensionState"),
        migrations.AlterField(
            "suspensionstate", "reason", models.CharField(blank=True, choices=_REASONS, max_length=16)
        ),
        migrations.AlterField("operation", "kind", models.CharField(choices=list_operation_kinds, max_length=16)),
        migrations.AlterField("operationstep", "kind", models.CharField(choices=list_step_kinds, max_length=16)),
        migrations.AlterField("move", "step", models.CharField(choices=list_step_kinds, max_length=16)),
    ]
