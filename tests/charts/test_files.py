"""Consistency of the Flowplane chart's files with the rest of the repository. These tests do not need Helm."""

from __future__ import annotations

import os
import re
import subprocess
from pathlib import Path

import pytest
import yaml

from config.recovery.postgres_tools import find_tools
from embedded.setup import CHECKOUT
from tests.charts.shared import PRODUCT, derive_files
from tests.config.postgres import provide_newer_programs

METRIC = re.compile(r"flowplane_[a-z_]+")


def test_files_derived_from_the_engine_chart_are_current() -> None:
    for path, text in derive_files():
        assert path.read_text() == text, "Run `python -m tests.charts.shared` to regenerate it"


def test_alerts_name_metrics_and_runbook_sections_that_exist() -> None:
    sources = "".join(path.read_text() for path in (CHECKOUT / "config").rglob("*.py"))
    (group,) = yaml.safe_load((PRODUCT / "files" / "alerts.yaml").read_text())["groups"]
    for rule in group["rules"]:
        assert set(METRIC.findall(rule["expr"])) <= set(METRIC.findall(sources)), rule["alert"]
        page, _, anchor = rule["annotations"]["runbook"].partition("#")
        headings = re.findall(r"^#+ (.+)", (CHECKOUT / page).read_text().lower(), re.MULTILINE)
        anchors = {re.sub(r"[^\w -]", "", heading).replace(" ", "-") for heading in headings}
        assert anchor in {"", *anchors}, rule["alert"]


@pytest.mark.servers
def test_the_backups_init_container_copies_programs_that_run_elsewhere(tmp_path: Path) -> None:
    # An init container can run twice on the same volume.
    for _ in range(2):
        argv = ["sh", PRODUCT / "files" / "copy-postgres.sh", tmp_path]
        subprocess.run(argv, env={"PATH": f"{provide_newer_programs()}:{os.defpath}"}, check=True)
    tools = find_tools(tmp_path / "bin", server_major=18)
    for program in (tools.dump, tools.restore):
        trace = subprocess.run([program, "-V"], env={"LD_DEBUG": "libs"}, capture_output=True, text=True, check=True)
        loaded = re.findall(r"calling init: (\S+)", trace.stderr.rpartition("initialize program: /bin/sh")[2])
        assert {Path(library).parent.resolve() for library in loaded} == {tmp_path / "lib"}
