-- What must hold for members, whichever code changes them.

-- An organization has exactly one owner. A unique index allows no second one, and this allows no commit without one,
-- unless the organization is deleted or closed.
-- SECURITY DEFINER: the question must be answered about all rows, whoever's transaction it is.
CREATE FUNCTION tenants_require_owner() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM tenants_membership WHERE organization_id = OLD.organization_id AND role = 'owner')
        AND EXISTS (SELECT FROM tenants_organization WHERE id = OLD.organization_id)
        AND NOT EXISTS (SELECT FROM tenants_closure WHERE organization_id = OLD.organization_id AND state = 'completed')
    THEN
        RAISE EXCEPTION 'organization % would be without an owner', OLD.organization_id
            USING ERRCODE = 'integrity_constraint_violation', CONSTRAINT = 'membership_owner_stays';
    END IF;
    RETURN NULL;
END $$;

-- It waits for the commit, because a transfer of ownership changes two rows.
CREATE CONSTRAINT TRIGGER membership_owner_stays
    AFTER DELETE OR UPDATE ON tenants_membership
    DEFERRABLE INITIALLY DEFERRED
    FOR EACH ROW WHEN (OLD.role = 'owner')
    EXECUTE FUNCTION tenants_require_owner();

-- Sets `group_limits` to the clusters and stages of all the member's limited groups, whatever a statement writes there.
CREATE FUNCTION tenants_unite_group_limits() RETURNS trigger
LANGUAGE plpgsql SET search_path = public AS $$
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

CREATE TRIGGER membership_group_limits
    BEFORE INSERT OR UPDATE OF group_limits ON tenants_membership
    FOR EACH ROW
    EXECUTE FUNCTION tenants_unite_group_limits();

-- Fires the trigger above for a member who joins or leaves a group.
CREATE FUNCTION tenants_refresh_group_limits() RETURNS trigger
LANGUAGE plpgsql SET search_path = public AS $$
BEGIN
    -- Wait for a change of the group's limits, which cannot see this member yet.
    PERFORM FROM tenants_membergroup WHERE id = NEW.group_id FOR SHARE;
    UPDATE tenants_membership SET group_limits = group_limits WHERE id IN (OLD.membership_id, NEW.membership_id);
    RETURN NULL;
END
$$;

CREATE TRIGGER group_member_limits
    AFTER INSERT OR DELETE OR UPDATE ON tenants_groupmember
    FOR EACH ROW
    EXECUTE FUNCTION tenants_refresh_group_limits();

-- Ends an account's logins when its password changes, or when it is deactivated or begins to close.
-- SECURITY DEFINER: a password changes outside every organization's scope.
CREATE FUNCTION tenants_end_logins() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = public, pg_temp AS $$
BEGIN
    DELETE FROM tenants_login WHERE membership_id IN (SELECT id FROM tenants_membership WHERE user_id = NEW.id);
    RETURN NULL;
END
$$;

CREATE TRIGGER user_ends_logins
    AFTER UPDATE ON tenants_user
    FOR EACH ROW WHEN (NEW.password <> OLD.password OR NOT NEW.is_active OR NEW.closes_at IS NOT NULL)
    EXECUTE FUNCTION tenants_end_logins();
