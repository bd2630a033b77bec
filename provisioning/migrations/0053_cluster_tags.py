"""Clusters have tags. The database copies them to the billed resource, like the name."""

from django.db import migrations, models

# Triggers fire in the order of their names, so these follow `cluster_metered`, which creates the resource. A cluster on
# a former engine gets its resource only with a new release.
COPYING = """
CREATE FUNCTION provisioning_copy_tags() RETURNS trigger LANGUAGE plpgsql
SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
BEGIN
    UPDATE billing_resource SET tags = NEW.tags WHERE id = NEW.id AND tags <> NEW.tags;
    RETURN NULL;
END $$;

CREATE TRIGGER cluster_tagged AFTER INSERT ON provisioning_cluster FOR EACH ROW
WHEN (NEW.tags <> '{}') EXECUTE FUNCTION provisioning_copy_tags();

CREATE TRIGGER cluster_tagged_again AFTER UPDATE OF tags, release_id ON provisioning_cluster FOR EACH ROW
WHEN ((OLD.tags, OLD.release_id) <> (NEW.tags, NEW.release_id)) EXECUTE FUNCTION provisioning_copy_tags();
"""


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0052_cluster_of_audience"), ("billing", "0012_resource_tags")]

    operations = [
        migrations.AddField("cluster", "tags", models.JSONField(default=dict, db_default={}, blank=True)),
        migrations.RunSQL([COPYING], "DROP FUNCTION provisioning_copy_tags() CASCADE"),
    ]
