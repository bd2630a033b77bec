"""What an operator does with the pods and Secrets of a trial."""

from __future__ import annotations

import base64
import json
import re

from tests.kubernetes import Namespace

_SCRAPE = "import urllib.request; print(urllib.request.urlopen('http://localhost:8000/metrics').read().decode())"


def run_in(flowplane: Namespace, process: str, *command: str) -> str:
    return flowplane.kubectl("exec", f"deploy/{process}", "-c", process, "--", *command)


def manage(flowplane: Namespace, *arguments: str) -> str:
    return run_in(flowplane, "worker", "flowplane", "manage", *arguments)


def list_alerts(flowplane: Namespace) -> set[str]:
    """Return the concerns on which the chart's alert rules would fire."""
    metrics = run_in(flowplane, "web", "python", "-c", _SCRAPE)
    return set(re.findall(r'^flowplane_concerns\{concern="(\w+)".* [1-9]', metrics, re.MULTILINE))


def count_restarts(namespace: Namespace, *selection: str) -> dict[str, int]:
    """Return how often each pod's containers have restarted, by the pod's uid."""
    return {
        pod["metadata"]["uid"]: sum(status["restartCount"] for status in pod["status"].get("containerStatuses", ()))
        for pod in namespace.get("pods", *selection)["items"]
    }


def read_secret(namespace: Namespace, name: str) -> dict[str, str]:
    return {key: base64.b64decode(value).decode() for key, value in namespace.get(f"secret/{name}")["data"].items()}


def write_secret(namespace: Namespace, name: str, entries: dict[str, str]) -> None:
    namespace.kubectl("patch", f"secret/{name}", "--patch", json.dumps({"stringData": entries}))


def run_sql(flowplane: Namespace, statements: str) -> str:
    psql = ("psql", "--host=/run/postgresql", "--username=postgres", "--no-align", "--tuples-only", "flowplane")
    return flowplane.in_pod("trial-postgres-0", *psql, "--command", statements).strip()


def run_redis(flowplane: Namespace, password: str, command: str) -> str:
    return flowplane.in_pod("trial-redis-0", "redis-cli", "-e", "--pass", password, *command.split()).strip()


def serve_store_with(flowplane: Namespace, *keys: dict[str, str]) -> None:
    """Restart the store, because rclone reads its keys only at its start."""
    pairs = ",".join(f'"{key["access-key"]},{key["secret-key"]}"' for key in keys)
    original = flowplane.get("configmap/trial")["data"]["store.sh"]
    script = re.sub(r"(?m)^RCLONE_AUTH_KEY=.*", f"RCLONE_AUTH_KEY='{pairs}'", original)
    flowplane.edit("configmap/trial", lambda found: found["data"].update({"store.sh": script}))
    flowplane.delete_pod("trial-store-0")
    flowplane.kubectl("rollout", "status", "statefulset/trial-store", "--timeout=300s")
    flowplane.edit("configmap/trial", lambda found: found["data"].update({"store.sh": original}))
