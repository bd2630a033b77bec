-- An invoice with a number never changes, and every change of a payment leaves a posting.

-- Refuses to change or delete an invoice that has its number.
CREATE FUNCTION billing_refuse_final_invoice() RETURNS trigger
LANGUAGE plpgsql AS $$
BEGIN
    RAISE integrity_constraint_violation USING MESSAGE = OLD.number || ' is final. Issue a credit note instead.';
END $$;

CREATE TRIGGER billing_invoice_final
    BEFORE DELETE OR UPDATE ON billing_invoice
    FOR EACH ROW WHEN (OLD.number <> '')
    EXECUTE FUNCTION billing_refuse_final_invoice();

-- Refuses to add, change or delete a line of such an invoice.
CREATE FUNCTION billing_refuse_final_line() RETURNS trigger
LANGUAGE plpgsql AS $$
BEGIN
    IF (SELECT number FROM billing_invoice WHERE id = NEW.invoice_id) <> ''
        OR (TG_OP <> 'INSERT' AND (SELECT number FROM billing_invoice WHERE id = OLD.invoice_id) <> '') THEN
        RAISE integrity_constraint_violation USING MESSAGE = 'This invoice is final. Issue a credit note instead.';
    END IF;
    RETURN coalesce(NEW, OLD);
END $$;

CREATE TRIGGER billing_invoiceline_final
    BEFORE INSERT OR DELETE OR UPDATE ON billing_invoiceline
    FOR EACH ROW
    EXECUTE FUNCTION billing_refuse_final_line();

-- Posts the difference that a change of a payment makes to each invoice. Only a payment that has succeeded counts.
CREATE FUNCTION billing_post_payment() RETURNS trigger
LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO billing_paymentposting (organization_id, payment_id, invoice_id, amount, is_move, posted_at)
    SELECT NEW.organization_id, NEW.id, invoice_id, sum(amount), coalesce(OLD.invoice_id <> NEW.invoice_id, false),
        greatest(NEW.created_at, statement_timestamp())
    FROM (VALUES (OLD.invoice_id, -OLD.amount, OLD.outcome), (NEW.invoice_id, NEW.amount, NEW.outcome))
        AS sides (invoice_id, amount, outcome)
    WHERE outcome = 'succeeded'
    GROUP BY invoice_id HAVING sum(amount) <> 0 ORDER BY invoice_id = NEW.invoice_id;
    RETURN NULL;
END $$;

CREATE TRIGGER post_payment
    AFTER INSERT OR UPDATE ON billing_payment
    FOR EACH ROW
    EXECUTE FUNCTION billing_post_payment();
