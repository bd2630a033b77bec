-- The records of an unused cluster's sleep. metering.sql stops its running time.

-- A suspension, a deletion or a lost region ends a sleep, and a new size begins it anew. A sleep that ends is added to
-- `provisioning_slepttime`, for the saving that the console shows. It is also added to `unchecked_sleeps`, until a
-- worker has asked the engine whether a client used it meanwhile.
CREATE FUNCTION provisioning_count_sleep() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp SET timezone = 'UTC' AS $$
DECLARE
    previous jsonb := NEW.unchecked_sleeps -> -1;
    began bigint := floor(extract(epoch FROM OLD.asleep_since));
BEGIN
    IF NEW.lifecycle <> 'running' OR NEW.is_lost THEN
        NEW.asleep_since := NULL;
        NEW.is_asleep := false;
    ELSIF NEW.asleep_since IS NOT NULL AND NEW.plan_type_id <> OLD.plan_type_id THEN
        NEW.asleep_since := statement_timestamp();
    END IF;
    IF OLD.asleep_since IS NULL THEN
        -- The instances were read at that time, and a node that starts another one does not agree to sleep.
        PERFORM billing_lock_resource(NEW.id);
        DELETE FROM billing_instancegap
        WHERE resource_id = NEW.id AND until IS NULL AND since >= date_trunc('second', NEW.asleep_since);
    ELSIF NEW.asleep_since IS DISTINCT FROM OLD.asleep_since AND OLD.asleep_since < statement_timestamp() THEN
        INSERT INTO provisioning_slepttime AS slept (organization_id, cluster_id, month, size, seconds)
        SELECT OLD.organization_id, OLD.id, month, OLD.plan_type_id, extract(
            epoch FROM least(statement_timestamp(), month + interval '1 month') - greatest(OLD.asleep_since, month)
        )
        FROM generate_series(date_trunc('month', OLD.asleep_since), statement_timestamp(), '1 month') AS month
        ON CONFLICT (cluster_id, month, size) DO UPDATE SET seconds = slept.seconds + excluded.seconds;
        -- A rollout begins the sleep anew at each step, which must not lengthen the list.
        IF previous ->> 'size' = OLD.plan_type_id AND (previous -> 'until')::bigint >= began THEN
            began := (previous -> 'since')::bigint;
            NEW.unchecked_sleeps := NEW.unchecked_sleeps - -1;
        END IF;
        NEW.unchecked_sleeps := NEW.unchecked_sleeps || jsonb_build_object(
            'size', OLD.plan_type_id, 'since', began, 'until', floor(extract(epoch FROM statement_timestamp()))
        );
    END IF;
    RETURN NEW;
END $$;

CREATE TRIGGER cluster_sleep_counted
    BEFORE UPDATE OF asleep_since, lifecycle, is_lost, plan_type_id ON provisioning_cluster
    FOR EACH ROW WHEN (OLD.asleep_since IS NOT NULL OR NEW.asleep_since IS NOT NULL)
    EXECUTE FUNCTION provisioning_count_sleep();
