"""The chart's backup CronJob in real pods, with a PostgreSQL that is newer than the programs in Flowplane's image."""

from __future__ import annotations

import json
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import requests
from pyrage import x25519

from embedded.setup import CHECKOUT
from tests.charts.cases import merged
from tests.charts.product_installations import IN_PODS, install_product, wait_for_processes
from tests.kubernetes import Kubernetes, Namespace, eventually
from tools.testbed.product import NEWER_POSTGRES, SERVERS

# Requires the Flowplane image, which `make test-kubernetes-long` or `python -m tools.testbed product` builds.
pytestmark = [pytest.mark.kubernetes, pytest.mark.chaos, pytest.mark.timeout(900)]

NAMESPACE = "flowplane-backup"
ADDRESS = f"http://web.{NAMESPACE}.svc.cluster.local"
IDENTITY = x25519.Identity.generate()
CLAIM = {
    "apiVersion": "v1",
    "kind": "PersistentVolumeClaim",
    "metadata": {"name": "flowplane-backups"},
    "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "64Mi"}}},
}
VALUES = merged(
    IN_PODS,
    {
        "addresses": {"public": ADDRESS, "api": ADDRESS},
        "trial": {"postgres": {"image": NEWER_POSTGRES}},
        "backup": {
            "enabled": True,
            "existingClaim": "flowplane-backups",
            "recipients": [str(IDENTITY.to_public())],
            "postgresImage": NEWER_POSTGRES,
            # 29 February, so that only a test starts a backup.
            "schedule": "0 2 29 2 *",
        },
    },
)


@pytest.fixture(scope="module")
def installation(kubernetes: Kubernetes, helm: str) -> Iterator[Namespace]:
    """An installation in which only web runs. The other processes would leave a record in the region."""
    with install_product(kubernetes, helm, NAMESPACE, VALUES, CLAIM) as namespace:
        namespace.kubectl("scale", "deployment", "worker", "clock", "watch", "--replicas=0")
        wait_for_processes(namespace, "web")
        yield namespace


def run_sql(installation: Namespace, statement: str) -> str:
    psql = ("psql", "--host=/run/postgresql", "--username=postgres", "--dbname=flowplane", "-XAt")
    return installation.in_pod("trial-postgres-0", *psql, "--command", statement).strip()


def run_scheduled_backup(installation: Namespace) -> None:
    """Let the CronJob start one Job, which must succeed at its first attempt."""
    installation.edit("cronjob/backup", lambda cronjob: cronjob["spec"].update(schedule="* * * * *"))
    assert eventually(lambda: "active" in installation.get("cronjob/backup")["status"])
    installation.edit("cronjob/backup", lambda cronjob: cronjob["spec"].update(suspend=True))
    job = installation.kubectl("get", "jobs", "-l", "app.kubernetes.io/component=backup", "-o", "name").strip()
    assert eventually(lambda: {"succeeded", "failed"} & installation.get(job)["status"].keys() != set(), seconds=300)
    assert "failed" not in installation.get(job)["status"], installation.kubectl("logs", job, "--all-containers")


def read_documented_commands() -> list[str]:
    """Return the manual's commands to start an idle pod, wait, list, copy and rehearse a backup, and delete the pod."""
    section = (CHECKOUT / "docs/admin/backup-of-flowplane.md").read_text().partition("## On Kubernetes")[2]
    script = section.partition("```sh\n")[2].partition("```")[0]
    return script.replace("\\\n", "").replace("-n flowplane ", f"-n {NAMESPACE} ").splitlines()


def test_backup_of_a_newer_server_restores(installation: Namespace, tmp_path: Path) -> None:
    def run(command: str) -> str:
        variables = os.environ | {"KUBECONFIG": str(installation.cluster.kubeconfig)}
        argv = ["bash", "-o", "pipefail", "-c", command]
        result = subprocess.run(
            argv, cwd=tmp_path, env=variables, capture_output=True, text=True, check=False, timeout=400
        )
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    own_major = re.findall(r"\d+", installation.in_pod("deploy/web", "pg_dump", "--version"))[0]
    assert int(run_sql(installation, "SHOW server_version_num")) // 10000 > int(own_major)
    run_sql(installation, "UPDATE provisioning_region SET name = 'Before'")

    run_scheduled_backup(installation)
    run_sql(installation, "UPDATE provisioning_region SET name = 'After'")

    start, wait, list_files, copy, rehearse, delete = read_documented_commands()
    (tmp_path / "flowplane.identity").write_text(f"{IDENTITY}\n")
    run(start)
    run(wait)
    (name,) = run(list_files).split()
    run(copy.replace("FILE", name))
    assert (tmp_path / name).read_bytes().startswith(b"age-encryption.org/v1\n")
    run(rehearse.replace("FILE", name))
    assert run_sql(installation, "SELECT name FROM provisioning_region") == "After"

    installation.kubectl("scale", "deployment/web", "--replicas=0")
    installation.kubectl("wait", "--for=delete", "pods", "-l", "app.kubernetes.io/component=web", "--timeout=120s")
    run(rehearse.replace("FILE", name).replace("--rehearse", ""))
    run(delete)
    installation.kubectl("scale", "deployment/web", "--replicas=1")
    wait_for_processes(installation, "web")

    assert run_sql(installation, "SELECT name FROM provisioning_region") == "Before"
    checks = requests.get(f"{ADDRESS}/readyz", timeout=30).json()["checks"]
    assert checks["migrations"]["ok"], checks


def test_backup_with_older_programs_names_the_value_to_set(installation: Namespace) -> None:
    job = json.loads(
        installation.kubectl("create", "job", "older", "--from=cronjob/backup", "--dry-run=client", "-o", "json")
    )
    job["spec"]["backoffLimit"] = 0
    job["spec"]["template"]["spec"]["initContainers"][0]["image"] = SERVERS

    installation.kubectl("create", "-f", "-", objects=json.dumps(job))

    installation.kubectl("wait", "--for=condition=failed", "job/older", "--timeout=300s")
    assert "set backup.postgresImage to postgres:18" in installation.kubectl("logs", "job/older")
