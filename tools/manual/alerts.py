"""The operators' alerts, from the rules that Prometheus loads."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from typing import Any

import yaml

from console.manual.pages import ROOT
from console.manual.sections import split_sections
from tools.manual.markup import code, plain, table

RULES_FILE = "charts/flowplane/files/alerts.yaml"
_UNITS = {"s": "s", "m": "min", "h": "h", "d": "days"}


def describe_alerts() -> Iterator[str]:
    """Yield the page of alerts, by severity."""
    yield "# Operators' alerts"
    yield (
        f"[Flowplane's alert rules](../../{RULES_FILE}) tell operators when the installation needs them. "
        "[Monitoring](../admin/operating.md#health-checks-and-alerts) says how to load the rules into Prometheus. "
        "Teams have [their own alerts](../run/alerts.md) about processes."
    )
    yield (
        "An alert fires once its condition has lasted for the time under *after*, or else at once. The *concern* names "
        "its tile and filter on the operator site."
    )
    groups = yaml.safe_load((ROOT / RULES_FILE).read_text("utf-8"))["groups"]
    rules = [rule for group in groups for rule in group["rules"]]
    for severity in dict.fromkeys(rule["labels"]["severity"] for rule in rules):
        yield f"## Severity {code(severity)}"
        rows = sorted(_describe(rule) for rule in rules if rule["labels"]["severity"] == severity)
        yield table(("alert", "what it means", "after", "concern", "what to do"), rows)


def _describe(rule: dict[str, Any]) -> tuple[str, ...]:
    annotations = rule["annotations"]
    summary = re.sub(r"\{\{ \$labels\.(\w+) \}\}", lambda label: f"*{label[1].upper()}*", annotations["summary"])
    summary = re.sub(r"\{\{ \$value.*?\}\}", "*N*", summary)
    delay = re.sub(r"[a-z]", lambda unit: f" {_UNITS[unit[0]]}", rule.get("for", ""))
    concern = code(annotations["concern"]) if "concern" in annotations else ""
    return code(rule["alert"]), plain(summary), delay, concern, _link_to(annotations["runbook"])


def _link_to(target: str) -> str:
    """Return a link whose text is the heading of this page or section."""
    page, _, anchor = target.partition("#")
    sections = split_sections((ROOT / page).read_text("utf-8"))
    headings = {section.anchor: section.heading for section in sections} | {"": sections[0].heading}
    return f"[{headings[anchor]}]({posixpath.relpath(target, 'docs/reference')})"
