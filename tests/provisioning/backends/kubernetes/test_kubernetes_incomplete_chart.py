"""An incomplete chart is rejected before anything changes. These tests need no region."""

from __future__ import annotations

import shutil
from pathlib import Path
from uuid import uuid4

import pytest

from common.errors import Permanent
from provisioning.backends.kubernetes.charts import Charts, RenderInput
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.domain.spec import DesiredCluster, Lifecycle
from tests.provisioning.backends.kubernetes_harness import CHART, FIRST, SMALL

# A fake Helm that prints the chart's rendered.yaml.
HELM = '#!/bin/sh\ncat "$3/rendered.yaml"\n'
INPUTS = RenderInput(DesiredCluster(uuid4(), 1, Lifecycle.RUNNING, FIRST, SMALL, "a/1", "a.example"), 1)


def charts(folder: Path, rendered: str) -> Charts:
    """Return a `Charts` whose Helm prints `rendered`."""
    (folder / "Chart.yaml").write_text("name: incomplete\n")
    (folder / "rendered.yaml").write_text(rendered)
    helm = folder / "helm"
    helm.write_text(HELM)
    helm.chmod(0o755)
    assert shutil.which(str(helm))
    return Charts(KubernetesSettings("x", None, folder, folder / "ca.pem", folder / "ca.key", helm=str(helm)))


def objects(*kinds: str) -> str:
    return "\n---\n".join(f"kind: {kind}\napiVersion: v1\nmetadata: {{name: x}}" for kind in kinds)


COMPLETE = ("ServiceAccount", "Secret", "ConfigMap", "Service", "StatefulSet")


@pytest.mark.parametrize("rendered", ["", "---\n", objects(*COMPLETE[:-1]), objects(*COMPLETE[1:])])
def test_incomplete_chart_is_rejected(tmp_path: Path, rendered: str) -> None:
    with pytest.raises(Permanent, match="does not render all required objects"):
        charts(tmp_path, rendered).render_placeholders(INPUTS)


def test_complete_chart_is_rendered_in_apply_order(tmp_path: Path) -> None:
    rendered = charts(tmp_path, objects(*reversed(COMPLETE))).render_placeholders(INPUTS)
    assert [obj["kind"] for obj in rendered] == list(COMPLETE)


def test_helm_gets_a_kubernetes_version_that_the_chart_supports(tmp_path: Path) -> None:
    renderer = charts(tmp_path, objects(*COMPLETE))
    shutil.copy(CHART / "Chart.yaml", tmp_path)
    (tmp_path / "helm").write_text(f'{HELM}echo "$@" >"$3/arguments"\n')
    renderer.render_placeholders(INPUTS)
    assert "--kube-version 1.28.0 " in (tmp_path / "arguments").read_text()
