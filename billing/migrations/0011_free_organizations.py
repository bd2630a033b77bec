"""Count an account's free organizations. Row-level security hides the others' plans from a request."""

from django.db import migrations

COUNT = """
CREATE FUNCTION billing_count_free_organizations(account uuid) RETURNS bigint LANGUAGE sql STABLE
SECURITY DEFINER SET search_path = pg_catalog, public AS $$
    SELECT count(*) FROM (
        SELECT organization_id FROM tenants_membership WHERE user_id = account AND role = 'owner'
        UNION SELECT id FROM tenants_organization WHERE first_owner_id = account
    ) AS own
    LEFT JOIN billing_subscription USING (organization_id)
    WHERE coalesce(plan_id, 'free') = 'free'
$$
"""


class Migration(migrations.Migration):
    dependencies = [("billing", "0010_vat_rates"), ("tenants", "0012_free_organizations")]
    operations = [migrations.RunSQL([COUNT], "DROP FUNCTION billing_count_free_organizations(uuid)")]
