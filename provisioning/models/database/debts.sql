-- What the web process may learn about the debts of other organizations.

-- Returns whether this organization's owner has a case of debt in another organization.
-- SECURITY DEFINER: the web role sees only its own organization's cases, and learns no more than this.
CREATE FUNCTION provisioning_owner_has_debt(asking uuid) RETURNS boolean
LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, public AS $$
    SELECT EXISTS (
        SELECT FROM provisioning_sanctioncase AS debt
        JOIN tenants_membership AS member ON member.user_id = debt.owner_id AND member.role = 'owner'
        WHERE member.organization_id = asking AND debt.organization_id <> asking
    )
$$;
