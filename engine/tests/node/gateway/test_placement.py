"""Where new instances start."""

from types import SimpleNamespace

import pytest
from flowplane_engine.node.cells.reports import Member
from flowplane_engine.node.gateway import placement
from flowplane_engine.node.gateway.placement import FEW_STARTS, SURPLUS, Placement
from flowplane_engine.storage.layout import Layout


@pytest.fixture
def choose(monkeypatch):
    def choose(starts=100, leaders=(0, 1, 2), sizes=(0, 0, 0), loads=(0.5, 0.5, 0.5), remote=(), short=(), gap=1):
        """Return the partitions that node 0 chooses in each of six waves of starts, which are `gap` seconds apart."""
        states = {it: SimpleNamespace(count_elements=lambda size=size: size) for it, size in enumerate(sizes, 1)}
        members = [Member(it, "", 0, load=load, shortage="memory_low" * (it in short)) for it, load in enumerate(loads)]
        reports = {it: SimpleNamespace(elements=sizes[it - 1]) for it in remote}
        node = SimpleNamespace(
            layout=Layout(partitions=3, replicas=3),
            replicas={it: SimpleNamespace(state=state) for it, state in states.items() if it not in remote},
            cells=SimpleNamespace(reports=reports, partitions=reports),
            growth=SimpleNamespace(count_open=lambda: len(states)),
            members=members,
            all_members=members,
            find_any_leader=lambda partition: leaders[partition - 1],
        )
        chooser, chosen = Placement(node), []
        for second in range(0, 7 * gap, gap):
            monkeypatch.setattr(placement, "time", SimpleNamespace(monotonic=lambda second=second: second))
            chosen.append(tuple(sorted({chooser.choose() for _ in range(starts)})))
        return set(chosen[1:])

    return choose


@pytest.mark.parametrize(
    ("situation", "expected"),
    [
        ({"starts": FEW_STARTS}, {(1, 2, 3)}),
        ({}, {(1,)}),
        ({"leaders": (0, 1, 0)}, {(1,), (3,)}),
        ({"leaders": (None, 1, 2)}, {(2,), (3,)}),
        ({"sizes": (SURPLUS + 1, 0, 0)}, {(2,), (3,)}),
        ({"loads": (1, 0.1, 0.8)}, {(1,), (2,)}),
        ({"loads": (1, 1, 1)}, {(1,)}),
    ],
    ids=["few", "many", "leads two", "leads none", "holds far more", "busy beside an idle node", "all busy"],
)
def test_many_starts_stay_on_their_node_unless_it_is_far_ahead(choose, situation, expected):
    assert choose(**situation) == expected


@pytest.mark.parametrize(
    ("situation", "expected"),
    [
        ({"starts": FEW_STARTS}, {(1, 2, 3)}),
        ({"loads": (1, 0.1, 0.1)}, {(1,)}),
        ({"sizes": (SURPLUS + 1, 0, SURPLUS + 1)}, {(2,)}),
        ({"short": (0, 1)}, {(3,)}),
        ({"short": (0, 1, 2)}, {(1,)}),
        ({"leaders": (None, 1, None)}, {(2,)}),
        ({"gap": 3}, {(1,)}),
        ({"gap": 10}, {(1, 2, 3)}),
    ],
    ids=["few", "beside idle cells", "holds far more", "short", "all short", "no leader", "waves", "rare bursts"],
)
def test_many_starts_leave_their_cell_only_if_it_cannot_hold_them(choose, situation, expected):
    assert choose(remote=(2, 3), **situation) == expected
