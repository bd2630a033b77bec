"""Closures of organizations and accounts, and the only way to change the audit trail."""

import uuid

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

OWN = """(organization_id = NULLIF(current_setting('flowplane.organization', true), '')::uuid
    OR account_id = NULLIF(current_setting('flowplane.user', true), '')::uuid)"""

# A request begins and undoes its own closure. Only the system advances one.
POLICIES = f"""
REVOKE UPDATE ON tenants_closure FROM flowplane_app;
ALTER TABLE tenants_closure ENABLE ROW LEVEL SECURITY;
CREATE POLICY tenants_closure_system ON tenants_closure TO flowplane_system USING (true) WITH CHECK (true);
CREATE POLICY tenants_closure_seen ON tenants_closure FOR SELECT TO flowplane_app
    USING ({OWN} OR id::text = current_setting('flowplane.presented', true));
CREATE POLICY tenants_closure_made ON tenants_closure FOR INSERT TO flowplane_app
    WITH CHECK ({OWN} AND state = 'scheduled' AND NOT is_by_operator);
CREATE POLICY tenants_closure_removed ON tenants_closure FOR DELETE TO flowplane_app
    USING ({OWN} AND state = 'scheduled' AND NOT is_by_operator);
"""

OWNER_STAYS = """
CREATE OR REPLACE FUNCTION tenants_require_owner() RETURNS trigger LANGUAGE plpgsql
SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM tenants_membership WHERE organization_id = OLD.organization_id AND role = 'owner')
        AND EXISTS (SELECT FROM tenants_organization WHERE id = OLD.organization_id) {}
    THEN
        RAISE EXCEPTION 'organization % would be without an owner', OLD.organization_id
            USING ERRCODE = 'integrity_constraint_violation', CONSTRAINT = 'membership_owner_stays';
    END IF;
    RETURN NULL;
END $$
"""
UNLESS_CLOSED = """
AND NOT EXISTS (SELECT FROM tenants_closure WHERE organization_id = OLD.organization_id AND state = 'completed')"""

PSEUDONYM = """
CREATE FUNCTION tenants_pseudonym(principal text) RETURNS text LANGUAGE sql IMMUTABLE AS $$
    SELECT 'closed-' || left(principal, 8)
$$
"""

# Matches, in text or JSON, each address that an account has or ever confirmed, unless another account has confirmed it.
ADDRESS_PATTERN = r"""
CREATE FUNCTION tenants_address_pattern(account uuid) RETURNS text LANGUAGE sql STABLE AS $$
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
$$
"""

# No role may update the audit trail. This takes no text from its caller, and never changes who did what, or when.
PSEUDONYMIZE = """
CREATE FUNCTION tenants_pseudonymize_audit(closure_id uuid) RETURNS bigint LANGUAGE plpgsql
SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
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
END $$
"""
RIGHTS = """
REVOKE ALL ON FUNCTION tenants_pseudonymize_audit(uuid) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION tenants_pseudonymize_audit(uuid) TO flowplane_system;
"""


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0016_pending_maintenance"),
    ]

    operations = [
        migrations.AddField(
            model_name="organization",
            name="closes_at",
            field=models.DateTimeField(editable=False, null=True),
        ),
        migrations.AddField(
            model_name="user",
            name="closes_at",
            field=models.DateTimeField(editable=False, null=True),
        ),
        migrations.AlterField(
            model_name="outgoingmail",
            name="kind",
            field=models.CharField(
                choices=[
                    ("confirm_address", "Confirm Address"),
                    ("already_registered", "Already Registered"),
                    ("reset_password", "Reset Password"),
                    ("unknown_account", "Unknown Account"),
                    ("invitation", "Invitation"),
                    ("security_notice", "Security Notice"),
                    ("needs_attention", "Needs Attention"),
                    ("well_again", "Well Again"),
                    ("maintenance", "Maintenance"),
                    ("budget_threshold", "Budget Threshold"),
                    ("invoice_issued", "Invoice Issued"),
                    ("invoice_overdue", "Invoice Overdue"),
                    ("prices_raised", "Prices Raised"),
                    ("charge_failed", "Charge Failed"),
                    ("operator_action", "Operator Action"),
                    ("closure", "Closure"),
                ],
                max_length=24,
            ),
        ),
        migrations.CreateModel(
            name="Closure",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ("account_id", models.UUIDField(null=True, unique=True)),
                (
                    "state",
                    models.CharField(
                        choices=[
                            ("scheduled", "Scheduled"),
                            ("deleting", "Deleting clusters and backups"),
                            ("settling", "Settling invoices"),
                            ("completed", "Completed"),
                        ],
                        default="scheduled",
                        max_length=12,
                    ),
                ),
                ("requester_id", models.CharField(max_length=64)),
                ("is_by_operator", models.BooleanField(verbose_name="by an operator")),
                ("reason", models.CharField(blank=True, max_length=500)),
                (
                    "created_at",
                    models.DateTimeField(
                        db_default=django.db.models.functions.datetime.Now(), db_index=True, editable=False
                    ),
                ),
                ("undo_until", models.DateTimeField()),
                ("due_at", models.DateTimeField(db_index=True, null=True, verbose_name="next check")),
                ("waits_for", models.TextField(blank=True)),
                ("expected_at", models.DateTimeField(null=True, verbose_name="should go on by")),
                ("completed_at", models.DateTimeField(null=True)),
                ("report", models.JSONField(default=dict)),
                (
                    "organization",
                    models.OneToOneField(
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="tenants.organization",
                    ),
                ),
            ],
            options={
                "constraints": [
                    models.CheckConstraint(
                        condition=models.Q(
                            models.Q(("account_id__isnull", False), ("organization", None)),
                            models.Q(("account_id", None), ("organization__isnull", False)),
                            _connector="OR",
                        ),
                        name="closure_of_one",
                    )
                ],
            },
        ),
        migrations.RunSQL(POLICIES, migrations.RunSQL.noop),
        migrations.RunSQL([OWNER_STAYS.format(UNLESS_CLOSED)], [OWNER_STAYS.format("")]),
        migrations.RunSQL(
            [PSEUDONYM, ADDRESS_PATTERN, PSEUDONYMIZE, RIGHTS],
            "DROP FUNCTION tenants_pseudonymize_audit, tenants_address_pattern, tenants_pseudonym",
        ),
    ]
