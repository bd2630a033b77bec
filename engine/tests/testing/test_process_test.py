"""Camunda Process Test in remote mode, with the settings that the manual shows."""

import re
import subprocess
from pathlib import Path

import pytest
from tests.node.process import ROOT
from tests.servers.maven import java, provide_program
from tests.testing.models import write_models

pytestmark = pytest.mark.servers

FILES = Path(__file__).parent / "process_test"
# Camunda's five jars among them are clients and models under Apache-2.0. Check that again before you change this.
SHA256 = "94b45916de99b487d08e7d6d5e370a288d4cf950608fce43d4c39deb9973c17f"


def test_junit_tests_pass(flowplane, tmp_path):
    program = provide_program("process-test", FILES / "pom.xml", SHA256, FILES / "ClaimTest.java")
    (settings,) = re.findall(r"```properties\n(.*?)```", (ROOT.parent / "docs/build/testing.md").read_text(), re.S)
    settings = settings.replace("http://127.0.0.1:26500", flowplane.url)
    (tmp_path / "camunda-container-runtime.properties").write_text(settings)
    write_models(tmp_path)
    *command, class_path = java(program, 256)
    command += [f"{tmp_path}:{class_path}", "org.junit.platform.console.ConsoleLauncher", "execute", "-c", "ClaimTest"]

    done = subprocess.run(
        command, cwd=tmp_path, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False
    )

    assert done.returncode == 0, done.stdout
    assert " 5 tests successful" in done.stdout
    # It only logs a purge, a reset of the clock or a coverage report that has failed.
    assert not re.search(r"(WARN|ERROR) io.camunda.process", done.stdout), done.stdout
    assert "claim: 100%" in done.stdout, done.stdout
