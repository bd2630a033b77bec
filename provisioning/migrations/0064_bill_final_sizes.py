"""A cluster is billed for its previous size until a resize is final, so a resize that fails is never billed."""

from importlib import import_module

from django.db import migrations, models

BEFORE = import_module("provisioning.migrations.0049_moves").AFTER
AFTER = BEFORE.replace("cluster.plan_type_id", "provisioning_billed_size(cluster)")

# A conversion to replicas goes back by a resize of its own. Its previous size is then the one that has failed.
BILLED_SIZE = """
CREATE FUNCTION provisioning_billed_size(cluster provisioning_cluster) RETURNS text LANGUAGE sql STABLE AS $$
    SELECT CASE
        WHEN cluster.size_until_disk_id IS NOT NULL THEN cluster.size_until_disk_id
        WHEN cluster.is_converting AND replication_factor = 1 THEN slug
        ELSE coalesce(cluster.previous_size_id, slug)
    END
    FROM provisioning_plantype WHERE slug = cluster.plan_type_id
$$;

CREATE TRIGGER cluster_resized AFTER UPDATE OF previous_size_id, size_until_disk_id ON provisioning_cluster FOR EACH ROW
WHEN ((OLD.previous_size_id, OLD.size_until_disk_id) IS DISTINCT FROM (NEW.previous_size_id, NEW.size_until_disk_id))
EXECUTE FUNCTION provisioning_meter_changed();
"""
WITHOUT_BILLED_SIZE = """
DROP TRIGGER cluster_resized ON provisioning_cluster;
DROP FUNCTION provisioning_billed_size(provisioning_cluster);
"""


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0063_cell_starts")]
    operations = [
        migrations.AddField(
            model_name="cluster",
            name="size_until_disk",
            field=models.ForeignKey(
                db_constraint=False,
                db_index=False,
                editable=False,
                null=True,
                on_delete=models.PROTECT,
                related_name="+",
                to="provisioning.size",
            ),
        ),
        migrations.RunSQL([BILLED_SIZE, AFTER], [BEFORE, WITHOUT_BILLED_SIZE]),
    ]
