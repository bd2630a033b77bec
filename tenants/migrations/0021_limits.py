"""Limits to clusters or stages.

The database keeps `group_limits`, so no way of changing a group's members can leave it outdated, and a request reads a
member's limits with the membership.
"""

from django.db import migrations, models

FOLLOWS_GROUPS = """
CREATE FUNCTION tenants_unite_group_limits() RETURNS trigger LANGUAGE plpgsql SET search_path = public AS $$
DECLARE
    united jsonb := (
        SELECT jsonb_build_object(
            'clusters', jsonb_path_query_array(jsonb_agg(joined.limits), '$[*].clusters[*]'),
            'stages', jsonb_path_query_array(jsonb_agg(joined.limits), '$[*].stages[*]')
        )
        FROM tenants_groupmember AS place JOIN tenants_membergroup AS joined ON joined.id = place.group_id
        WHERE place.membership_id = NEW.id AND joined.limits IS NOT NULL HAVING count(*) > 0
    );
BEGIN
    -- Losing the last limited group must not open all clusters.
    IF united IS NULL AND NEW.group_limits IS NOT NULL AND NEW.role <> 'owner' THEN
        NEW.limits := COALESCE(NEW.limits, '{"clusters": [], "stages": []}');
    END IF;
    NEW.group_limits := united;
    RETURN NEW;
END
$$;
CREATE TRIGGER membership_group_limits BEFORE INSERT OR UPDATE OF group_limits ON tenants_membership
    FOR EACH ROW EXECUTE FUNCTION tenants_unite_group_limits();

CREATE FUNCTION tenants_refresh_group_limits() RETURNS trigger LANGUAGE plpgsql SET search_path = public AS $$
BEGIN
    -- Wait for a change of the group's limits, which cannot see this member yet.
    PERFORM FROM tenants_membergroup WHERE id = NEW.group_id FOR SHARE;
    UPDATE tenants_membership SET group_limits = group_limits WHERE id IN (OLD.membership_id, NEW.membership_id);
    RETURN NULL;
END
$$;
CREATE TRIGGER group_member_limits AFTER INSERT OR UPDATE OR DELETE ON tenants_groupmember
    FOR EACH ROW EXECUTE FUNCTION tenants_refresh_group_limits();
"""


class Migration(migrations.Migration):
    dependencies = [("tenants", "0020_identity_providers")]

    operations = [
        *(
            migrations.AddField(model, "limits", models.JSONField(editable=False, null=True))
            for model in ("credential", "invitation", "membergroup", "membership")
        ),
        migrations.AddField("membership", "group_limits", models.JSONField(editable=False, null=True)),
        migrations.RunSQL(
            FOLLOWS_GROUPS, "DROP FUNCTION tenants_unite_group_limits, tenants_refresh_group_limits CASCADE"
        ),
    ]
