"""The sample programs that people download say what is missing."""

import subprocess
import sys

import pytest

from embedded.setup import CHECKOUT


@pytest.mark.parametrize("name", ["greet.py", "worker.py"])
def test_a_program_without_the_clusters_settings_says_how_to_load_them(name):
    program = CHECKOUT / "console/sample_files" / name
    result = subprocess.run([sys.executable, program], env={}, capture_output=True, text=True, check=False)
    assert result.returncode == 1
    assert result.stderr.endswith("first: . ./cluster.env\n")
