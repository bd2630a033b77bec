"""Render both charts with a platform's values file and the manual's additions to it."""

from __future__ import annotations

from functools import cache

import yaml

from tests.charts import cases
from tests.charts.cases import Object, Values, get_object, merged, run_helm
from tests.charts.product_cases import CHART, EXTERNAL, RELEASE

# The name of each values file, and the heading of its section in the manual.
PLATFORMS = {"eks": "Amazon EKS", "gke": "GKE", "aks": "AKS", "openshift": "OpenShift"}
MANUAL = CHART.parents[1] / "docs/admin/kubernetes-platforms.md"


def read_own_values(platform: str) -> Values:
    """Return the values that an operator adds to the platform's file."""
    section = MANUAL.read_text().partition(f"### {PLATFORMS[platform]}\n")[2]
    documented = yaml.safe_load(section.partition("```yaml")[2].partition("```")[0])
    servers = {name: EXTERNAL["networkPolicy"][name] for name in ("database", "broker", "mail")}
    return merged(EXTERNAL | {"networkPolicy": servers}, documented)


def run_with_file(helm: str, platform: str, *command: str) -> str:
    """Return the output of a Helm command that must succeed."""
    file = CHART / "platforms" / f"{platform}.yaml"
    options = ("--namespace", "default", "--values", str(file))
    result = run_helm(helm, *command, str(CHART), *options, values=read_own_values(platform))
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


@cache
def render_flowplane(helm: str, platform: str) -> list[Object]:
    """Return Flowplane's own objects. Tests share them, and must not change them."""
    output = run_with_file(helm, platform, "template", RELEASE)
    return [obj for obj in yaml.load_all(output, Loader=yaml.CSafeLoader) if obj]


@cache
def render_engine(helm: str, platform: str, *, stays_awake: bool = False) -> list[Object]:
    """Return a single node's objects, with the region's values that Flowplane's chart hands to the worker."""
    regions = get_object(render_flowplane(helm, platform), "ConfigMap", "regions")
    values = yaml.safe_load(regions["data"]["north.yaml"])
    if stays_awake:
        # The worker gives this value to each cluster that does not sleep, whatever its region says.
        values["sleep"] = {"keepInPlace": True}
    return cases.render(helm, cases.minimal(**values))


def find_rules(objects: list[Object], policy: str) -> list[Object]:
    """Return the rules of a network policy that has only one direction."""
    spec = get_object(objects, "NetworkPolicy", policy)["spec"]
    return list(spec.get("egress") or spec["ingress"])
