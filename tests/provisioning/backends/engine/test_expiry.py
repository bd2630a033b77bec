"""What expires in a cluster's folder in the store, and how little of the folder a cleanup lists."""

from __future__ import annotations

import threading
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import count
from typing import Any
from uuid import uuid4

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from provisioning.backends.engine.stores import cleanup
from provisioning.backends.engine.stores.bucket import Version
from provisioning.backends.engine.stores.cleanup import StoreFolder
from provisioning.backends.engine.stores.expiry import ExpiryRules, FolderListing, expired_objects
from provisioning.backends.engine.stores.manifests import parse_manifest, parse_point, parse_segment
from tests.provisioning.fake_bucket import FakeBucket, chain_of, long_archive, manifest_of, point_key, segment_key

CLUSTER = uuid4()
NOW = datetime(2026, 12, 26, 12, 0, tzinfo=UTC)
PIN = 500


def ago(hours: float) -> datetime:
    return NOW - timedelta(hours=hours)


BEGAN = {"a": ago(100), "b": ago(50), "n": ago(0.5)}
# Points are named by their chain and age in hours, segments by their chain and number.
POINTS = {
    f"{name}@{hours}": point_key(CLUSTER, ago(hours), chain_of(BEGAN[name]))
    for name, hours in (("a", 90), ("b", 40), ("b", 10))
}
SEGMENTS = {f"{name}{n}": segment_key(CLUSTER, chain_of(BEGAN[name]), n) for name in BEGAN for n in range(2)}
NAMES = {key: name for name, key in (POINTS | SEGMENTS).items()}
ALL_POINTS = " ".join(POINTS)


@pytest.mark.parametrize(
    ("points", "manifests", "rules", "expired"),
    [
        (ALL_POINTS, {}, {"points_from": ago(90), "is_archiving": True}, ""),
        (ALL_POINTS, {}, {"points_from": ago(20), "is_archiving": True}, "a@90 b@40"),
        # Segments go once their points have gone.
        ("b@10", {}, {"points_from": ago(20), "is_archiving": True}, "a0 a1"),
        # A suspended cluster keeps its newest point; a deleted one does not.
        ("b@40 b@10", {}, {"points_from": ago(5), "is_archiving": True}, "b@40 a0 a1"),
        ("b@40 b@10", {}, {"points_from": ago(5)}, "b@40 b@10 a0 a1 n0 n1"),
        (ALL_POINTS, {}, {}, f"{ALL_POINTS} n0 n1"),
        ("", {}, {}, "a0 a1 b0 b1 n0 n1"),
        ("", {}, {"is_archiving": True}, "a0 a1 b0 b1"),
        ("", {"a": [1], "b": [2, 1]}, {}, "a1 n0 n1"),
        ("b@10", {"b": [1]}, {"points_from": ago(20)}, "a0 a1 n0 n1"),
        ("a@90", {}, {"is_backing_up": True}, "a@90"),
        ("a@90", None, {}, "a@90"),
    ],
)
def test_what_expires(points, manifests, rules, expired):
    contents = [manifest_of(NOW, since=BEGAN[name], segments=n) for name, ns in (manifests or {}).items() for n in ns]
    listing = FolderListing(
        points=[Version(POINTS[name]) for name in points.split()] + [Version(f"{CLUSTER}/points/2020-01-01/notes")],
        segments=[*map(Version, SEGMENTS.values()), Version(f"{CLUSTER}/archive/{chain_of(ago(100))}/notes")],
        manifests=[manifest for content in contents if (manifest := parse_manifest(content, of="a backup"))],
        has_unreadable_manifest=manifests is None,
    )
    assert [NAMES[found.key] for found in expired_objects(listing, ExpiryRules(NOW, **rules))] == expired.split()


@pytest.mark.parametrize(
    ("number", "hours", "rows", "is_expired"),
    [
        (1, 0, {"removed": {1}}, True),
        (1, 99, {"kept": {1}}, False),
        (1, 99, {}, False),
        (PIN, 99, {"kept": {PIN}}, False),
        (PIN, 0.9, {}, False),
        (PIN, 1.1, {}, True),
    ],
)
def test_only_removed_backups_and_abandoned_pins_expire(number, hours, rows, is_expired):
    listing = FolderListing(backups={number: [Version("manifest.json", modified_at=ago(hours))]})
    assert bool(expired_objects(listing, ExpiryRules(NOW, pinned_numbers=[PIN], **rows))) == is_expired


@st.composite
def folders(draw: st.DrawFn) -> tuple[FakeBucket, ExpiryRules]:
    """Draw a folder whose chains may overlap in time, and rules for it."""
    bucket, states = FakeBucket(), {"kept": set[int](), "removed": set[int](), "unknown": set[int]()}
    for began in draw(st.sets(st.integers(0, 120), max_size=5)):
        chain, length = chain_of(ago(began)), draw(st.integers(1, 4))
        for number in range(length):
            bucket.objects[segment_key(CLUSTER, chain, number)] = b"log"
        bucket.objects[segment_key(CLUSTER, chain, length - 1).replace("bbbb", "cccc")] = b"the same number"
        for hours in draw(st.sets(st.integers(0, began), max_size=4)):
            content = manifest_of(ago(hours), since=ago(began), segments=length)
            bucket.objects[point_key(CLUSTER, ago(hours), chain)] = content
        for segments in draw(st.sets(st.integers(1, length), max_size=2)):
            number = 10 * began + segments
            states[draw(st.sampled_from(sorted(states)))].add(number)
            bucket.objects[f"{CLUSTER}/1/{number}/manifest.json"] = manifest_of(
                NOW, since=ago(began), segments=segments
            )
    rules = ExpiryRules(
        NOW,
        points_from=draw(st.none() | st.integers(1, 130).map(ago)),
        is_archiving=draw(st.booleans()),
        kept=frozenset(states["kept"]),
        removed=frozenset(states["removed"]),
    )
    return bucket, rules


def needs_of(content: bytes, objects: dict[str, bytes]) -> set[str]:
    manifest = parse_manifest(content, of="a backup")
    assert manifest is not None
    segments = {key: found for key in objects if (found := parse_segment(key))}
    return {key for key, (chain, number) in segments.items() if chain == manifest.chain and number < manifest.segments}


def clean_up(bucket: FakeBucket, rules: ExpiryRules) -> None:
    """Clean up until nothing more is announced. After each single deletion, every manifest still has its segments."""
    folder, before = StoreFolder(bucket, CLUSTER), dict(bucket.objects)
    needs = {key: needs_of(content, before) for key, content in before.items() if key.endswith(".json")}
    for _ in range(100):
        plan = folder.plan_cleanup(rules, completed=rules.kept)
        for version in plan.expired:
            del bucket.objects[version.key]
            assert not any(version.key in needed for key, needed in needs.items() if key in bucket.objects)
        if not plan.has_more:
            assert not folder.plan_cleanup(rules).expired
            return
    pytest.fail("the cleanup never ends")


@settings(max_examples=200, deadline=None)
@given(folders(), st.sampled_from([2, 5, 5000]))
def test_a_cleanup_keeps_all_that_is_needed_and_in_the_end_nothing_else(drawn, batch):
    bucket, rules = drawn
    before = dict(bucket.objects)
    points = [point for key in before if (point := parse_point(key))]
    newest_at = max(points).taken_at if points and rules.is_archiving else None
    kept_points = [
        p for p in points if p.taken_at == newest_at or (rules.points_from and p.taken_at >= rules.points_from)
    ]
    backups = {key for key in before if "/1/" in key and int(key.split("/")[2]) not in rules.removed}
    chains = {point.chain for point in kept_points} | ({chain_of(NOW)} if rules.is_archiving else set())
    needed = backups.union(
        (point.key for point in kept_points),
        (key for key in before if "/archive/" in key and key.split("/")[2] in chains),
        *(needs_of(before[key], before) for key in backups),
    )

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(cleanup, "MAX_EXPIRED", batch)
        clean_up(bucket, rules)
        assert needed <= bucket.objects.keys()
        # Only chains from the retention's first day on may wait, and only while there are points.
        first_day = f"{rules.points_from:%Y%m%d}" if rules.points_from and kept_points else "never"
        assert all("/archive/" in key and key.split("/")[2] >= first_day for key in bucket.objects.keys() - needed)

        clean_up(bucket, replace(rules, points_from=None, is_archiving=False))
        assert bucket.objects.keys() == backups.union(*(needs_of(before[key], before) for key in backups))


@pytest.mark.product
@pytest.mark.parametrize("others", [[], [f"{CLUSTER}/1/6/manifest.json"], [POINTS["b@40"]]])
def test_the_erasures_stay_while_anything_can_be_restored(others):
    bucket = FakeBucket(dict.fromkeys([f"{CLUSTER}/erasures/sealed", *others], b""))
    plan = StoreFolder(bucket, CLUSTER).plan_cleanup(ExpiryRules(NOW, ago(100), kept=frozenset({6})))
    assert len(plan.expired) == (0 if others else 1)


def test_the_hourly_cleanup_of_50000_points_takes_few_requests():
    bucket = long_archive(CLUSTER, NOW, days=35, chain_minutes=30)
    folder = StoreFolder(bucket, CLUSTER)

    def requests_for(hours: int) -> tuple[int, int]:
        bucket.requests = 0
        plan = folder.plan_cleanup(ExpiryRules(NOW, ago(35 * 24 - hours), is_archiving=True))
        folder.delete(plan.expired)
        return len(plan.expired), bucket.requests

    assert [requests_for(hours) for hours in (1, 2)] == [(60, 5), (60, 5)]
    assert requests_for(13)[1] < 150, "once a day, all points are listed"


@pytest.mark.parametrize(("content", "problem"), [(b"{", "it is not JSON"), (None, "it is missing")])
def test_an_unreadable_manifest_keeps_every_segment_and_says_so(content: Any, problem):
    bucket = FakeBucket({SEGMENTS["a0"]: b"", POINTS["b@40"]: b"", f"{CLUSTER}/1/6/manifest.json": b'{"format": 2}'})
    if content:
        bucket.objects[f"{CLUSTER}/1/7/manifest.json"] = content
    plan = StoreFolder(bucket, CLUSTER).plan_cleanup(ExpiryRules(NOW, kept=frozenset({6, 7})), completed={7})
    assert [version.key for version in plan.expired] == [POINTS["b@40"]]
    assert f"backup 7 in the backup store is damaged: {problem}" in plan.error_message


def with_many_backups(number: int) -> tuple[FakeBucket, ExpiryRules]:
    """Each backup has a chain of its own, of which it needs the first of two segments. One point has expired."""
    bucket = FakeBucket({POINTS["b@40"]: b""})
    for backup in range(1, number + 1):
        began_at = ago(100 + backup)
        bucket.objects[f"{CLUSTER}/1/{backup}/manifest.json"] = manifest_of(NOW, since=began_at)
        bucket.objects |= {segment_key(CLUSTER, chain_of(began_at), segment): b"" for segment in range(2)}
    return bucket, ExpiryRules(NOW, kept=frozenset(range(1, number + 1)))


def test_a_distant_store_is_asked_for_many_manifests_and_chains_at_once():
    bucket, rules = with_many_backups(48)
    together, numbers = threading.Barrier(16, timeout=20), count(1)
    # The first five requests list the folders and the day of points.
    bucket.on_request = lambda: next(numbers) <= 5 or together.wait()

    plan = StoreFolder(bucket, CLUSTER).plan_cleanup(rules, completed=rules.kept)

    assert [found[1] for version in plan.expired if (found := parse_segment(version.key))] == [1] * 48


@pytest.mark.parametrize("seconds", [20, 5])
def test_a_search_for_segments_that_takes_too_long_keeps_them_all_and_says_so(monkeypatch, seconds):
    """The time ends among the manifests, or among the chains."""
    bucket, rules = with_many_backups(48)
    monkeypatch.setattr(cleanup, "monotonic", lambda: bucket.requests * seconds)

    plan = StoreFolder(bucket, CLUSTER).plan_cleanup(rules, completed=rules.kept)

    assert [version.key for version in plan.expired] == [POINTS["b@40"]]
    assert "within 5 minutes. Unused segments are kept" in plan.error_message
    assert bucket.requests < 2 * 48
