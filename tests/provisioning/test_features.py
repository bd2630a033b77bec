from __future__ import annotations

import pytest

from provisioning.errors import NotAvailableYet
from provisioning.features import Feature, is_available, refusal, require


def test_clusters_run_on_this_machine_and_not_on_kubernetes_yet() -> None:
    assert is_available(Feature.CLUSTERS, "local")
    assert not is_available(Feature.CLUSTERS, "kubernetes")


@pytest.mark.parametrize("feature", [Feature.BACKUPS, Feature.UPGRADES, Feature.SEVERAL_NODES])
@pytest.mark.parametrize("backend", ["local", "kubernetes"])
def test_what_comes_later_is_missing_in_both_kinds_of_region(feature: Feature, backend: str) -> None:
    with pytest.raises(NotAvailableYet, match=r"not available yet\.") as caught:
        require(feature, backend)
    assert (caught.value.code, caught.value.details) == ("not_available_yet", {"feature": feature.value})


def test_a_region_in_memory_can_do_everything() -> None:
    for feature in Feature:
        require(feature, "pretend")


def test_each_refusal_is_a_sentence_of_its_own() -> None:
    assert len({refusal(feature).message for feature in Feature}) == len(Feature)
