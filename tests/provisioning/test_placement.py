"""Region choice for a new cluster: example tables and properties."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from provisioning.placement import LABEL, Place, choose, exclusion, refusal, why_none

NOON = datetime(2026, 11, 28, 12, 0, tzinfo=UTC)
GERMANY = frozenset({"country=de"})

PLACES = st.lists(
    st.builds(
        Place,
        slug=st.text("abc", min_size=1, max_size=3),
        labels=st.frozensets(st.sampled_from(["country=de", "class=gold"])),
        is_open=st.booleans(),
        draining_since=st.none() | st.just(NOON),
        maintenance_since=st.none() | st.just(NOON),
        silent_since=st.none() | st.just(NOON),
        placed=st.integers(0, 5),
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
        ({"placed": 4, "max_clusters": 4}, "it is full", "it is full"),
        ({"placed": 5, "max_clusters": 4}, "it is full", "it is full"),
        ({"labels": frozenset()}, "not labelled country=de", "not labelled country=de"),
        ({"maintenance_since": NOON}, "", "in maintenance since 2026-11-28 12:00 UTC"),
        ({"silent_since": NOON}, "", "unreachable since 2026-11-28 12:00 UTC"),
    ],
)
def test_each_exclusion_has_its_message(change: dict[str, Any], refused: str, excluded: str) -> None:
    region = replace(Place("frankfurt", GERMANY, max_clusters=10), **change)
    for expected, actual in ((refused, refusal(region, GERMANY)), (excluded, exclusion(region, GERMANY))):
        assert expected in actual
        assert bool(expected) is bool(actual)


def test_the_least_utilized_region_wins_and_the_slug_breaks_ties() -> None:
    small = Place("small", placed=1, max_clusters=2)
    large = Place("large", placed=100, max_clusters=400)
    other = Place("other", placed=1, max_clusters=4)
    unlimited = Place("machine", placed=0)
    assert choose([small, unlimited, other, large]) == large
    assert choose([other, small, unlimited]) == other
    assert choose([unlimited]) == unlimited
    assert choose([replace(unlimited, slug="b"), replace(unlimited, slug="a", placed=1)]) == replace(
        unlimited, slug="b"
    )


def test_the_no_region_message_gives_each_regions_reason() -> None:
    regions = [Place("b", is_open=False), Place("a", GERMANY, placed=2, max_clusters=2)]
    assert why_none(regions, GERMANY) == (
        "No region can accept this cluster. a: it is full; b: it is not labelled country=de."
    )
    assert why_none([]) == "There is no region yet."


@given(PLACES, st.frozensets(st.sampled_from(["country=de", "class=gold"])))
def test_the_chosen_region_is_eligible_and_independent_of_order(regions: list[Place], labels: frozenset[str]) -> None:
    chosen = choose(regions, labels)
    assert chosen == choose(reversed(regions), labels)
    if chosen is None:
        assert all(exclusion(region, labels) for region in regions)
    else:
        assert chosen.has_room
        assert labels <= chosen.labels
        assert not exclusion(chosen, labels)


@pytest.mark.parametrize(
    ("label", "is_valid"), [("a=b", True), ("country=de-be.1", True), ("a", False), ("A=b", False), ("a=b,c=d", False)]
)
def test_a_label_is_a_name_and_a_value(label: str, is_valid: bool) -> None:
    assert bool(LABEL.fullmatch(label)) is is_valid
