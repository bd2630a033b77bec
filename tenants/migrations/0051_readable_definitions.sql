-- Written by `make migrations`. The current definitions are in tenants/models/database/.

SET LOCAL check_function_bodies = off;

CREATE OR REPLACE FUNCTION public.tenants_require_owner()
 RETURNS trigger
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'public', 'pg_temp'
AS $function$
BEGIN
    IF NOT EXISTS (SELECT FROM tenants_membership WHERE organization_id = OLD.organization_id AND role = 'owner')
        AND EXISTS (SELECT FROM tenants_organization WHERE id = OLD.organization_id)
        AND NOT EXISTS (SELECT FROM tenants_closure WHERE organization_id = OLD.organization_id AND state = 'completed')
    THEN
        RAISE EXCEPTION 'organization % would be without an owner', OLD.organization_id
            USING ERRCODE = 'integrity_constraint_violation', CONSTRAINT = 'membership_owner_stays';
    END IF;
    RETURN NULL;
END $function$;
REVOKE EXECUTE ON ROUTINE tenants_require_owner() FROM PUBLIC, flowplane_app, flowplane_system;
GRANT EXECUTE ON ROUTINE tenants_require_owner() TO PUBLIC;
