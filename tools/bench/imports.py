"""`make bench NAME=import`: ten times the instances take at most twelve times as long, in the same memory.

Each round runs `flowctl import` from a Camunda 7.24.0 on PostgreSQL, through Flowplane's API, into a new cluster.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import NamedTuple

import psutil
import psycopg
import requests

from embedded.environment import chosen_ports
from embedded.http_client import wait_for
from embedded.installing.programs import POSTGRES, provide_program
from embedded.machine import Machine, prepare_machine, running
from embedded.setup import CHECKOUT
from tools.bench.figures import create_cluster, nodes_of, remove_cluster, sign_up, temporary_home
from tools.bench.support.formatting import MET, describe_machine, format_median, judge_at_most
from tools.bench.support.pairs import interleaved, ratio_of
from tools.bench.support.sizes import sized

_SCOPES = ("clusters:read", "workflows:read", "workflows:write", "models:write")
# That of the JVM in `engine/tests/servers/camunda7.py`. An import stops until its cluster has a zone.
_SOURCE_ZONE = "Europe/Berlin"
_MODEL = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" targetNamespace="bench"
xmlns:camunda="http://camunda.org/schema/1.0/bpmn"><message id="cancel" name="cancel"/>
<process id="order" isExecutable="true"><startEvent id="start"/>
<sequenceFlow id="flow" sourceRef="start" targetRef="ship"/>
<serviceTask id="ship" camunda:type="external" camunda:topic="ship"/>
<boundaryEvent id="late" attachedToRef="ship"><timerEventDefinition><timeDuration>P3D</timeDuration>
</timerEventDefinition></boundaryEvent>
<boundaryEvent id="cancelled" attachedToRef="ship"><messageEventDefinition messageRef="cancel"/></boundaryEvent>
</process></definitions>"""


class _Cost(NamedTuple):
    """Of `stage` and `commit` together, which is the application's downtime. The memory is the highest RSS."""

    seconds: float
    importer_mib: float
    node_mib: float


class _Source(NamedTuple):
    url: str
    database: str

    def fill(self, count: int) -> None:
        """Replace all that the engine has by this many orders."""
        with requests.Session() as session, ThreadPoolExecutor(4) as pool:
            session.trust_env = False
            for deployment in session.get(f"{self.url}/deployment").json():
                session.delete(f"{self.url}/deployment/{deployment['id']}?cascade=true").raise_for_status()
            session.post(f"{self.url}/deployment/create", files={"order": ("order.bpmn", _MODEL)}).raise_for_status()

            def start(number: int) -> None:
                variables = {"total": {"value": number}, "address": {"value": f"{number:0300}"}}
                body = {"businessKey": f"order-{number}", "variables": variables}
                session.post(f"{self.url}/process-definition/key/order/start", json=body).raise_for_status()

            list(pool.map(start, range(count)))
        with psycopg.connect(self.database, autocommit=True) as connection:
            connection.execute("VACUUM ANALYZE")


class _Importer:
    def __init__(self, machine: Machine, source: _Source) -> None:
        self._machine = machine
        self._source = source
        self._owner = sign_up(machine)
        credential = self._owner.api("POST", "/api-credentials", {"name": "import", "scopes": _SCOPES})
        self._environment = {
            "PYTHONPATH": str(CHECKOUT / "client"),
            "FLOWPLANE_URL": machine.ports.public_url,
            "FLOWPLANE_CLIENT_ID": credential["client_id"],
            "FLOWPLANE_CLIENT_SECRET": credential["client_secret"],
        }

    def measure(self, count: int) -> _Cost:
        self._source.fill(count)
        cluster_id = create_cluster(self._owner)["cluster"]["id"]
        read = partial(self._owner.api, "GET", f"/clusters/{cluster_id}")
        wait_for(lambda: read()["phase"] == "healthy" or None, seconds=120, what="A healthy cluster")
        self._owner.api("POST", f"/clusters/{cluster_id}/view/time-zone", {"time_zone": _SOURCE_ZONE})
        seconds, importer, node = zip(
            *(self._run(step, cluster_id, count) for step in ("stage", "commit")), strict=True
        )
        remove_cluster(self._owner, cluster_id)
        return _Cost(sum(seconds), max(importer), max(node))

    def _run(self, step: str, cluster_id: str, count: int) -> _Cost:
        argv = [sys.executable, "-m", "flowplane_client", "import", step, cluster_id, self._source.url, "-y", "--json"]
        (node,) = nodes_of(self._machine)
        importer_bytes = node_bytes = 0
        began = time.monotonic()
        with tempfile.TemporaryFile() as output, subprocess.Popen(argv, env=self._environment, stdout=output) as child:
            importer = psutil.Process(child.pid)
            while child.poll() is None:
                time.sleep(0.1)
                importer_bytes = max(importer_bytes, importer.memory_info().rss)
                node_bytes = max(node_bytes, node.memory_info().rss)
            output.seek(0)
            if child.returncode or json.load(output)["instance_count"] != count:
                raise SystemExit(f"`flowctl import {step}` has not taken all {count:,} instances.")
        return _Cost(time.monotonic() - began, importer_bytes / 2**20, node_bytes / 2**20)


@contextlib.contextmanager
def _serving_source(machine: Machine) -> Iterator[_Source]:
    postgres = provide_program(machine.home.cache, POSTGRES)
    argv = [sys.executable, "-m", "benchmark.peers.import_source", str(postgres)]
    with subprocess.Popen(
        argv, cwd=CHECKOUT / "engine", stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as it:
        assert it.stdout is not None
        # On the first run, Maven writes to the same output.
        matches = (re.search(r"(http://\S+) (postgresql://\S+)", line) for line in it.stdout)
        yield _Source(*next(filter(None, matches)).groups())


def main() -> None:
    """Measure both sizes in alternating rounds, and judge their ratios."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=sized(3, tiny=1))
    parser.add_argument("--instances", type=int, default=sized(1000, tiny=6), help="of the smaller import")
    options = parser.parse_args()
    sizes = (options.instances, 10 * options.instances)
    print(describe_machine())
    with temporary_home() as home, contextlib.redirect_stdout(sys.stderr):
        machine = prepare_machine(home, chosen_ports())
        with running(machine, lambda _title: contextlib.nullcontext()), _serving_source(machine) as source:
            importer = _Importer(machine, source)
            # Java would otherwise still be compiling during the first small import.
            for _ in range(sized(1, tiny=0)):
                importer.measure(options.instances)
            costs = interleaved({f"{it:,}": partial(importer.measure, it) for it in sizes}, options.rounds)
    for count, measured in costs.items():
        seconds, importer_mib, node_mib = (format_median(values) for values in zip(*measured, strict=True))
        print(f"{count} instances: seconds {seconds}, MiB of flowctl {importer_mib}, MiB of the node {node_mib}")
    verdicts = []
    for title, field, goal in (("time", "seconds", 12), ("memory of flowctl", "importer_mib", 1.2)):
        few, many = ([getattr(cost, field) for cost in measured] for measured in costs.values())
        ratio = ratio_of(many, few)
        verdicts.append(judge_at_most(ratio.median, goal, "x"))
        print(f"{title}: {ratio}, goal {verdicts[-1]}")
    print(f"goals met: {sum(verdict.endswith(MET) for verdict in verdicts)} of {len(verdicts)}")


if __name__ == "__main__":
    main()
