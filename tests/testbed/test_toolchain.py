"""The testbed works without a system-wide Go."""

from __future__ import annotations

import shutil
import subprocess

import pytest

from testbed import toolchain


@pytest.fixture
def path(tmp_path, monkeypatch):
    """The only folder on the PATH."""
    (tmp_path / "nice").symlink_to(shutil.which("nice"))
    monkeypatch.setenv("PATH", str(tmp_path))
    return tmp_path


def test_a_machine_without_go_compiles_a_program(path):
    (path / "hello.go").write_text('package main\n\nfunc main() { print("hello") }\n')
    toolchain.run_go(path, "build", "-trimpath", "hello.go")
    assert subprocess.run([path / "hello"], capture_output=True, check=True).stderr == b"hello"


@pytest.mark.parametrize(("script", "is_used"), [("echo go1.19.8", False), ("exit 1", False), ("echo go1.100.0", True)])
def test_host_go_is_used_only_if_new_enough(path, script, is_used):
    (path / "go").write_text(f"#!/bin/sh\n{script}\n")
    (path / "go").chmod(0o755)
    assert toolchain.find_go() == (path / "go" if is_used else toolchain.LOCKED)
