"""The steps of the manual's page "Rotating keys and passwords", on real engines under load.

The database and Redis have no passwords here. `tests/charts/trial/test_rotations.py` has those, and the store's key.
"""

import contextlib
import secrets

import pytest
from cryptography.fernet import Fernet

from embedded.certificates import authority_key_file
from embedded.keyring import secret_file
from embedded.machine import running
from provisioning import trust
from provisioning.backends.local.layout import RegionFolder
from tenants.tokens.fingerprints import fingerprint_of
from tests.e2e.clusters import MORE_MEMORY, connect, processes_of, running_cluster, with_size
from tests.e2e.stack import Stack, temporary_machine
from tests.e2e.traffic import Traffic
from tests.provisioning.backends.conftest import make_authority
from tests.provisioning.backends.tokens import EngineClient
from tests.waiting import wait_until

pytestmark = [pytest.mark.product, pytest.mark.engine, pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def stack():
    """An installation of its own, because the other tests' backups would need its first keys."""
    with temporary_machine() as machine, running(machine, lambda _title: contextlib.nullcontext()) as supervisor:
        yield Stack(machine, supervisor)


@pytest.fixture(scope="module")
def cluster(stack):
    stack.manage("owner", "shell", "-c", MORE_MEMORY)
    customer = stack.customer()
    with running_cluster(stack, customer, is_kept=True, **with_size("resilient")) as cluster:
        yield cluster


@pytest.fixture
def traffic(stack, cluster):
    """The three nodes must serve throughout, and never restart."""
    processes = processes_of(cluster)
    with Traffic(cluster.variables, stack.access_token(cluster.variables)) as traffic:
        yield traffic
        traffic.wait_for_calls()
    assert traffic.counts.failed == []
    assert processes_of(cluster) == processes


def restart(stack, **values):
    with stack.without("clock", "web", "worker"):
        for name, value in values.items():
            secret_file(stack.home, name).write_text(value)


def poll_slowly(check):
    return wait_until(check, seconds=240, min_pause=1)


def wait_for_record(stack, cluster, condition, *values):
    """Ask the database, because starting `check_keys` again and again would take much longer."""
    query = f"SELECT 1 FROM provisioning_clusterkeys WHERE cluster_id = %s AND checked_at IS NOT NULL AND {condition}"
    with stack.superuser() as database:
        poll_slowly(lambda: database.execute(query, (cluster.id, *values)).fetchone())


def ask_view(cluster, method, path, body=None):
    return poll_slowly(lambda: cluster.customer.request(method, f"{cluster.path}/view/{path}", body))


def run_restore_test(cluster, backup):
    customer = cluster.customer
    return customer.wait_for_operation(poll_slowly(lambda: customer.request("POST", f"/backups/{backup}/drill")).json())


def test_after_a_new_master_key_only_earlier_backups_need_the_old_one(stack, cluster, traffic):
    old = secret_file(stack.home, "master_keys").read_text()
    new = Fernet.generate_key().decode()
    ask_view(cluster, "PUT", "secrets/PASSWORD", {"value": "a long password"})
    ask_view(cluster, "POST", "erasures", {"business_key": "ann"})
    earlier = cluster.back_up()
    poll_slowly((cluster.stored / "erasures/sealed").exists)

    restart(stack, master_keys=f"{old},{new}")
    restart(stack, master_keys=f"{new},{old}")
    stack.manage("system", "rotate_signing_key")
    is_live = f'$[*] ? (@.fingerprint == "{fingerprint_of(old)}" && (@.holder == "node" || @.holder == "erasures"))'
    wait_for_record(stack, cluster, "NOT uses @? %s::jsonpath", is_live)
    assert f"{fingerprint_of(old)}: Still needed\n  Cluster {cluster.id}: backup " in stack.manage(
        "system", "check_keys"
    )
    restart(stack, master_keys=new)

    with running_cluster(stack, cluster.customer, from_backup=cluster.back_up(), **with_size("resilient")) as copy:
        assert "PASSWORD" in ask_view(copy, "GET", "secrets").text
    assert "a master key that Flowplane no longer has" in run_restore_test(cluster, earlier)["error"]["message"]
    restart(stack, master_keys=f"{new},{old}")
    assert run_restore_test(cluster, earlier)["state"] == "succeeded"


def test_a_credential_and_a_session_outlast_their_pepper_and_session_key(stack, cluster, traffic):
    old = {name: secret_file(stack.home, name).read_text() for name in ("credential_pepper", "secret_key")}
    new = {name: secrets.token_hex(32) for name in old}

    restart(stack, **{name: f"{old[name]},{new[name]}" for name in old})
    restart(stack, **{name: f"{new[name]},{old[name]}" for name in old})
    assert f"Credential {cluster.variables['ZEEBE_CLIENT_ID']} " in stack.manage("system", "check_keys")
    stack.access_token(cluster.variables)
    assert cluster.customer.is_signed_in
    report = stack.manage("system", "check_keys")
    assert all(f"{fingerprint_of(key)}: Not needed" in report for key in old.values()), report
    restart(stack, **new)

    traffic.use_token(stack.access_token(cluster.variables))
    assert cluster.customer.is_signed_in


def test_tokens_of_both_signing_keys_work_until_the_old_one_retires(stack, cluster, traffic):
    published = RegionFolder(stack.home.region / "local").keys
    old_token = stack.access_token(cluster.variables)

    stack.manage("system", "rotate_signing_key")
    with stack.superuser() as database:
        (kid,) = database.execute("SELECT kid FROM tenants_signingkey WHERE retires_at IS NULL").fetchone()
        poll_slowly(lambda: kid in published.read_text())
        # In place of ten minutes, and then of a token's lifetime.
        database.execute("UPDATE tenants_signingkey SET activates_at = now() WHERE kid = %s", [kid])
        traffic.wait_for_calls()
        traffic.use_token(stack.access_token(cluster.variables))
        traffic.wait_for_calls()
        database.execute("UPDATE tenants_signingkey SET retires_at = now() WHERE kid != %s", [kid])

    with connect(stack, cluster) as client:
        poll_slowly(lambda: client.probe(old_token) == "UNAUTHENTICATED")


def test_a_cluster_resumes_with_a_new_secret_and_its_data(stack, cluster):
    file = cluster.folder.path / "secret.json"
    old = file.read_text()
    with connect(stack, cluster) as client:
        client.deploy()
        client.create(1, 2, 3)

        cluster.change("suspend")
        file.unlink()
        cluster.change("resume")

        client.await_ready()
        assert client.complete_waiting() == {1, 2, 3}
    assert file.read_text() != old


def test_engines_change_to_a_new_certificate_authority(stack, cluster, traffic, tmp_path):
    make_authority(tmp_path)
    both = (tmp_path / "ca.pem").read_text() + stack.home.certificate.read_text()
    new, old = trust.list_fingerprints(both)

    stack.home.certificate.write_text(both)
    authority_key_file(stack.home).write_text((tmp_path / "ca.key").read_text())
    restart(stack)

    wait_for_record(stack, cluster, "authority = %s", new)
    poll_slowly(lambda: f"Certificate authority {old}: Not needed" in stack.manage("system", "check_keys"))
    token = stack.access_token(cluster.variables)
    with EngineClient(cluster.variables["ZEEBE_ADDRESS"], tmp_path / "ca.pem", token) as client:
        client.deploy()
