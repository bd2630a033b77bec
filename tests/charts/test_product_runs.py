"""Flowplane in pods with the evaluation databases, from sign-up to cluster deletion.

Flowplane's own service account creates the engines in the same Kubernetes cluster. Clients reach them by host name
through the edge.
"""

from __future__ import annotations

import base64
import email
import json
import re
import secrets
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from email import policy
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
import requests
from django.conf import settings
from pyrage import x25519

from common import __version__
from embedded.http_client import UserClient, confirmation_path, wait_for
from provisioning.backends.engine.stores.store import BackupStore
from tests.charts.cases import ARBITRARY_USER, EDGE, merged
from tests.charts.images import check_pod
from tests.charts.installations import NEW, OLD, fulfil_orders
from tests.charts.product_cases import TRIAL
from tests.charts.product_installations import IN_PODS, METRICS_TOKEN, NODE, install_product, secret, wait_for_processes
from tests.e2e.stack import Customer
from tests.kubernetes import KubectlError, Kubernetes, Namespace, eventually
from tests.provisioning.backends.conftest import served_store
from tests.provisioning.backends.kubernetes_harness import node_address
from tests.provisioning.backends.tokens import EngineClient
from tests.tooling.recipe import read_recipe
from tools.screenshots.sample_monitors import DEFINITIONS, send_sample_events
from tools.screenshots.sample_orders import SampleShop
from tools.testbed.bed import NODE_ADDRESS
from tools.testbed.build import find_helm_version
from tools.testbed.engine_image import REPOSITORY
from tools.testbed.product import CONTAINERFILE

# Requires the Flowplane image, which `make test-kubernetes-long` or `python -m tools.testbed product` builds.
pytestmark = [pytest.mark.kubernetes, pytest.mark.chaos, pytest.mark.timeout(1800)]

NAMESPACE = "flowplane-trial"
ADDRESS = f"http://web.{NAMESPACE}.svc.cluster.local"
PROCESSES = ("web", "worker", "clock", "watch")
REGION = TRIAL["region"]["slug"]
# Long enough to stop an engine and then undo the deletion.
WINDOW_SECONDS = 60
# Equivalent to adding a release on the operator site.
ADD_RELEASE = f"""
from provisioning.models import Channel, Release
Channel.objects.get(slug="next").releases.add(Release.objects.create(version="{NEW}", upgrades_from=["{OLD}"]))
"""
VALUES = merged(
    IN_PODS,
    {
        "addresses": {"public": ADDRESS, "api": ADDRESS},
        "networkPolicy": {"backupStore": {"peers": NODE}, "engines": {"peers": EDGE, "port": 8443}},
        "caBundle": {"existingSecret": "flowplane-authority", "key": "tls.crt"},
        "options": {"undoWindowSeconds": WINDOW_SECONDS},
        "region": {
            "engineImage": REPOSITORY,
            "values": {
                "size": {"cpuMillis": 50},
                "networkPolicy": {"clientsFrom": EDGE},
                "backupStore": {"network": {"cidr": f"{NODE_ADDRESS}/32"}},
            },
        },
        "web": {"replicas": 2},
    },
)


@pytest.fixture(scope="module")
def store(kubernetes: Kubernetes, tmp_path_factory: pytest.TempPathFactory) -> Iterator[BackupStore]:
    with served_store(tmp_path_factory.mktemp("backups"), node_address(kubernetes)) as served:
        yield served


@pytest.fixture(scope="module")
def trial(kubernetes: Kubernetes, helm: str, store: BackupStore) -> Iterator[Namespace]:
    """A complete, ready Flowplane installation."""
    location = {"endpoint": store.endpoint, "region": store.region, "bucket": store.bucket}
    port = {"port": urlsplit(store.endpoint).port}
    values = merged(
        VALUES,
        {
            "region": {"domain": kubernetes.domain, "values": {"backupStore": {"network": port}}},
            "backupStore": {**location, "enabled": True, "pathStyle": True},
            "networkPolicy": {"backupStore": port},
        },
    )
    keys = secret("flowplane-backup-store", access_key=store.access_key, secret_key=store.secret_key)
    with install_product(kubernetes, helm, NAMESPACE, values, keys) as namespace:
        wait_for_processes(namespace, *PROCESSES)
        yield namespace


def read_mail(trial: Namespace) -> str | None:
    """Return the body of the mail sent by the worker or clock process, or None."""
    for name in ("worker", "clock"):
        try:
            sent = trial.kubectl("exec", f"deploy/{name}", "-c", name, "--", "sh", "-c", "cat /tmp/mail/*")
        except KubectlError:
            continue
        body = email.message_from_string(sent, policy=policy.default).get_body(("plain", "html"))
        return str(body.get_content()) if body else None
    return None


@pytest.fixture(scope="module")
def customer(trial: Namespace) -> Customer:
    """A user who has signed up through the forms and confirmed their email address."""
    visitor = Customer(ADDRESS)
    login = {"email": "ada@example.org", "password": secrets.token_urlsafe(16)}
    assert visitor.submit("/accounts/signup/", email=login["email"], password1=login["password"])
    path = wait_for(lambda: confirmation_path(read_mail(trial) or ""), seconds=150, what="The mail")
    assert visitor.submit(path)
    assert visitor.submit("/accounts/login/", login=login["email"], password=login["password"])
    visitor.api("POST", "/organizations", {"name": "Ada's"})
    return visitor


def test_user_signs_up(customer: UserClient) -> None:
    assert customer.is_signed_in
    assert customer.api("GET", "/me")["kind"] == "person"
    members = customer.api("GET", "/members")["items"]
    assert [(member["email"], member["role"]) for member in members] == [("ada@example.org", "owner")]


def test_migration_and_mail_readiness_checks_pass(trial: Namespace) -> None:
    checks = json.loads(UserClient(ADDRESS).page("/readyz"))["checks"]
    assert checks["migrations"]["ok"], checks
    assert checks["mail"]["ok"], checks


def test_each_web_pod_is_scraped_by_its_address(trial: Namespace) -> None:
    first, second = trial.get("pods", "-l", "app.kubernetes.io/component=web")["items"]
    for pod in (first, second):
        address = f"http://{pod['status']['podIP']}:8000/metrics"
        response = requests.get(address, headers={"Authorization": f"Bearer {METRICS_TOKEN}"}, timeout=30)
        assert "flowplane_turns_overdue_seconds" in response.text


# --- the image --------------------------------------------------------------------------------------------------------


def test_running_pod_matches_the_containerfile(trial: Namespace) -> None:
    check_pod(trial, "deploy/worker", read_recipe(CONTAINERFILE))


def test_image_has_its_programs_but_no_servers(trial: Namespace) -> None:
    def run(script: str) -> str:
        return trial.in_pod("deploy/worker", "sh", "-c", script)

    assert run("id -u").strip() == str(ARBITRARY_USER["runAsUser"])
    assert not trial.can("deploy/worker", "touch", "/var/tmp/file"), "the root file system is read-only"
    assert run("cd / && flowplane --help").startswith("usage: flowplane")
    assert run("cd / && flowplane database migrate --check") == ""
    assert __version__ in run("flowplane --version")
    assert run("helm version --short").startswith(find_helm_version().rpartition(".")[0])
    assert run("find /usr -type f '(' -name postgres -o -name 'redis-*' ')'") == ""


def test_console_serves_the_front_end_files(trial: Namespace) -> None:
    paths = re.findall(r'"(/static/[^"]+)"', UserClient(ADDRESS).page("/accounts/login/"))
    assert {"recursive", "htmx"} <= {path.split("/")[2] for path in paths}
    assert {requests.get(ADDRESS + path, timeout=30).status_code for path in paths} == {200}


def test_image_can_back_up_flowplane(trial: Namespace) -> None:
    url = base64.b64decode(trial.get("secret/flowplane-database-owner")["data"]["uri"]).decode()
    as_owner = ("deploy/worker", "env", "--unset=FLOWPLANE_DATABASE_URL_FILE", f"FLOWPLANE_DATABASE_URL={url}")
    recipient = f"--recipient={x25519.Identity.generate().to_public()}"
    trial.in_pod(*as_owner, "flowplane", "backup", "--to=/tmp/backup.age", recipient)
    assert trial.in_pod("deploy/worker", "head", "-n", "1", "/tmp/backup.age").strip() == "age-encryption.org/v1"


# --- engines ----------------------------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def cluster(customer: Customer) -> dict[str, Any]:
    """A healthy cluster."""
    return create_healthy_cluster(customer, channel="next", release=OLD)


def create_healthy_cluster(customer: Customer, **fields: str | int) -> dict[str, Any]:
    response = customer.create_cluster(region=REGION, **fields)
    operation = customer.wait_for_operation(response["operation"])
    assert operation["state"] == "succeeded", operation
    return customer.wait_for_phase(response["cluster"]["id"], "healthy")


def run_operation(customer: Customer, method: str, path: str, body: dict[str, Any] | None = None) -> dict[str, Any]:
    """Request a change, wait for it to succeed, and return its operation."""
    operation = customer.wait_for_operation(customer.api(method, path, body))
    assert operation["state"] == "succeeded", operation
    return operation


def namespace_of(kubernetes: Kubernetes, cluster: Mapping[str, Any]) -> Namespace:
    return kubernetes.inside(f"fp-{cluster['id']}")


def credentials(customer: Customer, cluster: Mapping[str, Any]) -> dict[str, str]:
    """Create a credential and return its variables, with the local path of the CA certificate."""
    variables = customer.create_credential(cluster["id"])
    ca_file = str(settings.CA_CERT_FILE)
    return {name: ca_file if value.startswith("/") else value for name, value in variables.items()}


@contextmanager
def engine_of(customer: Customer, cluster: Mapping[str, Any]) -> Iterator[EngineClient]:
    """Yield a stock client for the cluster, with a token from Flowplane."""
    variables = credentials(customer, cluster)
    response = requests.post(
        variables["ZEEBE_AUTHORIZATION_SERVER_URL"],
        data={"grant_type": "client_credentials", "audience": variables["ZEEBE_TOKEN_AUDIENCE"]},
        auth=(variables["ZEEBE_CLIENT_ID"], variables["ZEEBE_CLIENT_SECRET"]),
        timeout=30,
    )
    assert response.ok, response.text
    with EngineClient(variables["ZEEBE_ADDRESS"], settings.CA_CERT_FILE, response.json()["access_token"]) as client:
        client.await_ready()
        yield client


def start_instances(customer: Customer, cluster: Mapping[str, Any], *numbers: int) -> None:
    """Start process instances that wait for a job worker."""
    with engine_of(customer, cluster) as engine:
        engine.deploy()
        engine.create(*numbers)


def complete_instances(customer: Customer, cluster: Mapping[str, Any]) -> set[int]:
    """Complete the waiting instances and return their numbers."""
    with engine_of(customer, cluster) as engine:
        return engine.complete_waiting()


def test_a_stock_client_fulfils_orders_through_the_edge(
    kubernetes: Kubernetes, customer: Customer, cluster: dict[str, Any], tmp_path: Path
) -> None:
    assert cluster["endpoint"]["grpc"] == f"{cluster['id']}.{kubernetes.domain}:443"
    assert namespace_of(kubernetes, cluster).get("statefulset/engine")["status"]["readyReplicas"] == 1
    assert namespace_of(kubernetes, cluster).get("secret/registry")["type"] == "kubernetes.io/dockerconfigjson"
    fulfil_orders(credentials(customer, cluster), tmp_path / "ledger")

    # Web asks the view through the same edge.
    (engine,) = namespace_of(kubernetes, cluster).get("pod/engine-0")["spec"]["containers"]
    assert engine["securityContext"]["readOnlyRootFilesystem"]
    instances = f"/clusters/{cluster['id']}/view/instances"
    completed = f"{instances}?process=order-fulfilment&state=completed"
    eventually(lambda: customer.request("GET", completed).json().get("items"), seconds=60)
    key = customer.api("GET", completed)["items"][0]["key"]
    assert customer.api("GET", f"{instances}/{key}")["variables"]["items"]


def test_a_monitor_joins_outside_events_with_an_instance_and_survives_its_pod(
    kubernetes: Kubernetes, customer: Customer, cluster: dict[str, Any]
) -> None:
    view, variables = f"/clusters/{cluster['id']}/view", credentials(customer, cluster)
    shop = SampleShop(variables)
    shop.fill()
    send_sample_events(shop)
    orchestrated, _ = [customer.api("POST", f"{view}/monitors", definition)["id"] for definition in DEFINITIONS]

    def has_both_sides() -> bool:
        steps = customer.request("GET", f"{view}/monitors/{orchestrated}/steps?key=10468").json().get("items", [])
        return {"event", "serviceTask"} <= {step["activity"]["kind"] for step in steps}

    assert eventually(has_both_sides, seconds=120)
    namespace_of(kubernetes, cluster).delete_pod("engine-0")
    assert eventually(has_both_sides, seconds=300)
    customer.wait_for_phase(cluster["id"], "healthy")


def test_modified_network_policies_are_repaired_promptly(kubernetes: Kubernetes, cluster: dict[str, Any]) -> None:
    """The watch process reports the change. Without it, the next reconciliation would be minutes away."""
    namespace = namespace_of(kubernetes, cluster)
    closed = namespace.get("networkpolicy/default-deny")["spec"]
    opened = {"spec": {"podSelector": {"matchLabels": {"nobody": "here"}}}}
    namespace.kubectl("patch", "networkpolicy/default-deny", "--type=merge", "-p", json.dumps(opened))
    assert eventually(lambda: namespace.get("networkpolicy/default-deny")["spec"] == closed, seconds=60)
    namespace.kubectl("delete", "networkpolicy/clients")
    assert eventually(lambda: "clients" in namespace.kubectl("get", "networkpolicy", "-o", "name"), seconds=60)


def test_resize_backup_clone_upgrade_undo_and_delete(
    kubernetes: Kubernetes, trial: Namespace, customer: Customer, cluster: dict[str, Any]
) -> None:
    path, namespace = f"/clusters/{cluster['id']}", namespace_of(kubernetes, cluster)
    start_instances(customer, cluster, 1, 2)

    run_operation(customer, "POST", f"{path}/resize", {"plan_type": "small-plus"})
    customer.wait_for_phase(cluster["id"], "healthy")
    (engine,) = namespace.get("pod/engine-0")["spec"]["containers"]
    assert engine["resources"]["limits"]["memory"] == "1Gi"

    assert eventually(lambda: customer.request("GET", f"{path}/view/monitors").ok, seconds=120)
    customer.api("POST", f"{path}/view/monitors", {"name": "Copied", "event_types": ["none"]})
    run_operation(customer, "POST", f"{path}/backups")
    (backup,) = customer.api("GET", f"{path}/backups")["items"]
    start_instances(customer, cluster, 3)
    clone = create_healthy_cluster(customer, channel="next", from_backup=backup["id"], archive_days=1)
    assert complete_instances(customer, clone) == {1, 2}
    assert eventually(lambda: customer.request("GET", f"/clusters/{clone['id']}/view/monitors/copied").ok, seconds=120)
    # Web reads this from the store itself.
    assert eventually(lambda: customer.api("GET", f"/clusters/{clone['id']}/archive")["earliest"], seconds=60)
    purge = run_operation(customer, "DELETE", f"/clusters/{clone['id']}?purge=true")
    assert {f"Namespace fp-{clone['id']}", "Pod engine-0", "StatefulSet engine"} <= set(purge["receipt"]["removed"])

    trial.in_pod("deploy/worker", "python", "manage.py", "shell", "--command", ADD_RELEASE)
    upgrade = run_operation(customer, "POST", f"{path}/upgrade", {"release": NEW})
    assert upgrade["steps"][0]["kind"] == "take_backup"
    assert customer.wait_for_phase(cluster["id"], "healthy")["release"] == NEW
    assert namespace.get("pod/engine-0")["spec"]["containers"][0]["image"] == f"{REPOSITORY}:{NEW}"

    check_undo_deletion(customer, cluster, namespace)
    check_deletion(customer, cluster, namespace)


def check_undo_deletion(customer: Customer, cluster: Mapping[str, Any], namespace: Namespace) -> None:
    """Check that the engine stops during the undo window and that undoing the deletion loses nothing."""
    deletion = customer.api("DELETE", f"/clusters/{cluster['id']}")
    customer.wait_for_phase(cluster["id"], "deletion_scheduled")
    assert eventually(lambda: namespace.get("pods")["items"] == [], seconds=WINDOW_SECONDS / 2)
    run_operation(customer, "POST", f"/clusters/{cluster['id']}/restore")
    restored = customer.wait_for_phase(cluster["id"], "healthy")
    assert restored["endpoint"] == cluster["endpoint"]
    assert complete_instances(customer, cluster) == {1, 2, 3}
    assert customer.api("GET", f"/operations/{deletion['id']}")["receipt"] is None


def check_deletion(customer: Customer, cluster: Mapping[str, Any], namespace: Namespace) -> None:
    """Check that everything is deleted after the undo window and listed in the deletion report."""
    volume = namespace.get("pvc/data-engine-0")["spec"]["volumeName"]
    deletion = run_operation(customer, "DELETE", f"/clusters/{cluster['id']}")
    report = deletion["receipt"]
    assert {
        f"Namespace {namespace.name}",
        f"PersistentVolumeClaim data-engine-0, volume {volume}",
        "StatefulSet engine",
        "Secret engine-tls",
        "Secret sealing-keys",
        "NetworkPolicy default-deny",
    } <= set(report["removed"])
    assert len(report["kept"]) == 2, "the manual backup and the pre-upgrade backup"
    assert not namespace.cluster.succeeds("get", "namespace", namespace.name)
    assert customer.request("GET", f"/clusters/{cluster['id']}").status_code == 404


# --- shutdown ---------------------------------------------------------------------------------------------------------


def test_no_pod_restarts_and_all_exit_in_time(trial: Namespace) -> None:
    selector = f"app.kubernetes.io/component in ({','.join(PROCESSES)})"
    pods = trial.get("pods", "-l", selector)["items"]
    assert {status["restartCount"] for pod in pods for status in pod["status"]["containerStatuses"]} == {0}
    for pod in pods:
        # Less than the 30 s grace period, so no pod was killed.
        trial.kubectl("delete", "pod", pod["metadata"]["name"], "--wait=true", "--timeout=28s")
