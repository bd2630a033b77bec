"""Every published worker goes on after repeated outages, each of which begins while it holds jobs."""

import os
import select
import signal
import subprocess
from contextlib import ExitStack, suppress

import pytest
import requests

from common.linux import open_pidfd
from embedded.http_client import wait_for
from embedded.setup import VENV
from examples.order_fulfilment.samples import make_order
from tests.e2e.worker_programs import list_programs

pytestmark = [pytest.mark.faults, pytest.mark.engine, pytest.mark.timeout(1800)]

# The test environment already has what these need.
INSTALLED = ("console-python", "guide-python", "shop")
OUTAGES = 3
# pyzeebe gives up after ten errors by default. All outages together fail more jobs than any client works on at once.
JOBS = 12
MODEL = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" targetNamespace="urn:test"
    xmlns:camunda="http://camunda.org/schema/1.0/bpmn">
  <process id="{name}" isExecutable="true" camunda:historyTimeToLive="1">
    <startEvent id="start"/><sequenceFlow id="flow" sourceRef="start" targetRef="work"/>{task}
  </process>
</definitions>"""
LOOP = "<multiInstanceLoopCharacteristics><loopCardinality>${jobs}</loopCardinality></multiInstanceLoopCharacteristics>"
# A script's failure is reported by other code than its result.
SCRIPT = "<script>if (loopCounter % 2) throw new Error('odd')</script>"


class Worker:
    """A running program, with a process whose instances have a given number of its jobs."""

    def __init__(self, program, folder, env_file, post):
        self._program = program
        self._post = post
        self._log = folder / "log"
        for name, content in {**program.files, "cluster.env": env_file}.items():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(content)
        path = f"{folder}/.venv/bin:{VENV}/bin:{os.environ['PATH']}"
        if program.name not in INSTALLED:
            # Package managers need this machine's settings and caches.
            settings = {**os.environ, "PATH": path, "CGO_ENABLED": "0"}
            subprocess.run(["sh", "-ec", program.install], cwd=folder, env=settings, check=True)
        task = f'<serviceTask id="work" camunda:type="external" camunda:topic="{program.job_type}">{LOOP}</serviceTask>'
        if program.name == "scripts":
            task = f'<scriptTask id="work" scriptFormat="javascript">{LOOP}{SCRIPT}</scriptTask>'
        post("deployments", files={"resources": ("model.bpmn", MODEL.format(name=program.name, task=task))})
        # Clients keep their tokens in the home folder, and Java does not read HOME.
        bare = {"PATH": path, "HOME": str(folder), "JDK_JAVA_OPTIONS": f"-Duser.home={folder}"}
        with self._log.open("w") as log:
            command = ["sh", "-ec", program.start]
            self._shell = subprocess.Popen(command, cwd=folder, env=bare, stdout=log, stderr=log, process_group=0)

    def send_signal(self, number):
        with suppress(ProcessLookupError):
            os.killpg(self._shell.pid, number)

    def close(self):
        self.send_signal(signal.SIGKILL)
        self._shell.wait()

    def _start(self, jobs, **options):
        variables = {"jobs": jobs, "amount": 25, "order": make_order("order-1").to_variables()}
        body = {"processDefinitionId": self._program.name, "variables": variables, **options}
        self._post("process-instances", json=body)

    def freeze_with_jobs(self):
        """Return True if the frozen worker's poll has got jobs. Between two polls, it is thawed again."""
        self.send_signal(signal.SIGSTOP)
        self._start(JOBS)
        poll = {"type": self._program.job_type, "maxJobsToActivate": JOBS, "timeout": 3_600_000, "requestTimeout": -1}
        if len(self._post("jobs/activation", json=poll)["jobs"]) < JOBS:
            return True
        self.send_signal(signal.SIGCONT)
        return None

    def find_failure(self):
        """Return the end of the worker's output, unless it completes a new job."""
        if self._shell.poll() is None:
            with suppress(AssertionError):
                self._start(1, awaitCompletion=True, requestTimeout=150_000)
                return ""
        return f"\n--- {self._program.name}\n{self._log.read_text()[-1500:]}"


def kill_and_wait(pid):
    """A dying engine would reset the next connection before its handshake, and Python then leaks the socket."""
    with suppress(ProcessLookupError), os.fdopen(open_pidfd(pid), "rb", buffering=0) as process:
        os.kill(pid, signal.SIGKILL)
        select.select([process], [], [])


# Installing takes packages that no lock file pins, so it is left out of the suites.
@pytest.mark.parametrize("installs", [False, pytest.param(True, marks=pytest.mark.chaos)])
def test_workers_go_on_after_repeated_outages(stack, tmp_path, installs):
    customer = stack.customer()
    created = customer.create_cluster()
    cluster_id = created["cluster"]["id"]
    assert customer.wait_for_operation(created["operation"])["state"] == "succeeded"
    credential = customer.api("POST", f"/clusters/{cluster_id}/credentials", {"name": "workers"})
    settings = credential["env"]
    headers = {"Authorization": f"Bearer {stack.access_token(settings)}"}

    def post(path, **content):
        url = f"{settings['ZEEBE_REST_ADDRESS']}/v2/{path}"
        response = requests.post(url, headers=headers, verify=settings["REQUESTS_CA_BUNDLE"], timeout=200, **content)
        assert response.ok, response.text
        return response.json()

    def is_back():
        with suppress(AssertionError, requests.ConnectionError):
            return post("signals/broadcast", json={"signalName": "probe"})

    with ExitStack() as running:
        running.callback(customer.delete_cluster, cluster_id)
        workers = []
        for program in list_programs():
            if (program.name not in INSTALLED) == installs:
                workers.append(Worker(program, tmp_path / program.name, credential["env_files"]["shell"], post))
                running.callback(workers[-1].close)
        assert not "".join(worker.find_failure() for worker in workers)

        for _ in range(OUTAGES):
            for worker in workers:
                wait_for(worker.freeze_with_jobs, seconds=120, what="A waiting poll")
            for pid in stack.engines(cluster_id):
                kill_and_wait(pid)
            for worker in workers:
                worker.send_signal(signal.SIGCONT)
            wait_for(is_back, seconds=300, what="The engine's restart")

            failures = "".join(worker.find_failure() for worker in workers)
            assert not failures, failures
