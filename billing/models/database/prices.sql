-- A published price book never changes.

-- Refuses to change or delete a published book.
CREATE FUNCTION billing_freeze_book() RETURNS trigger
LANGUAGE plpgsql AS $$
BEGIN
    RAISE integrity_constraint_violation USING MESSAGE = 'A published price book cannot change.';
END $$;

CREATE TRIGGER freeze_published
    BEFORE DELETE OR UPDATE ON billing_pricebook
    FOR EACH ROW WHEN (OLD.published_at IS NOT NULL)
    EXECUTE FUNCTION billing_freeze_book();

-- Refuses to add, change or delete its prices. The lock on the book makes a change wait for a publication that is under
-- way.
CREATE FUNCTION billing_freeze_price() RETURNS trigger
LANGUAGE plpgsql AS $$
BEGIN
    IF (
        SELECT count(published_at) > 0
        FROM (SELECT published_at FROM billing_pricebook WHERE id IN (OLD.book_id, NEW.book_id) FOR SHARE) AS books
    ) THEN
        RAISE integrity_constraint_violation USING MESSAGE = 'A published price book cannot change.';
    END IF;
    RETURN NULL;
END $$;

CREATE TRIGGER freeze_published
    AFTER INSERT OR DELETE OR UPDATE ON billing_price
    FOR EACH ROW
    EXECUTE FUNCTION billing_freeze_price();
