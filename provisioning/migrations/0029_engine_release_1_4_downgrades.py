"""Clusters on the engine's release 1.4.0 can go back to 1.3.0, which has the same data and backup formats."""

from django.db import migrations


def add_downgrade(apps, schema_editor):
    apps.get_model("provisioning", "Release").objects.filter(version="1.4.0").update(downgrades_to=["1.3.0"])


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0028_downgrades")]

    operations = [migrations.RunPython(add_downgrade, migrations.RunPython.noop)]
