"""Sizes and backups have a number of cells. Existing ones have one, so no node restarts."""

from django.db import migrations, models

FIX = """
CREATE TRIGGER cells_in_use BEFORE UPDATE ON provisioning_plantype FOR EACH ROW
WHEN (OLD.cells <> NEW.cells) EXECUTE FUNCTION provisioning_keep_size();
"""


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0060_self_tests")]
    operations = [
        migrations.AddField(
            model_name="size",
            name="cells",
            field=models.PositiveSmallIntegerField(
                default=1, db_default=1, help_text="Nodes and partitions are divided equally among the cells."
            ),
        ),
        migrations.AddField(
            model_name="backup", name="cells", field=models.PositiveSmallIntegerField(default=1, db_default=1)
        ),
        migrations.AddField(
            model_name="cluster",
            name="cells_with_data",
            field=models.PositiveSmallIntegerField(default=1, db_default=1, editable=False),
        ),
        migrations.AddField(
            model_name="cluster",
            name="loss_accepted_cell",
            field=models.PositiveSmallIntegerField(default=1, db_default=1, editable=False),
        ),
        migrations.RunSQL(FIX, "DROP TRIGGER cells_in_use ON provisioning_plantype"),
    ]
