-- What the models of `billing` cannot describe. tests/released/test_account_data.py compares the result with released databases.

-- Functions
CREATE FUNCTION billing_count_free_organizations(account uuid) RETURNS bigint
    LANGUAGE sql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'public'
    AS $$
    SELECT count(*) FROM (
        SELECT organization_id FROM tenants_membership WHERE user_id = account AND role = 'owner'
        UNION SELECT id FROM tenants_organization WHERE first_owner_id = account
    ) AS own
    LEFT JOIN billing_subscription USING (organization_id)
    WHERE coalesce(plan_id, 'free') = 'free'
$$;

CREATE FUNCTION billing_freeze_book() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    RAISE integrity_constraint_violation USING MESSAGE = 'A published price book cannot change.';
END $$;

CREATE FUNCTION billing_freeze_price() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF (
        SELECT count(published_at) > 0
        FROM (SELECT published_at FROM billing_pricebook WHERE id IN (OLD.book_id, NEW.book_id) FOR SHARE) AS books
    ) THEN
        RAISE integrity_constraint_violation USING MESSAGE = 'A published price book cannot change.';
    END IF;
    RETURN NULL;
END $$;

CREATE FUNCTION billing_keep_subscription() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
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

CREATE FUNCTION billing_lock_resource(resource uuid) RETURNS timestamp with time zone
    LANGUAGE plpgsql
    AS $$
BEGIN
    PERFORM pg_advisory_xact_lock_shared('billing_closedperiod'::regclass::oid::bigint);
    PERFORM FROM billing_resource WHERE id = resource FOR NO KEY UPDATE;
    RETURN greatest(
        date_trunc('second', statement_timestamp(), 'UTC'),
        (SELECT max(month) + interval '1 month' FROM billing_closedperiod) AT TIME ZONE 'UTC'
    );
END $$;

CREATE FUNCTION billing_refuse_final_invoice() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    RAISE integrity_constraint_violation USING MESSAGE = OLD.number || ' is final. Issue a credit note instead.';
END $$;

CREATE FUNCTION billing_refuse_final_line() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF (SELECT number FROM billing_invoice WHERE id = NEW.invoice_id) <> ''
        OR (TG_OP <> 'INSERT' AND (SELECT number FROM billing_invoice WHERE id = OLD.invoice_id) <> '') THEN
        RAISE integrity_constraint_violation USING MESSAGE = 'This invoice is final. Issue a credit note instead.';
    END IF;
    RETURN coalesce(NEW, OLD);
END $$;

CREATE FUNCTION billing_set_level(resource uuid, of_meter text, new_size text, new_level bigint, ends timestamp with time zone) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    at timestamptz := billing_lock_resource(resource);
BEGIN
    ends := date_trunc('second', ends, 'UTC');
    -- The clock may have gone back, and spans must not overlap.
    SELECT greatest(at, max(since)) INTO at FROM billing_usagespan WHERE resource_id = resource AND meter = of_meter;
    IF EXISTS (
        SELECT FROM billing_usagespan WHERE resource_id = resource AND meter = of_meter
            AND (size, level, until) IS NOT DISTINCT FROM (new_size, new_level, ends)
    ) THEN
        RETURN;
    END IF;
    DELETE FROM billing_usagespan WHERE resource_id = resource AND meter = of_meter AND since = at;
    UPDATE billing_usagespan SET until = at
    WHERE resource_id = resource AND meter = of_meter AND (until IS NULL OR until > at);
    INSERT INTO billing_usagespan (organization_id, resource_id, meter, size, level, since, until)
    SELECT organization_id, id, of_meter, new_size, new_level, at, ends FROM billing_resource
    WHERE id = resource AND new_level > 0 AND (ends IS NULL OR ends > at);
END $$;

CREATE FUNCTION billing_track_gaps(resource uuid, is_running boolean, is_gone boolean) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    at timestamptz := billing_lock_resource(resource);
BEGIN
    IF is_running THEN
        INSERT INTO billing_instancegap (organization_id, resource_id, since)
        SELECT organization_id, id, at FROM billing_resource
        WHERE id = resource
            AND NOT EXISTS (SELECT FROM billing_instancegap WHERE resource_id = resource AND until IS NULL);
        RETURN;
    END IF;
    DELETE FROM billing_instancegap WHERE resource_id = resource AND until IS NULL AND since >= at;
    UPDATE billing_instancegap SET until = coalesce(until, at), is_lost = is_gone
    WHERE resource_id = resource AND NOT is_lost;
END $$;

-- Triggers
CREATE TRIGGER billing_invoice_final BEFORE DELETE OR UPDATE ON billing_invoice
    FOR EACH ROW
    WHEN (((old.number)::text <> ''::text))
    EXECUTE FUNCTION billing_refuse_final_invoice();
CREATE TRIGGER billing_invoiceline_final BEFORE INSERT OR DELETE OR UPDATE ON billing_invoiceline
    FOR EACH ROW
    EXECUTE FUNCTION billing_refuse_final_line();
CREATE TRIGGER freeze_published AFTER INSERT OR DELETE OR UPDATE ON billing_price
    FOR EACH ROW
    EXECUTE FUNCTION billing_freeze_price();
CREATE TRIGGER freeze_published BEFORE DELETE OR UPDATE ON billing_pricebook
    FOR EACH ROW
    WHEN ((old.published_at IS NOT NULL))
    EXECUTE FUNCTION billing_freeze_book();
CREATE TRIGGER keep_history AFTER INSERT OR DELETE OR UPDATE ON billing_subscription
    FOR EACH ROW
    EXECUTE FUNCTION billing_keep_subscription();

-- Row-level security
ALTER TABLE billing_adjustment ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_adjustment_app ON billing_adjustment TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY billing_adjustment_system ON billing_adjustment TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_billingaccount ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_billingaccount_app ON billing_billingaccount TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY billing_billingaccount_system ON billing_billingaccount TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_budget ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_budget_app ON billing_budget TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY billing_budget_system ON billing_budget TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_budgetthreshold ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_budgetthreshold_app ON billing_budgetthreshold TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY billing_budgetthreshold_system ON billing_budgetthreshold TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_coupon ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_coupon_presented ON billing_coupon TO flowplane_app
    USING ((('coupon:'::text || (code)::text) = current_setting('flowplane.presented'::text, true)));
CREATE POLICY billing_coupon_redeemed ON billing_coupon FOR SELECT TO flowplane_app
    USING ((EXISTS ( SELECT
   FROM billing_redemption
  WHERE (billing_redemption.coupon_id = billing_coupon.id))));
CREATE POLICY billing_coupon_system ON billing_coupon TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_foldedusage ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_foldedusage_app ON billing_foldedusage TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY billing_foldedusage_system ON billing_foldedusage TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_instancecount ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_instancecount_app ON billing_instancecount TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY billing_instancecount_system ON billing_instancecount TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_instancecounter ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_instancecounter_app ON billing_instancecounter TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY billing_instancecounter_system ON billing_instancecounter TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_instancegap ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_instancegap_app ON billing_instancegap TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY billing_instancegap_system ON billing_instancegap TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_invoice ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_invoice_app ON billing_invoice TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY billing_invoice_system ON billing_invoice TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_invoiceline ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_invoiceline_app ON billing_invoiceline TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY billing_invoiceline_system ON billing_invoiceline TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_latecount ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_latecount_app ON billing_latecount TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY billing_latecount_system ON billing_latecount TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_limitexception ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_limitexception_app ON billing_limitexception TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY billing_limitexception_system ON billing_limitexception TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_pastsubscription ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_pastsubscription_app ON billing_pastsubscription TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY billing_pastsubscription_system ON billing_pastsubscription TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_payer ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_payer_app ON billing_payer TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY billing_payer_event_read ON billing_payer FOR SELECT TO flowplane_app
    USING (((customer_id)::text = NULLIF(current_setting('flowplane.presented'::text, true), ''::text)));
CREATE POLICY billing_payer_event_write ON billing_payer FOR UPDATE TO flowplane_app
    USING (((customer_id)::text = NULLIF(current_setting('flowplane.presented'::text, true), ''::text)));
CREATE POLICY billing_payer_system ON billing_payer TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_payment ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_payment_app ON billing_payment TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY billing_payment_event_read ON billing_payment FOR SELECT TO flowplane_app
    USING (((provider_id)::text = NULLIF(current_setting('flowplane.presented'::text, true), ''::text)));
CREATE POLICY billing_payment_system ON billing_payment TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_price ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_price_app ON billing_price TO flowplane_app
    USING ((EXISTS ( SELECT
   FROM billing_pricebook book
  WHERE (book.id = billing_price.book_id))));
CREATE POLICY billing_price_system ON billing_price TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_pricebook ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_pricebook_app ON billing_pricebook TO flowplane_app
    USING (((published_at IS NOT NULL) AND ((organization_id IS NULL) OR (organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))));
CREATE POLICY billing_pricebook_system ON billing_pricebook TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_receivable ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_receivable_app ON billing_receivable TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY billing_receivable_system ON billing_receivable TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_redemption ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_redemption_app ON billing_redemption TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY billing_redemption_from_now ON billing_redemption AS RESTRICTIVE FOR INSERT TO flowplane_app
    WITH CHECK ((((since >= date_trunc('second'::text, now())) AND (since <= clock_timestamp())) AND (until = (since + ( SELECT make_interval(months => (billing_coupon.months)::integer) AS make_interval
   FROM billing_coupon
  WHERE (billing_coupon.id = billing_redemption.coupon_id))))));
CREATE POLICY billing_redemption_system ON billing_redemption TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_resource ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_resource_app ON billing_resource TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY billing_resource_system ON billing_resource TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_subscription ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_subscription_app ON billing_subscription TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY billing_subscription_system ON billing_subscription TO flowplane_system USING (true) WITH CHECK (true);

ALTER TABLE billing_usagespan ENABLE ROW LEVEL SECURITY;
CREATE POLICY billing_usagespan_app ON billing_usagespan TO flowplane_app
    USING ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid))
    WITH CHECK ((organization_id = (NULLIF(current_setting('flowplane.organization'::text, true), ''::text))::uuid));
CREATE POLICY billing_usagespan_system ON billing_usagespan TO flowplane_system USING (true) WITH CHECK (true);

-- Rights. Both roles get all rights on a new table by default.
REVOKE INSERT, UPDATE, DELETE ON billing_adjustment FROM flowplane_app;
REVOKE UPDATE, DELETE ON billing_billingaccount FROM flowplane_app;
GRANT UPDATE(legal_name) ON TABLE billing_billingaccount TO flowplane_app;
GRANT UPDATE(street) ON TABLE billing_billingaccount TO flowplane_app;
GRANT UPDATE(postcode) ON TABLE billing_billingaccount TO flowplane_app;
GRANT UPDATE(city) ON TABLE billing_billingaccount TO flowplane_app;
GRANT UPDATE(country) ON TABLE billing_billingaccount TO flowplane_app;
GRANT UPDATE(vat_id) ON TABLE billing_billingaccount TO flowplane_app;
GRANT UPDATE(email) ON TABLE billing_billingaccount TO flowplane_app;
GRANT UPDATE(reference) ON TABLE billing_billingaccount TO flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_closedperiod FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_coupon FROM flowplane_app;
GRANT UPDATE(redemption_count) ON TABLE billing_coupon TO flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_draftprogress FROM flowplane_app;
REVOKE SELECT, INSERT, UPDATE, DELETE ON billing_exchangerate FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_foldedusage FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_instancecount FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_instancecounter FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_instancegap FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_invoice FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_invoiceline FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_latecount FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_limitexception FROM flowplane_app;
REVOKE SELECT, INSERT, UPDATE, DELETE ON billing_numberseries FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_pastsubscription FROM flowplane_app;
REVOKE UPDATE, DELETE ON billing_payer FROM flowplane_app;
GRANT UPDATE(customer_id) ON TABLE billing_payer TO flowplane_app;
GRANT UPDATE(requested_at) ON TABLE billing_payer TO flowplane_app;
GRANT UPDATE(due_at) ON TABLE billing_payer TO flowplane_app;
GRANT UPDATE(account) ON TABLE billing_payer TO flowplane_app;
GRANT UPDATE(checkout_id) ON TABLE billing_payer TO flowplane_app;
GRANT UPDATE(checkout_invoice) ON TABLE billing_payer TO flowplane_app;
GRANT UPDATE(livemode) ON TABLE billing_payer TO flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_payment FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_plan FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_price FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_pricebook FROM flowplane_app;
REVOKE UPDATE, DELETE ON billing_providerevent FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_receivable FROM flowplane_app;
REVOKE UPDATE, DELETE ON billing_redemption FROM flowplane_app;
REVOKE SELECT, INSERT, UPDATE, DELETE ON billing_regioncost FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_resource FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_seller FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_subscription FROM flowplane_app;
REVOKE SELECT, INSERT, UPDATE, DELETE ON billing_unannouncedinvoice FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_usagespan FROM flowplane_app;
REVOKE INSERT, UPDATE, DELETE ON billing_vatrate FROM flowplane_app;
