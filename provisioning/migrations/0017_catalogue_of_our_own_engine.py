"""An existing catalogue offers Flowplane's own engine, and no longer what only the former engine could run.

No row is deleted or renamed. `small` and `small-plus` fit both engines and stay, so programs that name them work on.
"""

from django.db import migrations
from django.db.models import Q
from django.db.models.functions import Now

OWN = "1."
FIRST_RELEASE = "1.0.0"
ONE_NODE = {"brokers": 1, "partitions": 1, "replication_factor": 1}
NEW_SIZES = {
    "micro": {"name": "Micro", "memory_mib": 384, "disk_mib": 1024},
    "single-4g": {"name": "Single node, 4 GiB", "memory_mib": 4096, "disk_mib": 8192},
}
# Slug -> the name that it came with. Under another name it is an operator's own.
FORMER_SIZES = {
    "medium": "Medium",
    "resilient": "Resilient",
    "resilient-4": "Resilient, four brokers",
    "large": "Large",
}


def move_channels(apps, schema_editor):
    Channel = apps.get_model("provisioning", "Channel")
    Release = apps.get_model("provisioning", "Release")
    Release.objects.exclude(version__startswith=OWN).update(is_offered=False)
    for channel in Channel.objects.exclude(default_release__version__startswith=OWN):
        channel.default_release, _ = Release.objects.get_or_create(version=FIRST_RELEASE)
        channel.save(update_fields=["default_release"])
        channel.releases.add(channel.default_release)


def replace_sizes(apps, schema_editor):
    PlanType = apps.get_model("provisioning", "PlanType")
    if not PlanType.objects.exists():
        return  # `bootstrap` fills a new installation's catalogue
    for slug, size in NEW_SIZES.items():
        PlanType.objects.get_or_create(slug=slug, defaults=size | ONE_NODE)
    for slug, name in FORMER_SIZES.items():
        PlanType.objects.filter(slug=slug, name=name).exclude(**ONE_NODE).update(is_offered=False)


def enqueue_former_clusters(apps, schema_editor):
    """A worker finds out at once which former engines run, also for clusters that were never to be due again."""
    Cluster = apps.get_model("provisioning", "Cluster")
    Cluster.objects.filter(deleted_at=None).exclude(release__version__startswith=OWN).update(due_at=Now())


def pause_removals(apps, schema_editor):
    """What may be a former engine, and was still to be removed, waits until an operator requests that again."""
    Cluster = apps.get_model("provisioning", "Cluster")
    Leftover = apps.get_model("provisioning", "Leftover")
    own = Cluster.objects.filter(release__version__startswith=OWN).values("pk")
    is_own = Q(cluster_id__in=own) | Q(card__has_key="release", card__release__startswith=OWN)
    Leftover.objects.filter(kind="cluster", state="removing").exclude(is_own).update(state="found", due_at=None)


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0016_former_engines")]

    operations = [
        migrations.RunPython(step, migrations.RunPython.noop)
        for step in (move_channels, replace_sizes, enqueue_former_clusters, pause_removals)
    ]
