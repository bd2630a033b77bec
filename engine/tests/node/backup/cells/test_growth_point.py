"""A cell is added only after a restore point that has all commands from before that cell was ready."""

from types import SimpleNamespace

import pytest
from flowplane_engine.node.backup.cells import growth_point
from flowplane_engine.storage.layout import Layout


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(now=100)
    monkeypatch.setattr(growth_point, "monotonic", lambda: clock.now)
    return clock


@pytest.fixture
def growth():
    return SimpleNamespace(recorded=1, awaits_restore_point=False, add_next=lambda: None)


@pytest.fixture
def points(growth):
    layout = Layout(2, message_partitions=1, cell_size=1)
    return growth_point.GrowthPoints(SimpleNamespace(growth=growth, layout=layout))


@pytest.mark.parametrize("is_uploading", [False, True], ids=["just written", "still uploading"])
def test_a_growth_does_not_rely_on_an_earlier_restore_point(clock, growth, points, is_uploading):
    if is_uploading:
        assert not growth.ask_archive()

    clock.now = 101
    points.note_attempt(1, seconds=3, is_written=True)

    assert not growth.ask_archive()
    assert points.is_due

    # The growth asks again with every batch, also during the upload that it waits for.
    clock.now = 103
    assert not growth.ask_archive()
    clock.now = 104
    points.note_attempt(1, seconds=2, is_written=True)

    assert growth.ask_archive()


@pytest.mark.parametrize("is_uploading", [False, True], ids=["just written", "still uploading"])
def test_a_growth_repeats_its_own_slow_restore_point_once(clock, growth, points, is_uploading):
    if is_uploading:
        assert not growth.ask_archive()
    clock.now = 101
    points.note_attempt(1, seconds=30, is_written=True)
    assert not growth.ask_archive()

    clock.now = 132
    points.note_attempt(1, seconds=30, is_written=True)
    assert not growth.ask_archive()
    assert points.is_due

    clock.now = 163
    points.note_attempt(1, seconds=30, is_written=True)
    assert growth.ask_archive()
