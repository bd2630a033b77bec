"""The manual's page "Rotating keys and passwords", in pods, under load, and with the kubelet's default timing.

All secrets change with the same three restarts, so each test continues where the one before it has ended.
"""

import re
import secrets
import threading
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

import pytest
import requests
from cryptography.fernet import Fernet

from embedded.setup import CHECKOUT
from provisioning import trust
from tenants.tokens.fingerprints import fingerprint_of
from tests.charts.trial import commands, pods
from tests.charts.trial.terminal import WAIT_SECONDS, is_console_served, poll_slowly
from tests.e2e.traffic import Traffic
from tests.kubernetes import eventually
from tests.provisioning.backends.conftest import make_authority
from tests.provisioning.backends.tokens import EngineClient

pytestmark = [pytest.mark.kubernetes, pytest.mark.chaos, pytest.mark.timeout(1800)]

PAGE = (CHECKOUT / "docs/admin/keys.md").read_text()
(RESTART,) = re.findall("```sh\n(.*?)```", PAGE, re.DOTALL)
(CREATE_LOGIN,) = re.findall("```sql\n(.*?)```", PAGE, re.DOTALL)
(DROP_LOGIN,) = re.findall("`(DROP ROLE .*?)`", PAGE)
ADD_PASSWORD, REMOVE_PASSWORD = re.findall("`(ACL SETUSER .*?)`", PAGE)
PROCESSES = ("web", "worker", "clock", "watch")
OF_PROCESSES = ("-l", f"app.kubernetes.io/component in ({','.join(PROCESSES)})")
NEW_KEYS = {
    "master-keys": Fernet.generate_key().decode(),
    "credential-pepper": secrets.token_hex(32),
    "secret-key": secrets.token_hex(32),
}
NEW_PASSWORD = secrets.token_hex(16)
NEW_STORE_KEY = {"access-key": "second", "secret-key": secrets.token_hex(20)}


class Trial:
    """The installation with its first secrets, and a team whose cluster has a secret, a credential and a backup."""

    def __init__(self, terminal, flowplane, engines, reader, cluster, folder):
        self.terminal = terminal
        self.flowplane = flowplane
        self.engines = engines
        self.reader = reader
        self.cluster = cluster
        self.old_keys = pods.read_secret(flowplane, "flowplane")
        self.old_certificate = pods.read_secret(flowplane, "flowplane-authority")["tls.crt"]
        make_authority(folder)
        self.new_authority = folder / "ca.pem"
        self.trusted = folder / "both.pem"
        self.trusted.write_text(self.old_certificate + self.new_authority.read_text())
        # No client uses an earlier test's credential, so it would keep the old pepper.
        for credential in reader.api("GET", f"{cluster}/credentials")["items"]:
            assert reader.request("DELETE", f"{cluster}/credentials/{credential['id']}").ok
        self.variables = reader.create_credential(cluster.removeprefix("/clusters/"))
        self.variables["GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"] = str(self.trusted)
        self._web = f"http://{flowplane.get('service/web')['spec']['clusterIP']}"
        poll_slowly(lambda: reader.request("PUT", f"{cluster}/view/secrets/PASSWORD", {"value": "a long password"}))
        self.earlier_backup = self.back_up()

    def restart(self):
        earlier = pods.count_restarts(self.flowplane, *OF_PROCESSES).keys()
        self.terminal.run(RESTART)
        for name in PROCESSES:
            self.flowplane.kubectl("rollout", "status", f"deployment/{name}", "--timeout=500s")
        poll_slowly(lambda: earlier.isdisjoint(pods.count_restarts(self.flowplane, *OF_PROCESSES)))

    def set_keys(self, *lists):
        entries = {name: ",".join(keys[name] for keys in lists) for name in NEW_KEYS}
        pods.write_secret(self.flowplane, "flowplane", entries)

    def set_login(self, role, login, password):
        url = f"postgresql://{login}:{password}@trial-postgres:5432/flowplane"
        pods.write_secret(self.flowplane, f"flowplane-database-{role}", {"url": url})

    def ask_web(self, method, path, **options):
        """Go around the port-forward, which may exit whenever a connection breaks."""
        response = requests.request(method, self._web + path, headers={"Host": "localhost"}, timeout=60, **options)
        assert response.ok, response.text
        return response.json()

    def fetch_token(self):
        form = {"grant_type": "client_credentials", "audience": self.variables["ZEEBE_TOKEN_AUDIENCE"]}
        login = self.variables["ZEEBE_CLIENT_ID"], self.variables["ZEEBE_CLIENT_SECRET"]
        return self.ask_web("POST", "/oauth/token", data=form, auth=login)["access_token"]

    def change(self, path):
        operation = self.reader.wait_for_operation(self.reader.api("POST", path), seconds=WAIT_SECONDS)
        assert operation["state"] == "succeeded", operation

    def back_up(self):
        self.change(f"{self.cluster}/backups")
        return self.reader.api("GET", f"{self.cluster}/backups")["items"][0]["id"]

    def wait_for_file(self, path, text):
        poll_slowly(lambda: all(self.engines.can(f"engine-{node}", "grep", "-qF", text, path) for node in range(3)))

    def probe_nodes(self, token):
        """Return what the nodes answer a client that trusts only the new authority."""
        name = self.variables["ZEEBE_ADDRESS"].partition(":")[0]
        answers = set()
        for pod in self.engines.get("pods")["items"]:
            with EngineClient(f"{pod['status']['podIP']}:26500", self.new_authority, token, name=name) as client:
                answers.add(client.probe(token))
        return answers


@pytest.fixture(scope="module")
def trial(like_production, terminal, flowplane, engines, reader, cluster, tmp_path_factory):
    return Trial(terminal, flowplane, engines, reader, cluster, tmp_path_factory.mktemp("authority"))


@pytest.fixture
def load(trial):
    """A client runs instances with ever new tokens, and a member reads them. Nothing fails, and no node restarts."""

    def use_flowplane():
        while not has_ended.wait(3):
            traffic.use_token(trial.fetch_token())
            trial.ask_web("GET", f"/api/v1{trial.cluster}/view/instances", cookies=trial.reader.cookies)

    restarts = pods.count_restarts(trial.engines)
    has_ended = threading.Event()
    with Traffic(trial.variables, trial.fetch_token()) as traffic, ThreadPoolExecutor(1) as thread:
        member = thread.submit(use_flowplane)
        yield traffic
        has_ended.set()
        member.result()
        traffic.wait_for_calls()
    assert traffic.counts.failed == []
    assert pods.count_restarts(trial.engines) == restarts
    assert set(pods.count_restarts(trial.flowplane, *OF_PROCESSES).values()) == {0}


def test_the_first_restart_adds_the_new_secrets_and_frees_those_of_redis_and_the_store(trial, flowplane, load):
    trial.set_keys(trial.old_keys, NEW_KEYS)
    pods.write_secret(flowplane, "flowplane-authority", {"tls.crt": trial.trusted.read_text()})
    for role in ("app", "system"):
        pods.run_sql(flowplane, CREATE_LOGIN.replace("flowplane_app", f"flowplane_{role}"))
        rule = f"host flowplane flowplane_{role}_next all scram-sha-256"
        flowplane.in_pod("trial-postgres-0", "sh", "-c", f"echo {rule} >>/data/made/pg_hba.conf")
        trial.set_login(role, f"flowplane_{role}_next", "TEMPORARY")
    pods.run_sql(flowplane, "SELECT pg_reload_conf()")
    url = pods.read_secret(flowplane, "flowplane-broker")["url"]
    old_password = urlsplit(url).password
    pods.run_redis(flowplane, old_password, ADD_PASSWORD.replace("NEW", NEW_PASSWORD))
    pods.write_secret(flowplane, "flowplane-broker", {"url": url.replace(old_password, NEW_PASSWORD)})
    pods.serve_store_with(flowplane, pods.read_secret(flowplane, "flowplane-backup-store"), NEW_STORE_KEY)
    pods.write_secret(flowplane, "flowplane-backup-store", NEW_STORE_KEY)

    trial.restart()
    pods.run_redis(flowplane, NEW_PASSWORD, REMOVE_PASSWORD.replace("OLD", old_password))
    pods.run_redis(flowplane, NEW_PASSWORD, "CONFIG REWRITE")
    trial.wait_for_file("/backup-store/credentials", NEW_STORE_KEY["secret-key"])
    pods.serve_store_with(flowplane, NEW_STORE_KEY)

    trial.back_up()
    assert trial.reader.page("/api/v1/trust/ca.pem").split() == trial.trusted.read_text().split()


def test_after_the_second_restart_only_earlier_backups_need_an_old_key(trial, flowplane, operator, load):
    def have_nodes_changed():
        page = operator.page("/operator/provisioning/installation/1/change/")
        return not re.search("were not checked|by themselves|reissues it", page) and "until newer backups" in page

    trial.set_keys(NEW_KEYS, trial.old_keys)
    certificates = trial.new_authority.read_text() + trial.old_certificate
    key = trial.new_authority.with_suffix(".key").read_text()
    pods.write_secret(flowplane, "flowplane-authority", {"tls.crt": certificates, "tls.key": key})
    for role in ("app", "system", "owner"):
        pods.run_sql(flowplane, f"ALTER ROLE flowplane_{role} PASSWORD '{NEW_PASSWORD}'")
        trial.set_login(role, f"flowplane_{role}", NEW_PASSWORD)

    trial.restart()
    for role in ("app", "system"):
        pods.run_sql(flowplane, DROP_LOGIN.replace("flowplane_app", f"flowplane_{role}"))
    pods.manage(flowplane, "rotate_signing_key")
    poll_slowly(have_nodes_changed)

    report = pods.manage(flowplane, "check_keys")
    old = {name: fingerprint_of(key) for name, key in trial.old_keys.items()}
    assert re.search(rf"{old['master-keys']}: Still needed\n  Cluster \S+ backups .*\nPepper", report), report
    for fingerprint in (old["credential-pepper"], old["secret-key"], *trust.list_fingerprints(trial.old_certificate)):
        assert f"{fingerprint}: Not needed" in report
    poll_slowly(lambda: trial.probe_nodes(trial.fetch_token()) == {"OK"})


def test_the_nodes_accept_tokens_of_both_signing_keys(trial, flowplane, load):
    old_token = trial.fetch_token()
    kid = pods.run_sql(flowplane, "SELECT kid FROM tenants_signingkey WHERE activates_at > now()")
    trial.wait_for_file("/token-keys/certs", kid)

    # In place of ten minutes.
    pods.run_sql(flowplane, "UPDATE tenants_signingkey SET activates_at = now() WHERE activates_at > now()")

    assert trial.probe_nodes(old_token) == trial.probe_nodes(trial.fetch_token()) == {"OK"}


def test_without_the_old_secrets_a_new_backup_is_whole_and_the_earlier_ones_alert(trial, flowplane, load):
    trial.set_keys(NEW_KEYS)
    pods.write_secret(flowplane, "flowplane-authority", {"tls.crt": trial.new_authority.read_text()})

    trial.restart()

    poll_slowly(lambda: pods.list_alerts(flowplane) & {"cluster_key", "database_key"} == {"cluster_key"})
    trial.change(f"/backups/{trial.back_up()}/drill")
    assert "PASSWORD" in trial.reader.request("GET", f"{trial.cluster}/view/secrets").text
    assert "cmd=brpop" in pods.run_redis(flowplane, NEW_PASSWORD, "CLIENT LIST")
    assert pods.run_redis(flowplane, NEW_PASSWORD, "ACL LOG") == ""
    assert "authentication failed" not in flowplane.kubectl("logs", "trial-postgres-0")


def test_putting_the_master_key_back_ends_the_alert(trial, flowplane, load):
    both = f"{NEW_KEYS['master-keys']},{trial.old_keys['master-keys']}"
    pods.write_secret(flowplane, "flowplane", {"master-keys": both})

    trial.restart()

    poll_slowly(lambda: "cluster_key" not in pods.list_alerts(flowplane))
    # The previous restore test may still be deleting its copy.
    poll_slowly(lambda: trial.reader.request("POST", f"/backups/{trial.earlier_backup}/drill?dry_run=true").ok)
    trial.change(f"/backups/{trial.earlier_backup}/drill")


def test_all_nodes_refuse_the_tokens_of_a_withdrawn_key(trial, flowplane):
    old_token = trial.fetch_token()
    with Traffic(trial.variables, old_token) as traffic:
        pods.manage(flowplane, "rotate_signing_key", "--withdraw")

        assert eventually(lambda: trial.probe_nodes(old_token) == {"UNAUTHENTICATED"})
        assert trial.probe_nodes(trial.fetch_token()) == {"OK"}
    assert all(failure.startswith("UNAUTHENTICATED") for failure in traffic.counts.failed)


def test_a_cluster_resumes_with_a_new_secret_and_its_data(trial, engines):
    old = pods.read_secret(engines, "cluster-secret")
    edge = f"{trial.flowplane.get('service/edge')['spec']['clusterIP']}:26500"
    name = trial.variables["ZEEBE_ADDRESS"].partition(":")[0]
    with EngineClient(edge, trial.new_authority, trial.fetch_token(), name=name) as client:
        client.deploy()
        client.create(1, 2, 3)

        trial.change(f"{trial.cluster}/suspend")
        engines.kubectl("delete", "secret/cluster-secret")
        trial.change(f"{trial.cluster}/resume")

        client.await_ready()
        assert client.complete_waiting() == {1, 2, 3}
    assert pods.read_secret(engines, "cluster-secret") != old


def test_a_migration_runs_with_the_owners_new_password(trial, flowplane):
    # Helm would otherwise keep the finished migration.
    flowplane.kubectl("delete", "jobs", "--all")

    trial.terminal.run(commands.UPGRADE)

    assert [job["status"]["succeeded"] for job in flowplane.get("jobs")["items"]] == [1]
    poll_slowly(is_console_served)
    assert trial.reader.is_signed_in
