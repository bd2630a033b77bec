"""Which nodes have carried out a revocation of access."""

from dataclasses import replace

import pytest

from provisioning.domain.cells import is_majority_of_each_cell
from provisioning.domain.revocations import has_revoked, needs_restart_to_revoke
from provisioning.domain.spec import DesiredRelease, DesiredRevocation, ObservedNode
from tests.provisioning.snapshots import SIZE, desired


def start_and_revoke(release, **reported):
    """Return the desired state after a revocation, and a node that was started before it."""
    before = desired(release=DesiredRelease(release), audience="a/1")
    node = ObservedNode(0, running=True, release=release, digest=before.digest, **reported)
    return replace(before, audience="a/2", revocation=DesiredRevocation(2, 50)), node


@pytest.mark.parametrize(
    ("release", "reported", "is_done", "needs_restart"),
    [
        ("1.9.0", {}, False, False),
        ("1.9.0", {"revoked_below_version": 0, "revoked_through": 49}, False, False),
        ("1.9.0", {"revoked_below_version": 2, "revoked_through": 0}, True, False),
        ("1.8.0", {"revoked_through": 49}, False, False),
        ("1.8.0", {"revoked_through": 50}, True, False),
        ("1.6.0", {}, False, True),
    ],
)
def test_a_running_node(release, reported, is_done, needs_restart):
    revoked, node = start_and_revoke(release, **reported)

    assert has_revoked(revoked, node) == is_done
    assert needs_restart_to_revoke(revoked, node) == needs_restart


def test_an_old_node_has_revoked_after_its_restart():
    revoked, node = start_and_revoke("1.6.0")

    assert has_revoked(revoked, replace(node, digest=revoked.digest))


def test_a_revocation_by_the_previous_flowplane_needs_a_restart():
    revoked, node = start_and_revoke("1.8.0", revoked_through=0)

    assert needs_restart_to_revoke(replace(revoked, revocation=DesiredRevocation()), node)


@pytest.mark.parametrize(("release", "restarts"), [("1.8.0", True), ("1.9.0", False)])
def test_only_an_older_engine_gets_a_new_digest(release, restarts):
    revoked, node = start_and_revoke(release)

    assert (node.digest != revoked.digest) == restarts


@pytest.mark.parametrize(
    ("cells", "told", "is_majority"),
    [(1, [0, 2], True), (1, [2, 3, 4, 5], False), (2, [0, 1, 4, 5], True), (2, [0, 1, 2, 3], False)],
)
def test_each_cell_needs_most_of_its_log_nodes(cells, told, is_majority):
    size = replace(SIZE, nodes=6, replication_factor=3, cells=cells)

    assert is_majority_of_each_cell(size, told) == is_majority
