"""Adds a choice to the kinds of step. It changes no column, and no row is written with it."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("provisioning", "0019_python_names"),
    ]

    operations = [
        migrations.AlterField(
            model_name="operationstep",
            name="kind",
            field=models.CharField(
                choices=[
                    ("take_backup", "Take backup"),
                    ("prepare_release", "Prepare release"),
                    ("restore_data", "Restore data"),
                    ("stop_engine", "Stop engine"),
                    ("start_engine", "Start engine"),
                    ("roll_brokers", "Rolling restart"),
                    ("await_healthy", "Wait until healthy"),
                    ("rescale", "Rescale"),
                    ("retire_brokers", "Retire nodes"),
                    ("rebalance", "Rebalance"),
                    ("let_go", "Delete rollback data"),
                    ("undo_window", "Undo window"),
                    ("remove", "Remove"),
                    ("close", "Finish deletion"),
                    ("stop_former", "Stop former engine"),
                    ("delete_former", "Delete old data"),
                    ("repair_drift", "Repair drift"),
                ],
                max_length=16,
            ),
        ),
    ]
