from __future__ import annotations

from dataclasses import replace

from provisioning.catalogue import PLAN_TYPES
from provisioning.spec import Gateway, Lifecycle
from tests.provisioning.snapshots import RELEASE, SIZE, desired


def test_the_digest_changes_with_all_that_needs_a_restart() -> None:
    wish = desired()
    changed = [
        replace(wish, audience="a/2"),
        replace(wish, release=replace(RELEASE, version="1.0.1")),
        replace(wish, size=replace(SIZE, heap_mib=192)),
        replace(wish, host_name="b.example"),
        replace(wish, gateway=Gateway.STANDALONE),
    ]
    assert len({wish.digest, *(other.digest for other in changed)}) == len(changed) + 1


def test_the_digest_stays_when_nothing_of_the_engine_changes() -> None:
    wish = desired()
    assert replace(wish, lifecycle=Lifecycle.SUSPENDED).digest == wish.digest
    assert replace(wish, spec_generation=9).digest == wish.digest


def test_running_nodes_keep_their_digest() -> None:
    """Renaming `DesiredSize` or one of its fields would change it, and so restart every engine."""
    sizes = {
        one.slug: replace(SIZE, memory_mib=one.memory_mib, heap_mib=one.heap_mib, disk_mib=one.disk_mib)
        for one in PLAN_TYPES
    }
    wish = replace(desired(), audience="a/1", host_name="a.example")
    assert replace(wish, size=sizes["small"]).digest == "620a5261c365140f"
    assert replace(wish, size=sizes["small-plus"]).digest == "6d86832acc911e33"
