"""An existing catalogue gets the engine's release 1.7.0, as the default of every channel that defaulted to 1.6.0.

No cluster changes. Those on an earlier release keep running on it until their owners upgrade them.
"""

from django.db import migrations

EARLIER_RELEASES = ["1.0.0", "1.1.0", "1.2.0", "1.3.0", "1.4.0", "1.5.0", "1.6.0"]
PREVIOUS_RELEASE = "1.6.0"
RELEASE = "1.7.0"


def add_release(apps, schema_editor):
    Channel = apps.get_model("provisioning", "Channel")
    Cluster = apps.get_model("provisioning", "Cluster")
    Release = apps.get_model("provisioning", "Release")
    if not Release.objects.filter(version=PREVIOUS_RELEASE).exists():
        return  # `bootstrap` fills a new installation's catalogue
    paths = {"upgrades_from": EARLIER_RELEASES, "rolls_from": EARLIER_RELEASES[1:]}
    release, _ = Release.objects.get_or_create(version=RELEASE, defaults=paths)
    # A cluster upgrades within its channel, so every channel that has an earlier release needs this one.
    for channel in Channel.objects.filter(releases__in=EARLIER_RELEASES).distinct():
        channel.releases.add(release)
    Channel.objects.filter(default_release=PREVIOUS_RELEASE).update(default_release=release)
    if not Cluster.objects.filter(release=PREVIOUS_RELEASE).exists():
        # Flowplane no longer brings its program, and no region is known to have it.
        Release.objects.filter(version=PREVIOUS_RELEASE).update(is_offered=False)


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0034_engine_release_1_6")]

    operations = [migrations.RunPython(add_release, migrations.RunPython.noop)]
