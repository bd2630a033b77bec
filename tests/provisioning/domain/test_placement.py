"""Region choice for a new cluster: example tables and properties."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provisioning.domain.placement import (
    LABEL,
    RegionCapacity,
    choose_region,
    exclusion_reason,
    explain_no_region,
    refusal_reason,
)

NOON = datetime(2026, 11, 28, 12, 0, tzinfo=UTC)
GERMANY = frozenset({"country=de"})

REGIONS = st.lists(
    st.builds(
        RegionCapacity,
        slug=st.text("abc", min_size=1, max_size=3),
        labels=st.frozensets(st.sampled_from(["country=de", "class=gold"])),
        is_open=st.booleans(),
        draining_since=st.none() | st.just(NOON),
        maintenance_since=st.none() | st.just(NOON),
        unreachable_since=st.none() | st.just(NOON),
        cluster_count=st.integers(0, 5),
        max_clusters=st.none() | st.integers(0, 5),
    ),
    unique_by=lambda region: region.slug,
    max_size=5,
)


@pytest.mark.parametrize(
    ("change", "refused", "excluded"),
    [
        ({}, "", ""),
        ({"is_open": False}, "accepts no new clusters", "accepts no new clusters"),
        ({"draining_since": NOON, "is_open": False}, "draining since 2026-11-28 12:00 UTC", "draining since"),
        ({"cluster_count": 4, "max_clusters": 4}, "it is full", "it is full"),
        ({"cluster_count": 5, "max_clusters": 4}, "it is full", "it is full"),
        ({"labels": frozenset()}, "not labelled country=de", "not labelled country=de"),
        ({"maintenance_since": NOON}, "", "in maintenance since 2026-11-28 12:00 UTC"),
        ({"unreachable_since": NOON}, "", "unreachable since 2026-11-28 12:00 UTC"),
    ],
)
def test_each_exclusion_has_its_message(change: dict[str, Any], refused: str, excluded: str) -> None:
    region = replace(RegionCapacity("frankfurt", GERMANY, max_clusters=10), **change)
    for expected, actual in ((refused, refusal_reason(region, GERMANY)), (excluded, exclusion_reason(region, GERMANY))):
        assert expected in actual
        assert bool(expected) is bool(actual)


def test_the_least_utilized_region_wins_and_the_slug_breaks_ties() -> None:
    small = RegionCapacity("small", cluster_count=1, max_clusters=2)
    large = RegionCapacity("large", cluster_count=100, max_clusters=400)
    other = RegionCapacity("other", cluster_count=1, max_clusters=4)
    unlimited = RegionCapacity("machine", cluster_count=0)
    assert choose_region([small, unlimited, other, large]) == large
    assert choose_region([other, small, unlimited]) == other
    assert choose_region([unlimited]) == unlimited
    assert choose_region([replace(unlimited, slug="b"), replace(unlimited, slug="a", cluster_count=1)]) == replace(
        unlimited, slug="b"
    )


def test_the_no_region_message_gives_each_regions_reason() -> None:
    regions = [RegionCapacity("b", is_open=False), RegionCapacity("a", GERMANY, cluster_count=2, max_clusters=2)]
    assert explain_no_region(regions, GERMANY) == (
        "No region can accept this cluster. a: it is full; b: it is not labelled country=de."
    )
    assert explain_no_region([]) == "No region is available to this organization. Ask an operator."


@given(REGIONS, st.frozensets(st.sampled_from(["country=de", "class=gold"])))
def test_the_chosen_region_is_eligible_and_independent_of_order(
    regions: list[RegionCapacity], labels: frozenset[str]
) -> None:
    chosen = choose_region(regions, labels)
    assert chosen == choose_region(reversed(regions), labels)
    if chosen is None:
        assert all(exclusion_reason(region, labels) for region in regions)
    else:
        assert chosen.has_room
        assert labels <= chosen.labels
        assert not exclusion_reason(chosen, labels)


@pytest.mark.parametrize(
    ("label", "is_valid"), [("a=b", True), ("country=de-be.1", True), ("a", False), ("A=b", False), ("a=b,c=d", False)]
)
def test_a_label_is_a_name_and_a_value(label: str, is_valid: bool) -> None:
    assert bool(LABEL.fullmatch(label)) is is_valid
