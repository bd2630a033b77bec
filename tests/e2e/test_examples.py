"""Both shops of examples/README.md, on a real cluster and a real Kafka, appear on one page of the console."""

import re
import subprocess
import sys

import pytest

from embedded.http_client import wait_for
from embedded.setup import CHECKOUT
from tests.e2e.clusters import running_cluster
from tests.kafka import starting_kafka
from tools.scratch import free_port

pytestmark = [pytest.mark.servers, pytest.mark.engine]


@pytest.fixture
def kafka():
    with starting_kafka() as await_address:
        yield await_address


def await_comparison(cluster, monitor, ended_count):
    def ask():
        result = cluster.customer.api("GET", f"{cluster.path}/view/monitors/{monitor}/comparison")["result"]
        is_complete = (
            result and result["is_current"] and result["compared_count"] - result["running_count"] == ended_count
        )
        return result if is_complete else None

    return wait_for(ask, seconds=120, what=f"The comparison of {monitor}")


@pytest.mark.timeout(600)
def test_both_shops_are_monitored_on_one_page(stack, kafka, tmp_path):
    customer = stack.customer()
    with running_cluster(stack, customer) as cluster:

        def run(example, *arguments):
            command = [sys.executable, "-m", f"examples.{example}", *arguments]
            variables = {"LANG": "C.UTF-8", "PYTHONPATH": str(CHECKOUT), **cluster.variables}
            done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True, check=False)
            assert done.returncode == 0, done.stdout + done.stderr
            return done.stdout

        run("monitoring", "set-up", "--kafka", f"localhost:{free_port()}")
        assert (
            len(customer.api("GET", f"/clusters/{cluster.variables['CAMUNDA_CLUSTER_ID']}/view/monitors")["items"]) == 2
        )
        address = kafka()
        link = run("monitoring", "set-up", "--kafka", address, "--console", stack.public_url).split()[-1]
        run("order_fulfilment", "run")
        run("monitoring", "deliver")
        choreography = "order_choreography", "--kafka", address, "--prefix", "c"
        assert "3 fulfilled (1 with a retried payment, 1 late), 1 refused" in run(*choreography, "--lose-event")

        orchestrated = await_comparison(cluster, "orchestrated-orders", 5)
        assert (orchestrated["deviations"], orchestrated["unseen_elements"]) == ([], [])
        assert await_comparison(cluster, "choreographed-orders", 4)["running_count"] == 1

        assert "4 fulfilled" in run(*choreography)
        choreographed = await_comparison(cluster, "choreographed-orders", 5)
        assert {it["activity"]: it["case_count"] for it in choreographed["deviations"]} == {
            "com.example.payment-failed": 1,
            "com.example.retry-requested": 1,
        }

        page = customer.page(link.removeprefix(stack.public_url))
        graphs = dict(re.findall(r'aria-label="Graph of (.+?)"(.+?)</svg>', page, re.DOTALL))
        assert all(step in graphs["Orchestrated orders"] for step in ("Retrieve payment", "parcel-delivered"))
        assert all(step in graphs["Choreographed orders"] for step in ("payment-retrieved", "path return"))
