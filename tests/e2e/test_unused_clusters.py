"""The clock process suspends a real, unused engine, backs it up, tests that backup and deletes the cluster."""

import contextlib

import pytest

from embedded.http_client import wait_for
from embedded.machine import running
from tests.e2e.stack import POLL_SECONDS, Stack, temporary_machine

pytestmark = [pytest.mark.chaos, pytest.mark.engine, pytest.mark.timeout(1500)]

_TURN_ON = """
INSERT INTO billing_servicerules (id, terms_url, terms_version, privacy_url, imprint_url, support_email,
    suspends_debtors, unused_days, notice_days, return_days)
VALUES (1, 'https://example.com/t', '1', 'https://example.com/p', '', 'help@example.com', true, 30, 7, 21)
"""
_LET_WEEKS_PASS = """
UPDATE provisioning_operation SET created_at = created_at - interval '40 days';
UPDATE provisioning_clusteruse SET used_at = used_at - interval '40 days', checked_at = checked_at - interval '1 day'
"""
_SKIP_WAITS = """
CREATE FUNCTION skip_waits() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    NEW.due_at := now();
    NEW.wait := interval '0';
    RETURN NEW;
END $$;
CREATE TRIGGER skip_waits BEFORE UPDATE ON provisioning_sanctioncase FOR EACH ROW EXECUTE FUNCTION skip_waits()
"""


def test_an_unused_cluster_goes_and_comes_back_from_its_backup():
    with temporary_machine() as machine, running(machine, lambda _title: contextlib.nullcontext()) as supervisor:
        stack = Stack(machine, supervisor)
        customer = stack.customer()
        cluster_id = customer.create_cluster(plan_type="micro")["cluster"]["id"]
        customer.wait_for_phase(cluster_id, "healthy")
        with stack.superuser() as database:

            def wait_for_row(query):
                def find():
                    return database.execute(query, [cluster_id]).fetchone()

                wait_for(find, seconds=300, what=query, min_pause=POLL_SECONDS)

            database.execute(_SKIP_WAITS)
            database.execute(_TURN_ON)
            wait_for_row("SELECT 1 FROM provisioning_clusteruse WHERE cluster_id = %s AND issued_keys IS NOT NULL")
            database.execute(_LET_WEEKS_PASS)
            wait_for_row("SELECT 1 FROM provisioning_cluster WHERE id = %s AND lifecycle = 'deleted'")

        (backup,) = customer.api("GET", "/backups")["items"]
        assert backup["verified_at"]
        assert stack.engines(cluster_id) == []
        assert "will be deleted" in customer.page(f"/mailbox?to={customer.api('GET', '/me')['label']}")
        copy = customer.create_cluster(plan_type="micro", from_backup=backup["id"])
        assert customer.wait_for_operation(copy["operation"])["state"] == "succeeded"
