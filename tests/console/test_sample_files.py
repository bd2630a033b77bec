"""The sample programs that people download say what is missing."""

import re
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


def test_no_published_pyzeebe_program_gives_up_after_ten_connection_errors():
    patterns = ("docs/**/*.md", "console/sample_files/*.py", "examples/*/*.py")
    texts = [file.read_text() for pattern in patterns for file in CHECKOUT.glob(pattern)]

    calls = [call for text in texts for call in re.findall(r"Zeebe(?:Worker|Client)\([^)]*\)", text)]

    assert calls
    assert [call for call in calls if "max_connection_retries=-1" not in call] == []
