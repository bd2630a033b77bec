"""What each kind of region can do."""

from provisioning.features import runs_several_nodes


def test_only_a_region_in_memory_runs_several_nodes() -> None:
    assert [kind for kind in ("local", "kubernetes", "pretend") if runs_several_nodes(kind)] == ["pretend"]
