"""The samples on the Connect page run on a real cluster. Every file and command is taken from that page."""

import html
import os
import re
import subprocess
from urllib.parse import unquote

import pytest

from console.samples import CAMUNDA7_SAMPLES, SAMPLES
from embedded.setup import CHECKOUT, VENV
from tests.e2e.manual_examples import COMMANDS, EXPECTED_OUTPUT

pytestmark = [pytest.mark.product, pytest.mark.engine, pytest.mark.timeout(900)]

# The test environment already has what these need.
INSTALLED = ("python", "curl")
INSTALLABLE = [it for it in (*SAMPLES, *CAMUNDA7_SAMPLES) if it.install]


@pytest.fixture(scope="module")
def connect_page(stack):
    customer = stack.customer()
    created = customer.create_cluster()
    cluster = f"/clusters/{created['cluster']['id']}"
    assert customer.wait_for_operation(created["operation"])["state"] == "succeeded"
    yield customer.press(f"{cluster}/connect")
    customer.wait_for_operation(customer.api("DELETE", f"{cluster}?purge=true"))


def downloads_of(connect_page):
    return dict(re.findall(r'download="([^"]*)" href="data:application/octet-stream,([^"]*)"', connect_page))


def shell(script, folder, environment, seconds):
    result = subprocess.run(
        ["sh", "-ec", script], cwd=folder, env=environment, capture_output=True, text=True, timeout=seconds, check=False
    )
    assert result.returncode == 0, result.stdout + result.stderr
    return result


@pytest.mark.parametrize(
    ("sample", "installs"),
    [pytest.param(sample, False, id=sample.slug) for sample in SAMPLES if sample.slug in INSTALLED]
    + [pytest.param(s, True, id=f"{s.slug}-installed", marks=pytest.mark.chaos) for s in INSTALLABLE],
)
def test_a_sample_runs_with_only_the_env_file(connect_page, sample, installs, tmp_path):
    shown = {
        key: html.unescape(text) for key, text in re.findall(r'<pre id="(.*?)".*?>(.*?)</pre>', connect_page, re.S)
    }
    downloads = downloads_of(connect_page)
    for name in ("cluster.env", "greet.bpmn", "greet_camunda7.bpmn"):
        (tmp_path / name).write_text(unquote(downloads[name]))
    for source in sample.sources:
        assert unquote(downloads[source.name]) == shown[f"file-{source.name}"]
        (tmp_path / source.name).write_text(shown[f"file-{source.name}"])
    install, load, start = shown[f"commands-{sample.slug}"].partition(". ./cluster.env")
    path = f"{tmp_path}/.venv/bin:{VENV}/bin:{os.environ['PATH']}"
    if installs:
        # Package managers need this machine's settings and caches.
        shell(install, tmp_path, {**os.environ, "PATH": path, "CGO_ENABLED": "0"}, 600)

    # Clients keep their tokens in the home folder, and Java does not read HOME.
    bare = {"PATH": path, "HOME": str(tmp_path), "JDK_JAVA_OPTIONS": f"-Duser.home={tmp_path}"}
    result = shell(load + start, tmp_path, bare, 180)
    assert "Hello, Ada!" in result.stdout
    assert "Traceback" not in result.stderr
    if sample in CAMUNDA7_SAMPLES:
        with pytest.raises(AssertionError, match=r"first: \. \./cluster\.env"):
            shell(start.strip().splitlines()[-1], tmp_path, bare, 180)


def test_the_tutorial_prints_what_its_comments_say(connect_page, tmp_path):
    for name in ("cluster.env", "greet.bpmn", "greet.py"):
        (tmp_path / name).write_text(unquote(downloads_of(connect_page)[name]))
    install, *steps = COMMANDS.findall((CHECKOUT / "docs/start/tutorial.md").read_text())
    # The cases above that install a client run these same commands.
    assert install.strip() == SAMPLES[0].install

    script = "".join(steps)
    result = shell(script, tmp_path, {"PATH": f"{VENV}/bin:{os.environ['PATH']}", "HOME": str(tmp_path)}, 180)
    assert result.stdout.splitlines() == EXPECTED_OUTPUT.findall(script)
