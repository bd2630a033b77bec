"""Evaluate the shipped alert rules that compare a region's metric with a threshold. Their `for` is left out."""

from __future__ import annotations

import re
from collections import defaultdict
from functools import cache

import yaml
from prometheus_client.parser import text_string_to_metric_families

from embedded.setup import CHECKOUT

_THRESHOLD = re.compile(r'max without \(instance, pod\) \((\w+)(?:\{concern="(\w+)"\})?\) > (\d+)')


@cache
def _read_rules() -> dict[str, re.Match[str]]:
    (group,) = yaml.safe_load((CHECKOUT / "charts/flowplane/files/alerts.yaml").read_text())["groups"]
    return {rule["alert"]: match for rule in group["rules"] if (match := _THRESHOLD.fullmatch(rule["expr"]))}


def find_alerts(metrics: str) -> defaultdict[str, set[str]]:
    """Return the pending and firing alerts of each region."""
    # Thousands of samples are 0, and parsing them would take more CPU time than the load.
    lines = [line for line in metrics.splitlines() if 'region="' in line and not line.endswith(" 0.0")]
    samples = [sample for family in text_string_to_metric_families("\n".join(lines)) for sample in family.samples]
    alerts = defaultdict(set)
    for alert, rule in _read_rules().items():
        name, concern, threshold = rule.groups()
        for sample in samples:
            if (sample.name, sample.labels.get("concern")) == (name, concern) and sample.value > int(threshold):
                alerts[sample.labels["region"]].add(alert)
    return alerts
