"""A self-test passes only if every check was made, and its advice names settings that exist."""

import re
import tomllib
from pathlib import Path

import pytest
import yaml

from provisioning.backends.kubernetes.objects.values import value_at
from provisioning.domain.self_tests import Check, CheckResult, advise, blame_start, judge, judge_wake

CHECKOUT = Path(__file__).parents[3]


@pytest.mark.parametrize(
    ("outcome", "verdict"),
    [
        ("passed", "passed"),
        ("not_applicable", "passed"),
        ("warning", "warning"),
        ("not_checked", "failed"),
        ("failed", "failed"),
    ],
)
def test_the_worst_check_decides(outcome, verdict):
    others = [CheckResult(check, "passed", "") for check in Check if check is not Check.DRIFT]
    assert judge([*others, CheckResult("drift", outcome, "")]) == verdict
    assert judge(others) == "failed"


@pytest.mark.parametrize(
    ("message", "check"),
    [
        ("The engine is waiting for its image, which the region cannot pull.", "image"),
        ("The engine release 1.8.0 is not installed on this machine.", "image"),
        ("The engine is waiting for its volume.", "volume"),
        ('The engine is starting. failed to provision volume with StorageClass "fast".', "volume"),
        ("The engine exited unexpectedly: it cannot write to its folder.", "volume"),
        ("The engine cannot be scheduled. 1 node(s) had untolerated taint node.kubernetes.io/disk-pressure.", "start"),
    ],
)
def test_a_failed_start_is_blamed_on_its_cause(message, check):
    assert blame_start(message) == check


@pytest.mark.parametrize(("seconds", "expected"), [(8.0, "passed"), (8.1, "warning")])
def test_a_wake_of_over_eight_seconds_is_a_warning(seconds, expected):
    outcome, message = judge_wake(seconds)

    assert outcome == expected
    assert f"in {seconds} s." in message
    assert ("must repeat their first call" in message) == (expected == "warning")


def test_every_advice_names_settings_that_exist():
    sections = tomllib.loads((CHECKOUT / "tools/manual/settings.toml").read_text()).values()
    described = {name for section in sections for key in section for name in re.findall(r"\w+", key)}
    charts = [yaml.safe_load(path.read_text()) for path in CHECKOUT.glob("charts/*/values.yaml")]
    texts = [advise(check, is_kubernetes=True) for check in Check]
    texts += [advise(check, is_kubernetes=False) for check in set(Check) - {Check.DRIFT, Check.ISOLATION}]
    for text in texts:
        variables = re.findall(r"FLOWPLANE_(\w+)", text)
        values = re.findall(r"\b[a-z]+(?:[A-Z]|\.[a-z])[\w.]*\w", text)
        assert variables or values, text
        for name in variables:
            assert {name, name.removesuffix("_FILE")} & described, name
        for path in values:
            assert any(value_at(chart, path) is not None for chart in charts), path
