"""Seed a fleet with its troubles for `tools.bench.operator_pages`. It runs in `manage.py shell`."""

from __future__ import annotations

import time
from typing import Any

import psycopg
from allauth.mfa.totp.internal.auth import TOTP, generate_totp_secret
from django.conf import settings
from django.db import transaction
from django.test import Client

from provisioning.models import Cluster
from provisioning.monitoring.revenue import keep_revenue
from provisioning.monitoring.survey import keep_survey
from provisioning.services.stale_database import advance_sequence
from provisioning.services.starting_prices import publish_starting_prices
from tenants.auth.second_factor import ADDED_FACTOR_KEY
from tenants.models import User
from tools.bench.seeds.installation import fill

# A tenth of the clusters are behind, and a hundredth have each other trouble. The first hundred have more, so that the
# small fleet fills the same tables and pages as the large one.
_TROUBLES = """
CREATE TEMPORARY TABLE fleet AS
SELECT id, organization_id, n, CASE WHEN n <= 50 THEN 0 WHEN n <= 100 THEN n % 10 ELSE n % 100 END AS trouble
FROM (SELECT *, row_number() OVER (ORDER BY id) AS n FROM provisioning_cluster) AS numbered;
INSERT INTO provisioning_release (version, upgrades_from, is_offered) VALUES ('1.5.9', '{}', true);
UPDATE provisioning_cluster AS c SET
    conditions = jsonb_build_array(conditions -> 0, conditions -> 1, conditions -> 3, (conditions -> 2) || CASE trouble
        WHEN 0 THEN '{"status": "False", "message": "The engine''s disk is full."}'::jsonb
        WHEN 1 THEN '{"reason": "ArchiveFailing", "message": "The log is not being archived."}'
        ELSE '{"message": ""}' END),
    exits = (SELECT coalesce(jsonb_agg(jsonb_build_object('node_id', 0, 'run', i, 'cause', 'It was killed.',
        'at', now())), '[]') FROM generate_series(1, 3) AS i WHERE trouble = 2),
    release_id = CASE WHEN n <= 50 OR n % 10 = 3 THEN '1.5.9' ELSE release_id END,
    backup_every_hours = 24
FROM fleet WHERE fleet.id = c.id;
UPDATE provisioning_operation SET kind = 'upgrade', finished_at = now(),
    state = CASE trouble WHEN 4 THEN 'failed' ELSE 'running' END
FROM fleet WHERE cluster_id = fleet.id AND spec_generation = 3 AND trouble IN (4, 5);
INSERT INTO provisioning_backup (id, number, reason, state, release_id, "brokers", partitions, replication_factor,
    created_at, finished_at, error_message, cluster_id, organization_id)
SELECT gen_random_uuid(), 1800000000, 'scheduled', 'completed', '1.5.9', 1, 1, 1, now() - n * interval '1 second',
    now() - (trouble = 6)::int * interval '3 days', '', id, organization_id FROM fleet;
INSERT INTO provisioning_clusterreading (cluster_id, read_at, nodes, memory_mib, cpu_millis, records_per_minute, logs)
SELECT id, now(), '[{"status": "serving", "cpu_millis": 40}]', 90 + n % 300, n * 37 % 211, n * 91 % 5000, '[]'
FROM fleet;
INSERT INTO provisioning_regionday (region_id, day, memory_mib, used_memory_mib, cpu_millis, used_cpu_millis)
SELECT 'local', current_date - i, n * (640 - 3 * i), n * (140 - i), n * (200 - i), n * (100 - i + i % 7)
FROM generate_series(1, 89) AS i, (SELECT max(n) AS n FROM fleet) AS last;
INSERT INTO provisioning_fleetupgrade (id, release_id, from_release, is_rollback, reason, is_urgent, notice_days,
    max_parallel, state, wave, waves, stop_reason, waits_for, lacks_observations)
VALUES (gen_random_uuid(), '1.5.9', '', false, 'A fix', false, 7, 5, 'paused', 1,
    '[{"number": 1, "title": "All", "counts": {"waiting": 1}}]', '', '', false);
INSERT INTO provisioning_wavemember (id, upgrade_id, cluster_id, wave, source, target, status, detail, known_failures)
SELECT gen_random_uuid(), u.id, fleet.id, 1, '1.5.0', '1.5.9', 'waiting', '', 0 FROM fleet, provisioning_fleetupgrade u;
UPDATE provisioning_region SET (total_memory_gib, total_cores) = (SELECT max(n), max(n) / 3 FROM fleet);
"""


def seed(superuser_dsn: str, clusters: int) -> dict[str, Any]:
    """Seed, and do the clock process's work. Return its seconds, an operator's cookie, and ids for the pages."""
    # First, or every organization would get a mail about these prices.
    with transaction.atomic():
        publish_starting_prices(currency=settings.BILLING_CURRENCY)
    with psycopg.connect(superuser_dsn, autocommit=True) as database:
        fill(database, clusters)
        database.execute(_TROUBLES)
        database.execute("VACUUM ANALYZE")
    advance_sequence()
    seconds = {}
    for name, task in (("revenue", keep_revenue), ("survey", keep_survey)):
        started = time.perf_counter()
        task()
        seconds[name] = time.perf_counter() - started
    row = Cluster.objects.exclude(exits=[]).earliest("pk")
    return {"cookie": _sign_in(), "cluster": str(row.pk), "organization": str(row.organization_id), **seconds}


def _sign_in() -> str:
    user, client = User.objects.create(email="operator@example.com", is_staff=True, is_superuser=True), Client()
    client.force_login(user)
    session = client.session
    session[ADDED_FACTOR_KEY] = TOTP.activate(user, generate_totp_secret()).instance.pk
    session.save()
    return f"{settings.SESSION_COOKIE_NAME}={session.session_key}"
