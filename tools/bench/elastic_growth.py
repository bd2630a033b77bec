"""The row "grow" of `make bench NAME=elastic`: a cluster with a ceiling takes four times what its first disk holds.

A twin without a ceiling gets the same load. Both the load and the readings run 90 times faster than in production.
"""

from __future__ import annotations

import contextlib
import secrets
import subprocess
import sys
import time
from collections.abc import Iterator
from typing import Any

import requests

from embedded.environment import chosen_ports
from embedded.http_client import UserClient, wait_for
from embedded.machine import Machine, prepare_machine, running
from embedded.setup import CHECKOUT
from tools.bench.figures import nodes_of, sign_up, temporary_home
from tools.bench.support.sizes import sized

SPEEDUP = 90
DISK_MIB = 256
VARIABLE_BYTES = 100_000
# The history is what fills first, and has a quarter of the disk.
STARTS = sized(4 * (DISK_MIB // 4) * 2**20 // VARIABLE_BYTES, tiny=5)
LOAD_SECONDS = sized(4 * 3600 / SPEEDUP, tiny=2)
# The view deletes history every 10 s.
SETTLE_SECONDS = sized(15, tiny=1)
_SHRINK_SIZE = f"""
from provisioning.models import Size
Size.objects.filter(pk="small").update(disk_mib={DISK_MIB})
"""
# In production, at most 100 s pass until a reading has been taken and acted on.
_FASTER_CLOCK = f"""
import time
from provisioning.monitoring import readings
from provisioning.services.cluster import automatic_growth
readings.INTERVAL /= {SPEEDUP}
while True:
    readings.read_due()
    automatic_growth.grow_due()
    time.sleep(100 / {SPEEDUP})
"""
_MODEL = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" id="bench" targetNamespace="bench">
<process id="note" isExecutable="true"><startEvent id="start"/></process></definitions>"""


class _Cluster:
    """A new cluster, and a REST client of its engine."""

    def __init__(self, owner: UserClient, name: str, **ceilings: int) -> None:
        body = {"name": name, "stage": "dev", "plan_type": "small", "channel": "stable", **ceilings}
        self.refusals = 0
        self._owner = owner
        self._path = f"/clusters/{owner.api('POST', '/clusters', body)['cluster']['id']}"
        wait_for(lambda: self.read()["phase"] == "healthy" or None, seconds=120, what="A healthy cluster")
        variables = owner.api("POST", f"{self._path}/credentials", {"name": "load"})["env"]
        self._url = f"{self.read()['endpoint']['rest']}/v2"
        self._session = requests.Session()
        self._session.trust_env = False
        self._session.verify = variables["GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"]
        grant = {"grant_type": "client_credentials", "audience": variables["ZEEBE_TOKEN_AUDIENCE"]}
        login = variables["ZEEBE_CLIENT_ID"], variables["ZEEBE_CLIENT_SECRET"]
        token = self._session.post(variables["ZEEBE_AUTHORIZATION_SERVER_URL"], grant, auth=login).json()
        self._session.headers["Authorization"] = f"Bearer {token['access_token']}"
        self._session.post(f"{self._url}/deployments", files={"resources": ("note.bpmn", _MODEL)}).raise_for_status()

    def read(self) -> Any:
        return self._owner.api("GET", self._path)

    def start_instance(self) -> None:
        variables = {f"part{number}": secrets.token_hex(VARIABLE_BYTES // 20) for number in range(10)}
        body = {"processDefinitionId": "note", "variables": variables}
        self.refusals += not self._session.post(f"{self._url}/process-instances", json=body).ok

    def has_lost_history(self) -> bool:
        found = self._session.post(f"{self._url}/process-instances/search", json={"page": {"limit": 1}}).json()
        is_reported = any(condition["type"] == "HistoryKept" for condition in self.read()["conditions"])
        return is_reported or found["page"]["totalItems"] < STARTS - self.refusals

    def describe(self) -> str:
        history = "history deleted early" if self.has_lost_history() else "all history kept"
        return f"{self.read()['size']['disk_mib']:,} MiB of disk, {self.refusals} refusals, {history}"


def measure_growth() -> str:
    """Run the load on a temporary installation, and return the result as a paragraph."""
    with temporary_home() as home, contextlib.redirect_stdout(sys.stderr):
        machine = prepare_machine(home, chosen_ports())
        with running(machine, lambda _title: contextlib.nullcontext()), _faster_clock(machine):
            machine.manage("owner", "shell", "-c", _SHRINK_SIZE)
            owner = sign_up(machine)
            growing = _Cluster(owner, "growing", max_disk_gib=2)
            fixed = _Cluster(owner, "fixed")
            nodes = set(nodes_of(machine))
            began = time.monotonic()
            for number in range(STARTS):
                time.sleep(max(0, began + number / STARTS * LOAD_SECONDS - time.monotonic()))
                growing.start_instance()
                fixed.start_instance()
            seconds = time.monotonic() - began
            time.sleep(SETTLE_SECONDS)
            restarts = len(nodes - set(nodes_of(machine)))
            is_met = not (growing.refusals or restarts or growing.has_lost_history())
            return (
                f"Grow: {STARTS:,} instances in {seconds:.0f} s bring four times the history that {DISK_MIB} MiB of "
                f"disk hold. With a ceiling: {growing.describe()}, {restarts} restarts. Without: {fixed.describe()}. "
                f"Goal, no refusal, restart or early deletion: {'met' if is_met else 'missed'}."
            )


@contextlib.contextmanager
def _faster_clock(machine: Machine) -> Iterator[None]:
    command = [sys.executable, str(CHECKOUT / "manage.py"), "shell", "-c", _FASTER_CLOCK]
    with subprocess.Popen(command, env=machine.environment("system"), stdout=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.terminate()
