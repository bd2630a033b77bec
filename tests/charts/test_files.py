"""Consistency of the Flowplane chart's files with the rest of the repository. These tests do not need Helm."""

from __future__ import annotations

import re

import yaml

from embedded.setup import CHECKOUT
from tests.charts.shared import PRODUCT, derive_files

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
