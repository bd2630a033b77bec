-- Writes usage as spans of time. These functions run with their caller's rights, so the web role cannot write with
-- them. provisioning/models/database/metering.sql decides what a cluster uses.

-- Locks a resource, and keeps periods from closing until the transaction ends. Returns the time at which a change takes
-- effect: now, or the end of the closed periods if that is later.
CREATE FUNCTION billing_lock_resource(resource uuid) RETURNS timestamptz
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_advisory_xact_lock_shared('billing_closedperiod'::regclass::oid::bigint);
    PERFORM FROM billing_resource WHERE id = resource FOR NO KEY UPDATE;
    RETURN greatest(
        date_trunc('second', statement_timestamp(), 'UTC'),
        (SELECT max(month) + interval '1 month' FROM billing_closedperiod) AT TIME ZONE 'UTC'
    );
END $$;

-- From now on the resource uses this level of the meter, until `ends` if that is given. The level 0 has no span.
CREATE FUNCTION billing_set_level(resource uuid, of_meter text, new_size text, new_level bigint, ends timestamptz)
RETURNS void LANGUAGE plpgsql AS $$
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

-- Running time is a gap until a reading of the started instances covers it. What is unread when the resource is gone is
-- lost.
CREATE FUNCTION billing_track_gaps(resource uuid, is_running boolean, is_gone boolean) RETURNS void
LANGUAGE plpgsql AS $$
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
