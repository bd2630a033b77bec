"""The engine image used in tests matches engine/Containerfile."""

from __future__ import annotations

import pytest

from tests.charts.images import check_pod
from tests.charts.installations import POD, Installation
from tests.tooling.recipe import read_recipe
from tools.testbed.engine_image import CONTAINERFILE


@pytest.mark.kubernetes
def test_running_pod_matches_the_containerfile(tenant: Installation) -> None:
    recipe = read_recipe(CONTAINERFILE)
    check_pod(tenant.namespace, POD, recipe)
    assert tenant.namespace.in_pod(POD, "sh", "-c", "id -u; id -g").split() == recipe.image.user.split(":")
