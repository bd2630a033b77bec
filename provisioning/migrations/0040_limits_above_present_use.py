"""An existing installation gets the limits on free use, above what each account and organization has."""

from django.db import migrations

ORGANIZATIONS = """
UPDATE tenants_user SET max_free_organizations = billing_count_free_organizations(id) + 1
WHERE max_free_organizations IS NULL AND billing_count_free_organizations(id) >= 3
"""

# The largest cluster keeps room for a copy. A plan whose operator has chosen either limit stays as it is.
MEMORY = """
UPDATE billing_plan SET max_memory_mib = greatest(3840, (
    SELECT 2 * sum(size.brokers * size.memory_mib) AS needed
    FROM provisioning_cluster AS cluster
    JOIN provisioning_plantype AS size ON size.slug = cluster.plan_type_id
    LEFT JOIN billing_subscription USING (organization_id)
    WHERE cluster.deleted_at IS NULL AND coalesce(plan_id, 'free') = 'free'
    GROUP BY organization_id ORDER BY needed DESC LIMIT 1
))
WHERE slug = 'free' AND max_memory_mib IS NULL AND max_clusters = 2
"""


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0039_cpu_shares"), ("billing", "0011_free_organizations")]
    operations = [migrations.RunSQL([ORGANIZATIONS, MEMORY], migrations.RunSQL.noop)]
