"""An existing catalogue offers sizes with several nodes or partitions.

The sizes that migration 0017 made unavailable come back with their numbers unchanged, because clusters have them.
"""

from django.db import migrations

THREE_REPLICAS = {"partitions": 3, "replication_factor": 3}
RESILIENT = {"name": "Resilient", "nodes": 3, "memory_mib": 640, "disk_mib": 1024, **THREE_REPLICAS}
# Slug -> the name and layout that it came with. With others it is an operator's own.
FORMER_SIZES = {
    "medium": ("Medium", 1, 3, 1),
    "resilient": ("Resilient", 3, 3, 3),
    "resilient-4": ("Resilient, four brokers", 4, 3, 3),
    "large": ("Large", 3, 6, 3),
}
# A resize restarts no node if these are the same in both sizes.
PER_NODE = ("memory_mib", "heap_mib", "disk_mib", "gateway")


def offer_sizes(apps, schema_editor):
    Size = apps.get_model("provisioning", "Size")
    if not Size.objects.exists():
        return  # `bootstrap` fills a new installation's catalogue
    for slug, values in FORMER_SIZES.items():
        original = dict(zip(("name", "nodes", "partitions", "replication_factor"), values, strict=True))
        Size.objects.filter(slug=slug, **original).update(is_offered=True)
    Size.objects.get_or_create(slug="resilient", defaults=RESILIENT)
    per_node = Size.objects.filter(slug="resilient", **THREE_REPLICAS).values(*PER_NODE).first() or {}
    Size.objects.get_or_create(
        slug="resilient-plus", defaults=RESILIENT | per_node | {"name": "Resilient plus", "nodes": 5}
    )


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0021_engine_release_1_1")]

    operations = [migrations.RunPython(offer_sizes, migrations.RunPython.noop)]
