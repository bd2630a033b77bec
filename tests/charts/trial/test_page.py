"""The trial's page, with its commands as written. The tests follow the page in order."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from urllib.parse import unquote

import pytest

from tests.charts.trial import commands
from tests.charts.trial.terminal import WAIT_SECONDS, Terminal, is_console_served
from tests.e2e.stack import Customer
from tests.kubernetes import Kubernetes, eventually

# Requires the Flowplane image, which `make test-kubernetes-long` or `python -m tools.testbed product` builds.
pytestmark = [pytest.mark.kubernetes, pytest.mark.chaos, pytest.mark.timeout(1800)]

REGION_PAGES = "/operator/provisioning/region/trial"


def test_the_cluster_has_three_nodes(kubernetes: Kubernetes, cluster: str) -> None:
    namespace = kubernetes.inside(cluster.replace("/clusters/", "fp-"))
    assert eventually(lambda: namespace.get("statefulset/engine")["status"].get("readyReplicas") == 3)


def test_the_console_runs_the_sample(reader: Customer, cluster: str) -> None:
    assert eventually(lambda: reader.request("GET", f"{cluster}/view/sample").ok, seconds=WAIT_SECONDS)
    assert "The sample shop is running" in reader.press(f"{cluster}/view/sample")
    assert eventually(lambda: "A-1007" in reader.page(f"{cluster}/view/instances"))


def test_a_stock_worker_connects_through_the_port_forward(terminal: Terminal, reader: Customer, cluster: str) -> None:
    page = reader.press(f"{cluster}/connect")
    files = dict(re.findall(r'download="([^"]*)" href="data:application/octet-stream,([^"]*)"', page))
    for name in ("cluster.env", "greet.bpmn", "greet.py"):
        (terminal.downloads / name).write_text(unquote(files[name]))
    greet(terminal)


def greet(terminal: Terminal) -> None:
    terminal.run(commands.GREET, terminal.downloads)
    assert eventually(is_console_served)


def test_an_engine_checks_a_password_at_the_token_endpoint(terminal: Terminal) -> None:
    request = 'curl -sS -o /dev/null -w "%{http_code}\\n" "https://$ZEEBE_ADDRESS/engine-rest/version" --user'
    terminal.run(f'. ./cluster.env; {request} "$ZEEBE_CLIENT_ID:$ZEEBE_CLIENT_SECRET"\n# 200', terminal.downloads)


def test_a_backup_completes(reader: Customer, cluster: str) -> None:
    assert "Back up now" in reader.page(f"{cluster}/backups")
    operation = reader.wait_for_operation(reader.api("POST", f"{cluster}/backups"), seconds=WAIT_SECONDS)
    assert operation["state"] == "succeeded", operation
    assert "completed" in {backup["state"] for backup in reader.api("GET", f"{cluster}/backups")["items"]}


def test_the_region_passes_its_check(terminal: Terminal, cluster: str) -> None:
    terminal.run(commands.CHECK)


@pytest.fixture
def retaining_by_default(kubernetes: Kubernetes) -> Iterator[None]:
    """Of several default StorageClasses, Kubernetes uses the newest."""
    metadata = {"name": "retaining-default", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
    standard = kubernetes.get("storageclass/standard")
    kubernetes.apply(json.dumps({**standard, "metadata": metadata, "reclaimPolicy": "Retain"}))
    yield
    kubernetes.kubectl("delete", "storageclass/retaining-default")


@pytest.mark.usefixtures("retaining_by_default")
@pytest.mark.parametrize("trigger", ["button", "command"])
def test_the_self_test_fits_into_the_clocks_pod_and_leaves_nothing(
    kubernetes: Kubernetes, terminal: Terminal, operator: Customer, trigger: str
) -> None:
    def list_objects() -> set[str]:
        return set(kubernetes.kubectl("get", "namespaces,persistentvolumes", "-o", "name").split())

    def read_results() -> dict[str, str]:
        row = r'<td class="nowrap">(.+)</td>\s*<td><span class="state[^>]*>(.+)</span>'
        return dict(re.findall(row, operator.page(f"{REGION_PAGES}/change/").partition('id="self-test"')[2]))

    before = list_objects()
    if trigger == "button":
        assert "Test region" in operator.page(f"{REGION_PAGES}/change/")
        assert operator.submit(f"{REGION_PAGES}/actions/self-test/", reason="A new region", _confirmed="yes")
    else:
        terminal.run(commands.SELF_TEST)
    assert eventually(lambda: "Cleanup" in read_results(), seconds=2 * WAIT_SECONDS), read_results()
    others = {check: outcome for check, outcome in read_results().items() if outcome != "Passed"}
    # On a busy machine, a wake is slow enough for a warning.
    assert others.pop("Wake", "Warning") == "Warning"
    assert others == dict.fromkeys(("Scoped key", "Address", "Certificate"), "Warning")
    assert list_objects() <= before | {"namespace/flowplane-system"}
    (clock,) = kubernetes.inside("flowplane").get("pods", "-l", "app.kubernetes.io/component=clock")["items"]
    assert {status["restartCount"] for status in clock["status"]["containerStatuses"]} == {0}


def test_an_upgrade_keeps_secrets_sessions_and_credentials(
    kubernetes: Kubernetes, terminal: Terminal, reader: Customer
) -> None:
    def read_secrets() -> list[dict[str, str]]:
        found = kubernetes.inside("flowplane").get("secrets", "-l", "app.kubernetes.io/name=flowplane")
        return [secret["data"] for secret in found["items"]]

    before = read_secrets()
    assert before
    terminal.run(commands.UPGRADE)
    assert read_secrets() == before
    assert eventually(is_console_served)
    assert reader.is_signed_in
    greet(terminal)
