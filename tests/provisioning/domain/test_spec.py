from __future__ import annotations

from dataclasses import replace

from provisioning.domain.catalogue import SIZES
from provisioning.domain.spec import DesiredSize, Gateway, Lifecycle
from tests.provisioning.snapshots import RELEASE, SIZE, desired


def test_the_digest_changes_with_every_setting_that_needs_a_restart() -> None:
    base = desired()
    changed = [
        replace(base, audience="a/2"),
        replace(base, release=replace(RELEASE, version="1.2.1")),
        replace(base, size=replace(SIZE, heap_mib=192)),
        replace(base, host_name="b.example"),
        replace(base, gateway=Gateway.STANDALONE),
        replace(base, archives_log=True),
    ]
    assert len({base.digest, *(other.digest for other in changed)}) == len(changed) + 1


def test_the_digest_ignores_lifecycle_and_generation() -> None:
    base = desired()
    assert replace(base, lifecycle=Lifecycle.SUSPENDED).digest == base.digest
    assert replace(base, spec_generation=9).digest == base.digest


def test_another_cpu_share_needs_a_restart() -> None:
    assert replace(desired(), size=replace(SIZE, cpu_millis=400)).digest != desired().digest


def test_running_nodes_keep_their_digest() -> None:
    """A different digest would restart every engine."""
    sizes = {
        size.slug: replace(SIZE, memory_mib=size.memory_mib, heap_mib=size.heap_mib, disk_mib=size.disk_mib)
        for size in SIZES
    }
    base = desired(release=replace(RELEASE, version="1.0.0"), audience="a/1", host_name="a.example")
    assert replace(base, size=sizes["small"]).digest == "620a5261c365140f"
    assert replace(base, size=sizes["small-plus"]).digest == "6d86832acc911e33"
    replicated = replace(base, size=DesiredSize(5, 6, 3, 1024, 256, 4096), gateway=Gateway.STANDALONE)
    assert replicated.digest == "c943b8f08f84eb9f"
