"""The trial's first command, with stand-ins for Docker, kind and k3s."""

import os
import subprocess

import pytest
import yaml

from console.samples import SAMPLES
from embedded.setup import CHECKOUT
from provisioning.domain.releases import CURRENT_RELEASE
from tests.charts.shared import PRODUCT
from tests.charts.trial.commands import IMAGE_TOOLS, INSTALL_CLIENT, write_programs


def load_images(folder, *arguments, **programs):
    write_programs(folder, IMAGE_TOOLS | programs)
    argv = [CHECKOUT / "container/load-images", *arguments]
    variables = {"PATH": f"{folder}:{os.defpath}", "TMPDIR": str(folder)}
    return subprocess.run(argv, cwd=folder, env=variables, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("target", ["kind", "k3s"])
def test_the_images_get_the_names_that_the_trial_uses(tmp_path, target):
    values = yaml.safe_load((PRODUCT / "trial.yaml").read_text())
    version = yaml.safe_load((PRODUCT / "Chart.yaml").read_text())["appVersion"]
    assert load_images(tmp_path, target).returncode == 0
    assert (tmp_path / "loaded").read_text().split() == [
        f"{values['image']['repository']}:{version}",
        f"{values['region']['engineImage']}:{CURRENT_RELEASE}",
    ]
    assert not list(tmp_path.rglob("*.tar"))


@pytest.mark.parametrize(
    ("arguments", "message"),
    [([], "Usage"), (["k3s", "other"], "Usage"), (["kind", "other"], "no cluster named other"), (["kind"], "broken")],
)
def test_a_failure_is_reported_and_loads_nothing(tmp_path, arguments, message):
    result = load_images(tmp_path, *arguments, docker="echo broken >&2; exit 1")
    assert result.returncode != 0
    assert message in result.stderr
    assert not (tmp_path / "loaded").exists()


def test_the_page_installs_the_client_as_the_tested_sample_does():
    assert INSTALL_CLIENT.strip() == SAMPLES[0].install
