"""OpenTofu manages the provider's example on the demo's stack. Each test goes on from the one before it."""

import json
import re
import shutil
import signal
import subprocess

import pytest

from embedded.http_client import wait_for
from embedded.installing import conda
from embedded.setup import CHECKOUT
from engine.tests.go_tools import build_go_tool
from tenants.limits import KEPT_WHILE_LIMITED
from tenants.roles import API_SCOPES
from tools.scratch import free_port

pytestmark = [pytest.mark.servers, pytest.mark.engine]

PROGRAM = "terraform-provider-flowplane"
ONLY_WORKER = "-target=flowplane_cluster_credential.worker"
RUN_SHORT_OF_MEMORY = """
from django.db import transaction
from django.utils.timezone import now
from provisioning.models import ClusterReading
from provisioning.services.cluster.automatic_growth import grow_due
with transaction.atomic():
    figures = dict(read_at=now(), fill_percent=75, nodes=[dict(lasting_memory_percent=75, position=0)])
    ClusterReading.objects.update_or_create(cluster_id="{}", defaults=figures)
    grow_due()
"""
NAMES = {
    "cluster": "orders",
    "cluster_credential": "worker",
    "api_credential": "pipeline",
    "member": "developer",
    "budget": "monthly",
    "webhook": "failures",
}


class Project:
    def __init__(self, program, folder, environment):
        self.program, self.folder, self.environment, self.overrides = program, folder, environment, {}

    def run(self, *arguments, status=0, **environment):
        result = subprocess.run(
            [self.program, *arguments, "-no-color"],
            cwd=self.folder,
            env=self.environment | environment,
            capture_output=True,
            text=True,
            check=False,
        )
        assert result.returncode == status, result.stdout + result.stderr
        return " ".join((result.stdout + result.stderr).split())

    def apply(self, **options):
        return self.run("apply", "-auto-approve", **options)

    def change(self, kind, **attributes):
        self.overrides.setdefault(f"flowplane_{kind}", {NAMES[kind]: {}})[NAMES[kind]].update(attributes)
        (self.folder / "override.tf.json").write_text(json.dumps({"resource": self.overrides}))

    def state(self, kind):
        resources = json.loads((self.folder / "terraform.tfstate").read_text())["resources"]
        return next(it["instances"][0]["attributes"] for it in resources if it["type"] == f"flowplane_{kind}")


def make_variables(customer, name, **settings):
    """Create an API credential, and return the variables with which the provider uses it."""
    credential = customer.api("POST", "/api-credentials", {"name": name, "scopes": sorted(API_SCOPES), **settings})
    return {"FLOWPLANE_CLIENT_ID": credential["client_id"], "FLOWPLANE_CLIENT_SECRET": credential["client_secret"]}


@pytest.fixture(scope="module")
def limited_to_dev(owner):
    return make_variables(owner, "dev", scopes=sorted(API_SCOPES & KEPT_WHILE_LIMITED), limits={"stages": ["dev"]})


@pytest.fixture(scope="module")
def owner(stack):
    return stack.customer()


@pytest.fixture(scope="module")
def colleague(stack):
    return stack.customer()


@pytest.fixture(scope="module")
def project(stack, owner, colleague, tmp_path_factory):
    folder, program = tmp_path_factory.mktemp("tofu"), conda.provide_prefix(stack.home.cache, "opentofu") / "bin/tofu"
    platform = json.loads(subprocess.check_output([program, "version", "-json"]))["platform"]
    plugins = folder / ".terraform.d/plugins/flowplane.local/flowplane/flowplane/0.1.0" / platform
    plugins.mkdir(parents=True)
    shutil.copy(build_go_tool(CHECKOUT / "terraform", PROGRAM), plugins / PROGRAM)
    shutil.copy(CHECKOUT / "terraform/example/main.tf", folder)
    (folder / "ca.pem").write_text(owner.page("/api/v1/trust/ca-bundle.pem"), encoding="utf-8-sig")
    environment = {
        "HOME": folder,
        "FLOWPLANE_URL": f"{stack.api_url}/api/v1/clusters",
        "FLOWPLANE_CA_BUNDLE": "~/ca.pem",
        **make_variables(owner, "terraform"),
        "TF_VAR_developer": colleague.api("GET", "/me")["label"].upper(),
        "TF_VAR_webhook_url": f"https://localhost:{free_port()}/failures",
    }
    project = Project(program, folder, environment)
    project.run("init")
    return project


def test_apply_creates_everything_and_the_second_plan_is_empty(project, owner):
    project.change("cluster", sleeps_when_unused=True)
    assert "6 added" in project.apply()
    (cluster,) = owner.api("GET", "/clusters")["items"]
    assert cluster["sleeps_when_unused"]
    assert (cluster["phase"], cluster["backups_kept"], cluster["tags"]) == ("healthy", 10, {"team": "payments"})
    assert project.state("cluster")["grpc_address"] == cluster["endpoint"]["grpc"]
    worker = project.state("cluster_credential")
    assert worker["client_secret"] in worker["env_files"]["shell"]
    assert "No changes" in project.run("plan")


def test_an_apply_does_not_take_back_an_automatic_growth(project, owner, stack):
    cluster_id = project.state("cluster")["id"]
    project.change("cluster", max_size="small-plus", max_disk_gib=4)
    project.apply()

    stack.manage("system", "shell", "-c", RUN_SHORT_OF_MEMORY.format(cluster_id))

    assert owner.wait_for_phase(cluster_id, "healthy")["plan_type"] == "small-plus"
    assert "No changes" in project.run("plan")
    owner.wait_for_operation(owner.api("POST", f"/clusters/{cluster_id}/resize", {"plan_type": "small"}))


def test_another_organizations_credential_changes_nothing(project, colleague):
    foreign = make_variables(colleague, "terraform")
    file = project.folder / "terraform.tfstate"
    resources = json.loads(file.read_text())["resources"]
    for command in (["plan"], ["destroy", "-auto-approve", "-refresh=false"]):
        assert "belongs to the organization" in project.run(*command, status=1, **foreign)

    earlier = json.loads(file.read_text())
    for resource in earlier["resources"]:
        for name in ("organization_id", "secret_version", "keeps_previous_secret", "previous_secret_id"):
            resource["instances"][0]["attributes"].pop(name, None)
    file.write_text(json.dumps(earlier))
    assert "before the provider recorded organizations" in project.run("plan", status=1, **foreign)
    assert "No changes" in project.apply()
    assert len(json.loads(file.read_text())["resources"]) == len(resources)
    assert all(project.state(kind)["organization_id"] for kind in NAMES)


def test_what_limits_hide_does_not_count_as_deleted(project, owner, limited_to_dev):
    cluster = f"/clusters/{project.state('cluster')['id']}"
    hidden = "outside the limits"
    assert hidden in project.run("plan", "-target=flowplane_api_credential.pipeline", status=1, **limited_to_dev)
    owner.api("PATCH", cluster, {"stage": "test"})
    for command in (["plan"], ["destroy", "-auto-approve"], ["destroy", "-auto-approve", "-refresh=false"]):
        assert hidden in project.run(*command, ONLY_WORKER, status=1, **limited_to_dev)
    owner.api("PATCH", cluster, {"stage": "dev"})

    assert owner.request("DELETE", f"{cluster}/credentials/{project.state('cluster_credential')['id']}").ok
    assert "1 added" in project.run("apply", "-auto-approve", ONLY_WORKER, **limited_to_dev)


def test_secrets_are_rotated_without_a_gap(project, owner):
    worker = project.state("cluster_credential")
    paths = {
        "cluster_credential": f"/clusters/{worker['cluster_id']}/credentials/{worker['id']}",
        "api_credential": f"/api-credentials/{project.state('api_credential')['id']}",
    }
    secrets = {kind: [project.state(kind)["client_secret"]] for kind in paths}

    def change_and_check(expected, **attributes):
        """`expected` says which of each credential's secrets are active afterwards, the oldest first."""
        for kind in paths:
            project.change(kind, **attributes)
        output = project.apply()
        for kind, path in paths.items():
            secrets[kind].append(project.state(kind)["client_secret"])
            active = tuple(it["prefix"] for it in owner.api("GET", path)["secrets"])
            assert [it.startswith(active) for it in dict.fromkeys(secrets[kind])] == expected
        assert secrets["cluster_credential"][-1] in project.state("cluster_credential")["env_files"]["shell"]
        return output

    signing_secret = project.state("webhook")["secret"]
    project.change("webhook", secret_version="1")
    assert "0 added, 3 changed, 0 destroyed" in change_and_check([True, True], secret_version="1")
    assert project.state("webhook")["secret"] not in (None, signing_secret)
    # A plan does not know this value yet.
    change_and_check([False, True, True], secret_version="${substr(timestamp(), 0, 1)}")
    change_and_check([False, False, True], secret_version="2", keeps_previous_secret=False)
    assert "before clients have the new one" in change_and_check([False, False, False, True], secret_version="3")
    project.change("webhook", secret_version=None)
    change_and_check([False, False, False, True], secret_version=None, keeps_previous_secret=None)

    path = paths["api_credential"]
    assert owner.request("DELETE", f"{path}/secrets/{owner.api('GET', path)['secrets'][0]['id']}").ok
    assert "The secret in the state was revoked" in project.run("plan")


def test_changes_happen_in_place_and_keep_their_spelling(project, owner, colleague):
    project.change("cluster", name=" Cafe\u0301 ", plan_type="small-plus", is_protected=True)
    project.change("cluster_credential", scopes=["jobs:work"], expires_at="2099-01-01T01:00:00+01:00")
    project.change("member", role="viewer")
    project.change("budget", amount=12_000_000)
    output = project.apply()
    assert "Clients are disconnected" in output
    assert "0 added, 4 changed, 0 destroyed" in output
    assert [(it["name"], it["plan_type"]) for it in owner.api("GET", "/clusters")["items"]] == [("Café", "small-plus")]

    mailbox = f"/mailbox?to={project.state('member')['email'].lower()}"
    link = wait_for(lambda: re.search(r"/invitations/(\w+)", colleague.page(mailbox)), seconds=60, what="The mail")
    colleague.api("POST", "/invitations/accept", {"token": link[1]})
    assert "No changes" in project.apply()
    assert owner.api("GET", f"/members/{project.state('member')['member_id']}")["role"] == "viewer"


def test_a_credential_is_limited_to_job_types(project, owner):
    worker = project.state("cluster_credential")
    path = f"/clusters/{worker['cluster_id']}/view/credentials/{{}}/job-types"
    project.change("cluster_credential", job_types=["pack", "ship"])
    assert "The scopes would bypass the job types" in project.run("plan", status=1)
    project.change("cluster_credential", scopes=["jobs:work_listed"])
    assert "0 added, 1 changed" in project.run("apply", "-auto-approve", ONLY_WORKER)
    assert owner.api("GET", path.format(worker["id"]))["job_types"] == ["pack", "ship"]

    owner.api("PUT", path.format(worker["id"]), {"job_types": ["pay"]})
    assert "0 added, 1 changed" in project.run("apply", "-auto-approve", ONLY_WORKER)
    assert owner.api("GET", path.format(worker["id"]))["job_types"] == ["pack", "ship"]
    project.run("apply", "-auto-approve", ONLY_WORKER, "-replace=flowplane_cluster_credential.worker")
    path = path.format(project.state("cluster_credential")["id"])
    assert owner.api("GET", path)["job_types"] == ["pack", "ship"]
    owner.wait_for_operation(owner.api("POST", f"/clusters/{worker['cluster_id']}/suspend", {}))
    assert "Its job types were not compared" in project.run("plan", ONLY_WORKER)
    owner.wait_for_operation(owner.api("POST", f"/clusters/{worker['cluster_id']}/resume", {}))

    project.change("cluster_credential", job_types=None, scopes=worker["scopes"])
    project.apply()
    assert owner.api("GET", path)["is_limited"] is False


def test_drift_is_found_and_undone(project, owner):
    cluster = f"/clusters/{project.state('cluster')['id']}"
    drift = {
        cluster: {"tags": {}},
        f"/members/{project.state('member')['member_id']}": {"role": "developer", "limits": None},
        f"/api-credentials/{project.state('api_credential')['id']}": {"limits": None},
        f"/webhooks/{project.state('webhook')['id']}": {"url": f"https://localhost:{free_port()}/"},
    }

    def read():
        found = [owner.api("GET", path) for path in drift]
        return [it.get(name) for it in found for name in ("tags", "role", "limits", "origin")]

    before = read()
    for path, changes in drift.items():
        owner.api("PATCH", path, changes)
    for path in ("/billing/budget", f"{cluster}/credentials/{project.state('cluster_credential')['id']}"):
        assert owner.request("DELETE", path).ok
    assert "2 added, 4 changed, 0 destroyed" in project.apply()
    assert read() == before


def test_mistakes_lose_nothing(project):
    assert "invalid_client" in project.apply(status=1, FLOWPLANE_CLIENT_SECRET="wrong")
    project.change("cluster", region="elsewhere")
    assert 'Set region back to "local"' in project.apply(status=1)
    project.change("cluster", region="local")

    before = project.state("api_credential")
    project.change("api_credential", scopes=["cluster:read"])
    assert "not a scope that you can grant" in project.apply(status=1)
    project.change("api_credential", scopes=before["scopes"], limits={"stage": ["dev"]})
    assert "limits.stages" in project.apply(status=1)
    project.change("api_credential", limits=before["limits"])
    assert project.state("api_credential") == before


def test_ctrl_c_keeps_track_of_what_is_being_created(project, stack):
    (file := project.folder / "late.tf").write_text(
        'resource "flowplane_api_credential" "second" {\n name = "late"\n scopes = ["clusters:read"]\n}'
    )
    argv = [project.program, "apply", "-auto-approve", "-target=flowplane_api_credential.second"]
    waiting = "SELECT 1 FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY(pg_blocking_pids(pid))"
    with stack.superuser() as database, database.transaction():
        # Holds the request at the check of its foreign key, if not before.
        database.execute(
            "SELECT 1 FROM tenants_organization WHERE id = "
            "(SELECT organization_id FROM tenants_credential WHERE client_id = %s) FOR UPDATE",
            [project.environment["FLOWPLANE_CLIENT_ID"]],
        )
        apply = subprocess.Popen(argv, cwd=project.folder, env=project.environment, stdout=subprocess.PIPE)
        wait_for(lambda: database.execute(waiting).fetchone(), seconds=60, what="The request")
        apply.send_signal(signal.SIGINT)
        assert any(b"Stopping operation" in line for line in apply.stdout)
    apply.communicate()
    file.unlink()
    assert "1 destroyed" in project.apply()


def test_a_lost_state_is_imported(project):
    ids = {kind: project.state(kind).get("id") for kind in NAMES} | {"member": project.state("member")["email"]}
    ids["cluster_credential"] = f"{ids['cluster']}/{ids['cluster_credential']}"
    (project.folder / "terraform.tfstate").unlink()
    assert "has a budget already" in project.run("apply", "-auto-approve", "-target=flowplane_budget.monthly", status=1)

    blocks = (f'import {{\n to = flowplane_{kind}.{NAMES[kind]}\n id = "{it}"\n}}\n' for kind, it in ids.items())
    (project.folder / "imports.tf").write_text("".join(blocks))
    # The changes are two spellings, and the URL that cannot be read.
    assert "6 imported, 0 added, 3 changed, 0 destroyed" in project.apply()
    assert "No changes" in project.run("plan")
    (project.folder / "imports.tf").unlink()


def test_destroy_respects_protection_and_can_be_undone(project, owner, limited_to_dev):
    cluster_id = project.state("cluster")["id"]
    assert "is protected" in project.run("destroy", "-auto-approve", status=1)
    assert owner.api("GET", f"/clusters/{cluster_id}/credentials")["items"], "its workers must keep working"

    owner.api("PATCH", f"/clusters/{cluster_id}", {"is_protected": False})
    state = (project.folder / "terraform.tfstate").read_text()
    output = project.run("destroy", "-auto-approve")
    assert "6 destroyed" in output
    assert "revoked for good" in output
    assert [len(owner.api("GET", it)["items"]) for it in ("/members", "/api-credentials", "/webhooks")] == [1, 2, 0]
    assert owner.request("GET", "/billing/budget").status_code == 404
    assert owner.api("GET", f"/clusters/{cluster_id}")["delete_after"]
    (project.folder / "terraform.tfstate").write_text(state)
    assert f"undo-deletion {cluster_id}" in project.run("plan")
    owner.delete_cluster(cluster_id)
    assert "2 to add" in project.run("plan", ONLY_WORKER, **limited_to_dev)
