"""The commit that a backup's manifest records."""

import subprocess
from pathlib import Path

import pytest

from config.recovery.backup import read_commit

pytestmark = pytest.mark.product


def test_only_the_top_of_a_checkout_has_a_commit(tmp_path: Path) -> None:
    git = ["git", "-C", tmp_path, "-c", "user.name=Test", "-c", "user.email=test@example.com"]
    subprocess.run([*git, "init", "--quiet"], check=True)
    assert read_commit(tmp_path) == ""

    subprocess.run([*git, "commit", "--quiet", "--allow-empty", "--no-gpg-sign", "--message=First"], check=True)
    installed = tmp_path / "venv" / "flowplane"
    installed.mkdir(parents=True)
    assert read_commit(tmp_path) == subprocess.check_output([*git, "rev-parse", "HEAD"], text=True).strip()
    assert read_commit(installed) == ""
