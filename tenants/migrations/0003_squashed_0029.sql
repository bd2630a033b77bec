-- What the models of `tenants` cannot describe. tests/released/test_account_data.py compares the result with released databases.

-- Foreign keys that act on a deletion, which Django's do not.
ALTER TABLE ONLY tenants_groupmember
    ADD CONSTRAINT group_member_of_membership FOREIGN KEY (membership_id) REFERENCES tenants_membership(id) ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY tenants_login
    ADD CONSTRAINT login_of_membership FOREIGN KEY (membership_id) REFERENCES tenants_membership(id) ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE ONLY tenants_login
    ADD CONSTRAINT login_with_factor FOREIGN KEY (factor_id) REFERENCES mfa_authenticator(id) ON DELETE SET NULL DEFERRABLE INITIALLY DEFERRED;

-- Functions
CREATE FUNCTION tenants_pseudonym(principal text) RETURNS text
    LANGUAGE sql IMMUTABLE
    AS $$
    SELECT 'closed-' || left(principal, 8)
$$;

CREATE FUNCTION tenants_address_pattern(account uuid) RETURNS text
    LANGUAGE sql STABLE
    AS $$
    SELECT '(?<![[:alnum:]._+''-])('
        || coalesce(string_agg(DISTINCT regexp_replace(spelling, '([[:punct:]])', '\\\1', 'g'), '|'), '(?!)')
        || ')(?![[:alnum:]-]|[.][[:alnum:]])'
    FROM (
        SELECT email FROM tenants_user WHERE id = account
        UNION SELECT email FROM account_emailaddress WHERE user_id = account AND verified
        UNION SELECT changes -> 'email' ->> 1 FROM tenants_auditevent
            WHERE target_id = account::text AND action IN ('account.created', 'account.address_confirmed')
        EXCEPT SELECT email FROM account_emailaddress WHERE user_id <> account AND verified
    ) AS own, LATERAL (VALUES (email), (left(substr(to_json(email)::text, 2), -1))) AS spellings (spelling)
$$;

CREATE FUNCTION tenants_end_logins() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'public', 'pg_temp'
    AS $$
BEGIN
    DELETE FROM tenants_login WHERE membership_id IN (SELECT id FROM tenants_membership WHERE user_id = NEW.id);
    RETURN NULL;
END
$$;

CREATE FUNCTION tenants_oldest_open_transaction() RETURNS timestamp with time zone
    LANGUAGE sql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
    SELECT pg_stat_clear_snapshot();
    SELECT least(statement_timestamp(), min(xact_start)) FROM pg_stat_activity
    WHERE datname = current_database() AND pid <> pg_backend_pid()
        AND backend_type = 'client backend' AND application_name <> 'pg_dump'
$$;

CREATE FUNCTION tenants_pseudonymize_audit(closure_id uuid) RETURNS bigint
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public', 'pg_temp'
    AS $$
DECLARE
    closure tenants_closure;
    account text;
    pattern text;
    changed bigint;
BEGIN
    SELECT * INTO STRICT closure FROM tenants_closure WHERE id = closure_id AND state = 'completed';
    IF closure.organization_id IS NOT NULL THEN
        UPDATE tenants_auditevent SET changes = '{}', source_address = '', request_id = '', actor_label = CASE
            WHEN actor_kind IN ('operator', 'system') THEN actor_label ELSE tenants_pseudonym(actor_id) END
        WHERE organization_id = closure.organization_id;
    ELSE
        account := closure.account_id;
        pattern := tenants_address_pattern(closure.account_id);
        UPDATE tenants_auditevent SET
            actor_label = CASE WHEN actor_id = account THEN tenants_pseudonym(account) ELSE actor_label END,
            source_address = CASE WHEN actor_id = account THEN '' ELSE source_address END,
            request_id = CASE WHEN actor_id = account THEN '' ELSE request_id END,
            changes = CASE WHEN target_id = account THEN '{}'
                ELSE regexp_replace(changes::text, pattern, tenants_pseudonym(account), 'gi')::jsonb END
        WHERE account IN (actor_id, target_id) OR (strpos(changes::text, '@') > 0 AND changes::text ~* pattern);
    END IF;
    GET DIAGNOSTICS changed = ROW_COUNT;
    RETURN changed;
END $$;

CREATE FUNCTION tenants_refresh_group_limits() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'public'
    AS $$
BEGIN
    -- Wait for a change of the group's limits, which cannot see this member yet.
    PERFORM FROM tenants_membergroup WHERE id = NEW.group_id FOR SHARE;
    UPDATE tenants_membership SET group_limits = group_limits WHERE id IN (OLD.membership_id, NEW.membership_id);
    RETURN NULL;
END
$$;

CREATE OR REPLACE FUNCTION tenants_require_owner() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public', 'pg_temp'
    AS $$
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

CREATE FUNCTION tenants_unite_group_limits() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'public'
    AS $_$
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
$_$;

-- Triggers
CREATE TRIGGER group_member_limits AFTER INSERT OR DELETE OR UPDATE ON tenants_groupmember
    FOR EACH ROW
    EXECUTE FUNCTION tenants_refresh_group_limits();
CREATE TRIGGER membership_group_limits BEFORE INSERT OR UPDATE OF group_limits ON tenants_membership
    FOR EACH ROW
    EXECUTE FUNCTION tenants_unite_group_limits();
CREATE TRIGGER user_ends_logins AFTER UPDATE ON tenants_user
    FOR EACH ROW
    WHEN ((((new.password)::text <> (old.password)::text) OR (NOT new.is_active) OR (new.closes_at IS NOT NULL)))
    EXECUTE FUNCTION tenants_end_logins();

-- Row-level security
ALTER TABLE tenants_closure ENABLE ROW LEVEL SECURITY;
CREATE POLICY tenants_closure_made ON tenants_closure FOR INSERT TO flowplane_app
    WITH CHECK ((((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid) OR (account_id = (NULLIF(current_setting('flowplane.user'::text, true), ''::text))::uuid)) AND ((state)::text = 'scheduled'::text) AND (NOT is_by_operator)));
CREATE POLICY tenants_closure_removed ON tenants_closure FOR DELETE TO flowplane_app
    USING ((((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid) OR (account_id = (NULLIF(current_setting('flowplane.user'::text, true), ''::text))::uuid)) AND ((state)::text = 'scheduled'::text) AND (NOT is_by_operator)));
CREATE POLICY tenants_closure_seen ON tenants_closure FOR SELECT TO flowplane_app
    USING (((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid) OR (account_id = (NULLIF(current_setting('flowplane.user'::text, true), ''::text))::uuid) OR ((id)::text = current_setting('flowplane.presented'::text, true))));
CREATE POLICY tenants_closure_system ON tenants_closure TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE tenants_domain ENABLE ROW LEVEL SECURITY;
CREATE POLICY tenants_domain_changed ON tenants_domain FOR UPDATE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_domain_made ON tenants_domain FOR INSERT TO flowplane_app
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_domain_removed ON tenants_domain FOR DELETE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_domain_seen ON tenants_domain FOR SELECT TO flowplane_app
    USING (((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid) OR ((verified_at IS NOT NULL) AND (('@'::text || (name)::text) = NULLIF(current_setting('flowplane.presented'::text, true), ''::text)))));
CREATE POLICY tenants_domain_system ON tenants_domain TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE tenants_formermember ENABLE ROW LEVEL SECURITY;
CREATE POLICY tenants_formermember_changed ON tenants_formermember FOR UPDATE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_formermember_made ON tenants_formermember FOR INSERT TO flowplane_app
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_formermember_removed ON tenants_formermember FOR DELETE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_formermember_seen ON tenants_formermember FOR SELECT TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_formermember_system ON tenants_formermember TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE tenants_groupmember ENABLE ROW LEVEL SECURITY;
CREATE POLICY tenants_groupmember_changed ON tenants_groupmember FOR UPDATE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_groupmember_made ON tenants_groupmember FOR INSERT TO flowplane_app
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_groupmember_removed ON tenants_groupmember FOR DELETE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_groupmember_seen ON tenants_groupmember FOR SELECT TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_groupmember_system ON tenants_groupmember TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE tenants_identityprovider ENABLE ROW LEVEL SECURITY;
CREATE POLICY tenants_identityprovider_changed ON tenants_identityprovider FOR UPDATE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_identityprovider_made ON tenants_identityprovider FOR INSERT TO flowplane_app
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_identityprovider_removed ON tenants_identityprovider FOR DELETE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_identityprovider_seen ON tenants_identityprovider FOR SELECT TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_identityprovider_system ON tenants_identityprovider TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE tenants_login ENABLE ROW LEVEL SECURITY;
CREATE POLICY tenants_login_changed ON tenants_login FOR UPDATE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_login_made ON tenants_login FOR INSERT TO flowplane_app
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_login_removed ON tenants_login FOR DELETE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_login_seen ON tenants_login FOR SELECT TO flowplane_app
    USING (((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid) OR ((family_digest)::text = NULLIF(current_setting('flowplane.presented'::text, true), ''::text))));
CREATE POLICY tenants_login_system ON tenants_login TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE tenants_membergroup ENABLE ROW LEVEL SECURITY;
CREATE POLICY tenants_membergroup_changed ON tenants_membergroup FOR UPDATE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_membergroup_made ON tenants_membergroup FOR INSERT TO flowplane_app
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_membergroup_removed ON tenants_membergroup FOR DELETE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_membergroup_seen ON tenants_membergroup FOR SELECT TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_membergroup_system ON tenants_membergroup TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE tenants_scimtoken ENABLE ROW LEVEL SECURITY;
CREATE POLICY tenants_scimtoken_changed ON tenants_scimtoken FOR UPDATE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_scimtoken_made ON tenants_scimtoken FOR INSERT TO flowplane_app
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_scimtoken_removed ON tenants_scimtoken FOR DELETE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_scimtoken_seen ON tenants_scimtoken FOR SELECT TO flowplane_app
    USING (((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid) OR ((digest)::text = NULLIF(current_setting('flowplane.presented'::text, true), ''::text))));
CREATE POLICY tenants_scimtoken_system ON tenants_scimtoken TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE tenants_scimuser ENABLE ROW LEVEL SECURITY;
CREATE POLICY tenants_scimuser_changed ON tenants_scimuser FOR UPDATE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_scimuser_made ON tenants_scimuser FOR INSERT TO flowplane_app
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_scimuser_removed ON tenants_scimuser FOR DELETE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_scimuser_seen ON tenants_scimuser FOR SELECT TO flowplane_app
    USING (((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid) OR (user_id = (NULLIF(current_setting('flowplane.user'::text, true), ''::text))::uuid)));
CREATE POLICY tenants_scimuser_system ON tenants_scimuser TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE tenants_trustrule ENABLE ROW LEVEL SECURITY;
CREATE POLICY tenants_trustrule_changed ON tenants_trustrule FOR UPDATE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_trustrule_made ON tenants_trustrule FOR INSERT TO flowplane_app
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_trustrule_removed ON tenants_trustrule FOR DELETE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_trustrule_seen ON tenants_trustrule FOR SELECT TO flowplane_app
    USING (((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid) OR (EXISTS ( SELECT
   FROM tenants_credentialsecret
  WHERE (tenants_credentialsecret.id = tenants_trustrule.stand_in_id)))));
CREATE POLICY tenants_trustrule_system ON tenants_trustrule TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE tenants_webhook ENABLE ROW LEVEL SECURITY;
CREATE POLICY tenants_webhook_changed ON tenants_webhook FOR UPDATE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_webhook_made ON tenants_webhook FOR INSERT TO flowplane_app
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_webhook_removed ON tenants_webhook FOR DELETE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_webhook_seen ON tenants_webhook FOR SELECT TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_webhook_system ON tenants_webhook TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE tenants_webhookdelivery ENABLE ROW LEVEL SECURITY;
CREATE POLICY tenants_webhookdelivery_changed ON tenants_webhookdelivery FOR UPDATE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_webhookdelivery_made ON tenants_webhookdelivery FOR INSERT TO flowplane_app
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_webhookdelivery_removed ON tenants_webhookdelivery FOR DELETE TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_webhookdelivery_seen ON tenants_webhookdelivery FOR SELECT TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY tenants_webhookdelivery_system ON tenants_webhookdelivery TO flowplane_system USING (true) WITH CHECK (true);

CREATE POLICY tenants_invitation_invited ON tenants_invitation FOR SELECT TO flowplane_app
    USING (((email)::text IN ( SELECT lower((account_emailaddress.email)::text) AS lower
   FROM account_emailaddress
  WHERE (account_emailaddress.verified AND (account_emailaddress.user_id = (NULLIF(current_setting('flowplane.user'::text, true), ''::text))::uuid)))));

-- Rights. Both roles get all rights on a new table by default.
REVOKE ALL ON FUNCTION tenants_pseudonymize_audit(closure_id uuid) FROM PUBLIC;
GRANT ALL ON FUNCTION tenants_pseudonymize_audit(closure_id uuid) TO flowplane_system;
REVOKE UPDATE ON tenants_closure FROM flowplane_app;
REVOKE SELECT, INSERT, UPDATE ON tenants_operatortoken FROM flowplane_app;
GRANT SELECT(owner_id) ON TABLE tenants_operatortoken TO flowplane_app;
