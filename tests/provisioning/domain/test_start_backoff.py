"""Each cell has its own delay between starts."""

from datetime import UTC, datetime, timedelta

from provisioning.domain.start_backoff import CellStarts, StartBackoff

NOW = datetime(2027, 1, 1, tzinfo=UTC)
SECOND = timedelta(seconds=1)
BACKOFF = StartBackoff().after_start([1, 2], NOW).after_start([2], NOW).after_start([2], NOW)


def test_only_a_cells_own_starts_double_its_delay():
    assert BACKOFF.cells == {1: CellStarts(1, NOW + 2 * SECOND), 2: CellStarts(3, NOW + 8 * SECOND)}
    assert BACKOFF.list_delayed(NOW + 2 * SECOND) == {2}
    assert BACKOFF.find_wait([1, 2], NOW) == BACKOFF.cells[1]
    assert BACKOFF.find_wait([1, 2], NOW + 2 * SECOND) is None


def test_the_fields_keep_every_cell():
    for backoff in (BACKOFF, BACKOFF.without([1]), BACKOFF.without([2]), BACKOFF.without([1, 2])):
        assert StartBackoff.from_fields(**backoff.to_fields()) == backoff


def test_the_end_for_the_whole_cluster_limits_every_cell():
    fields = BACKOFF.to_fields()
    assert not StartBackoff.from_fields(**fields | {"start_after": NOW}).list_delayed(NOW)
    assert not StartBackoff.from_fields(**fields | {"start_after": None}).cells
