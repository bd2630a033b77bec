"""Sizes have a CPU share. Existing ones get what the chart has always requested, so no node restarts."""

from django.db import migrations, models

FIX = """
CREATE TRIGGER cpu_share_in_use BEFORE UPDATE ON provisioning_plantype FOR EACH ROW
WHEN (OLD.cpu_millis <> NEW.cpu_millis) EXECUTE FUNCTION provisioning_keep_size();
"""


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0038_meter_all_managed_releases")]
    operations = [
        migrations.AddField(
            model_name="size",
            name="cpu_millis",
            field=models.PositiveIntegerField(db_default=200, default=200, verbose_name="CPU share in millicores"),
        ),
        migrations.RunSQL(FIX, "DROP TRIGGER cpu_share_in_use ON provisioning_plantype"),
    ]
