"""Seed a database with a month of usage that is ready to be invoiced. The same count gives the same rows."""

from __future__ import annotations

from typing import Any

import psycopg

# The month is the latest that `billing.services.invoicing.invoices.DRAFT_DELAY` lets a run draft. An organization has
# one to three clusters. A third of the clusters are resized, and their backups grow every week. A tenth start instances
# in every hour, and the others once a day. A third of the organizations are on a plan with a fee and a discount.
_FILL = """
SET LOCAL timezone = 'UTC';
-- These rows are consistent, and checking each key would take longer than the benchmark.
SET LOCAL session_replication_role = replica;
CREATE TEMPORARY TABLE seed ON COMMIT DROP AS
SELECT n, c, md5('organization ' || n)::uuid AS organization, md5(n || ' cluster ' || c)::uuid AS cluster, month,
    CASE WHEN (n + c) % 3 = 0 THEN month + (1 + n::bigint * 7919 % 2000000) * interval '1 second' END AS resized_at
FROM generate_series(1, {organizations}) AS n, generate_series(1, 1 + n % 3) AS c,
    LATERAL (SELECT date_trunc('month', now() - interval '6 hours') - interval '1 month' AS month) AS last;

INSERT INTO tenants_organization (id, name, created_at)
SELECT organization, 'Organization ' || n, month FROM seed WHERE c = 1;
INSERT INTO billing_subscription (id, organization_id, plan_id, created_at)
SELECT organization, organization, 'team', month FROM seed WHERE c = 3;
INSERT INTO billing_seller (id, legal_name, street, postcode, city, country, vat_id, email, iban, legal_notice)
VALUES (1, 'Engines GmbH', 'Kai 1', '20457', 'Hamburg', 'DE', 'DE136695976', 'billing@example.com', '', '');
INSERT INTO billing_billingaccount (id, organization_id, currency, former_currencies, legal_name, street, postcode,
    city, country, vat_id, email, reference)
SELECT organization, organization, 'EUR', '{{}}', 'Company ' || n, 'Main Street ' || n, '12345', 'Town',
    (ARRAY['DE', 'FR', 'NL', 'US'])[1 + n % 4], CASE WHEN n % 4 = 1 THEN 'FR40303265045' ELSE '' END,
    'accounts-' || n || '@example.com', 'PO-' || n FROM seed WHERE c = 1;
UPDATE billing_billingaccount SET checked_vat_id = vat_id, vat_status = 'confirmed', vat_confirmed_through = now(),
    vat_evidence = jsonb_build_object('source', 'operator', 'reference', reference) WHERE vat_id <> '';

INSERT INTO billing_pricebook (id, plan_id, currency, version, published_at, valid_from, monthly_fee, commitment,
    discount_percent)
SELECT md5(plan)::uuid, plan, 'EUR', 100, '2020-01-01', '2020-01-01', fee, 0, discount
FROM (VALUES ('free', 0, 0), ('team', 4900, 10)) AS plans (plan, fee, discount);
INSERT INTO billing_price (book_id, meter, size, above, price, per)
SELECT md5(plan)::uuid, prices.* FROM unnest(ARRAY['free', 'team']) AS plan, (VALUES
    ('running_time', 'small', 0, 7, 1), ('running_time', '', 0, 28, 1), ('storage', '', 0, 10, 730),
    ('backup_storage', '', 0, 3, 730), ('instances', '', 0, 0, 1), ('instances', '', 10000, 5, 1000),
    ('instances', '', 1000000, 3, 1000)) AS prices;

INSERT INTO billing_resource (id, organization_id, name, kind, region)
SELECT cluster, organization, 'cluster-' || c, 'cluster', 'local' FROM seed;
INSERT INTO billing_usagespan (organization_id, resource_id, meter, size, level, since, until)
SELECT organization, cluster, 'running_time', 'small', 1, month, resized_at FROM seed
UNION ALL SELECT organization, cluster, 'running_time', 'medium', 1, resized_at, NULL FROM seed WHERE resized_at > month
UNION ALL SELECT organization, cluster, 'storage', '', 10240 * c, month, NULL FROM seed
UNION ALL SELECT organization, cluster, 'backup_storage', '', 100 * week + n % 900 + 1,
    month + week * interval '7 days', month + (week + 1) * interval '7 days' FROM seed, generate_series(0, 4) AS week;
INSERT INTO billing_instancecount (organization_id, resource_id, hour, instances)
SELECT organization, cluster, hour, 1 + (n * 31 + extract(day FROM hour)::int * 97) % 3000
FROM seed, generate_series(month, month + interval '1 month -1 hour',
    CASE WHEN c = 1 AND n % 5 = 0 THEN interval '1 hour' ELSE interval '1 day' END) AS hour
ORDER BY hour;
"""
_FORGET_RUN = """
TRUNCATE billing_invoice, billing_draftprogress, billing_numberseries, billing_closedperiod CASCADE;
DELETE FROM tenants_auditevent WHERE action = 'invoice.finalized';
"""


def fill(database: psycopg.Connection[Any], organizations: int) -> None:
    """Add the organizations, and vacuum as a month would have. Needs a superuser's connection in autocommit mode."""
    with database.transaction():
        database.execute(_FILL.format(organizations=organizations))
    database.execute("VACUUM ANALYZE")


def forget_run(database: psycopg.Connection[Any]) -> None:
    """Remove all that an invoice run has written."""
    database.execute(_FORGET_RUN)
