"""An existing catalogue gets the engine's release 1.1.0, as the default of every channel that defaulted to 1.0.0.

No cluster changes. Those on 1.0.0 keep running on it until their owners upgrade them.
"""

from django.db import migrations

FIRST_RELEASE = "1.0.0"
RELEASE = "1.1.0"


def add_release(apps, schema_editor):
    Channel = apps.get_model("provisioning", "Channel")
    Cluster = apps.get_model("provisioning", "Cluster")
    Release = apps.get_model("provisioning", "Release")
    if not Release.objects.filter(version=FIRST_RELEASE).exists():
        return  # `bootstrap` fills a new installation's catalogue
    release, _ = Release.objects.get_or_create(version=RELEASE, defaults={"upgrades_from": [FIRST_RELEASE]})
    # A cluster upgrades within its channel, so every channel that has the first release needs this one.
    for channel in Channel.objects.filter(releases=FIRST_RELEASE):
        channel.releases.add(release)
    Channel.objects.filter(default_release=FIRST_RELEASE).update(default_release=release)
    if not Cluster.objects.filter(release=FIRST_RELEASE).exists():
        # Flowplane no longer brings its program, and no region is known to have it.
        Release.objects.filter(version=FIRST_RELEASE).update(is_offered=False)


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0020_repair_drift_step")]

    operations = [migrations.RunPython(add_release, migrations.RunPython.noop)]
