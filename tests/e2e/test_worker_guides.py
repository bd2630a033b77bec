"""The manual's guides to workers run as written, from an empty folder to a job on a real cluster."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from flowplane_engine.pytest_plugin.process import running_engine

from embedded.setup import CHECKOUT, VENV
from tests.e2e.manual_examples import COMMANDS, run_commands
from tests.e2e.stack import Stack
from tests.e2e.worker_programs import FILE, GUIDES, LANGUAGES

pytestmark = [pytest.mark.product, pytest.mark.engine, pytest.mark.timeout(1800)]


@pytest.fixture(scope="module")
def env_file(stack: Stack) -> Iterator[str]:
    customer = stack.customer()
    created = customer.create_cluster()
    cluster_id = created["cluster"]["id"]
    assert customer.wait_for_operation(created["operation"])["state"] == "succeeded"
    credential = customer.api("POST", f"/clusters/{cluster_id}/credentials", {"name": "worker"})
    yield credential["env_files"]["shell"]
    customer.delete_cluster(cluster_id)


def save_files(page: str, folder: Path) -> None:
    for name, content in FILE.findall(page):
        file = folder / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(content)


@contextlib.contextmanager
def running_worker(script: str, folder: Path, environment: dict[str, str]) -> Iterator[None]:
    with subprocess.Popen(["sh", "-ec", script], cwd=folder, env=environment, process_group=0) as shell:
        try:
            yield
            assert shell.poll() is None, "The worker must keep waiting for jobs."
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)


# As with the Connect page's samples, installing takes packages that no lock file pins, so it is left out of the suites.
@pytest.mark.parametrize(
    ("language", "installs"),
    [pytest.param("python", False, id="python")]
    + [pytest.param(language, True, id=f"{language}-installed", marks=pytest.mark.chaos) for language in LANGUAGES],
)
def test_a_guide_leads_to_a_tested_worker(env_file: str, language: str, installs: bool, tmp_path: Path) -> None:
    shared_page = (GUIDES / "workers.md").read_text()
    guide = (GUIDES / f"worker-{language}.md").read_text().replace("~/flowplane", str(CHECKOUT))
    install, run_tests, start_worker = COMMANDS.findall(guide)
    (start_instance,) = COMMANDS.findall(shared_page)
    path = f"{tmp_path}/.venv/bin:{VENV}/bin:{os.environ['PATH']}"
    # Clients keep their tokens in the home folder, and Java does not read HOME.
    bare = {"PATH": path, "HOME": str(tmp_path), "JDK_JAVA_OPTIONS": f"-Duser.home={tmp_path}"}

    with contextlib.ExitStack() as engines:
        # In Python, the guide's own tests start their engine.
        if language != "python":
            url = engines.enter_context(running_engine())
            guide = guide.replace("127.0.0.1:26400", url.removeprefix("http://"))
        save_files(shared_page + guide, tmp_path)
        if installs:
            # Package managers need this machine's settings and caches.
            run_commands(install + run_tests, tmp_path, {**os.environ, "PATH": path})
        else:
            plugin = {"PYTHONPATH": str(CHECKOUT / "engine"), "PYTEST_PLUGINS": "flowplane_engine.pytest_plugin"}
            run_commands(run_tests, tmp_path, bare | plugin)

    (tmp_path / "cluster.env").write_text(env_file)
    with running_worker(start_worker, tmp_path, bare):
        run_commands(start_instance, tmp_path, bare)
