"""The database meters clusters on every release of Flowplane's own engine, not only on 1.x."""

from importlib import import_module

from django.db import migrations

METERING = import_module("provisioning.migrations.0032_usage_spans").METERING
# Only its first statement, which defines the function `provisioning_meter`.
BEFORE = METERING[: METERING.index("CREATE OR REPLACE FUNCTION provisioning_meter_changed")]
AFTER = BEFORE.replace("NOT starts_with(cluster.release_id, '1.')", "cluster.release_id !~ '^[1-7][.]'")


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0037_rows_in_use_are_fixed")]
    operations = [migrations.RunSQL([AFTER], [BEFORE])]
