-- Which plan an organization has, and has had.

-- Records the plan and the trial that a change ends, because past days are priced by them. A change may have waited for
-- the row's lock, so only the clock's time keeps the changes in order.
CREATE FUNCTION billing_keep_subscription() RETURNS trigger
LANGUAGE plpgsql AS $$
BEGIN
    IF TG_OP = 'INSERT' THEN
        INSERT INTO billing_pastsubscription (organization_id, until)
        VALUES (NEW.organization_id, date_trunc('second', NEW.created_at));
    ELSIF TG_OP = 'DELETE' OR (OLD.plan_id, OLD.trial_until) IS DISTINCT FROM (NEW.plan_id, NEW.trial_until) THEN
        INSERT INTO billing_pastsubscription (organization_id, plan_id, trial_until, until)
        VALUES (OLD.organization_id, OLD.plan_id, OLD.trial_until, date_trunc('second', clock_timestamp()));
    END IF;
    RETURN NULL;
END $$;

CREATE TRIGGER keep_history
    AFTER INSERT OR DELETE OR UPDATE ON billing_subscription
    FOR EACH ROW
    EXECUTE FUNCTION billing_keep_subscription();

-- Puts the request's organization on a plan that is offered.
-- SECURITY DEFINER: the web role cannot write subscriptions, so it can give itself neither a trial nor another plan.
CREATE FUNCTION billing_choose_plan(chosen text) RETURNS void
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, public AS $$
    INSERT INTO billing_subscription (id, organization_id, plan_id)
    VALUES (
        gen_random_uuid(),
        current_setting('flowplane.organization')::uuid,
        (SELECT slug FROM billing_plan WHERE slug = chosen AND is_offered)
    )
    ON CONFLICT (organization_id) DO UPDATE SET plan_id = excluded.plan_id
$$;

-- Counts the organizations on the free plan that an account owns or has created.
-- SECURITY DEFINER: a request sees only the subscription of its own organization.
CREATE FUNCTION billing_count_free_organizations(account uuid) RETURNS bigint
LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, public AS $$
    SELECT count(*) FROM (
        SELECT organization_id FROM tenants_membership WHERE user_id = account AND role = 'owner'
        UNION SELECT id FROM tenants_organization WHERE first_owner_id = account
    ) AS own
    LEFT JOIN billing_subscription USING (organization_id)
    WHERE coalesce(plan_id, 'free') = 'free'
$$;
