"""An existing installation gets the limits on free use, above what each account and organization has."""

from django.db import migrations

ORGANIZATIONS = """
UPDATE tenants_user SET max_free_organizations = billing_count_free_organizations(id) + 1
WHERE max_free_organizations IS NULL AND billing_count_free_organizations(id) >= 3
"""

# A plan whose operator has chosen either limit stays as it is, and so does an exception for memory.
# Each cluster keeps room for a copy. Clusters promised by an exception may have the largest size so far, 4,096 MiB.
MEMORY = """
WITH limited AS (
    UPDATE billing_plan SET max_memory_mib = 3840
    WHERE slug = 'free' AND max_memory_mib IS NULL AND max_clusters = 2 RETURNING slug, max_memory_mib
), used AS (
    SELECT organization_id, sum(size.brokers * size.memory_mib) AS total, max(size.brokers * size.memory_mib) AS largest
    FROM provisioning_cluster AS cluster JOIN provisioning_plantype AS size ON size.slug = cluster.plan_type_id
    WHERE cluster.deleted_at IS NULL GROUP BY organization_id
), needed AS (
    SELECT organization_id,
        greatest(2 * total, CASE WHEN max_clusters > 2 THEN max_clusters::bigint * greatest(largest, 4096) END) AS mib
    FROM used FULL JOIN billing_limitexception USING (organization_id) WHERE max_memory_mib IS NULL
)
INSERT INTO billing_limitexception (id, organization_id, max_memory_mib)
SELECT gen_random_uuid(), organization_id, least(mib, 2147483647)
FROM needed LEFT JOIN billing_subscription USING (organization_id)
JOIN limited ON limited.slug = coalesce(plan_id, 'free') AND mib > limited.max_memory_mib
ON CONFLICT (organization_id) DO UPDATE SET max_memory_mib = excluded.max_memory_mib
"""


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0039_cpu_shares"), ("billing", "0011_free_organizations")]
    operations = [migrations.RunSQL([ORGANIZATIONS, MEMORY], migrations.RunSQL.noop)]
