"""A dozing node copies its log ahead of time, and that copy never replaces later records."""

import pytest
from flowplane_engine.storage.log.safety_copy import SafetyCopy


@pytest.fixture
def log(tmp_path):
    (tmp_path / "jetstream").mkdir()
    file = tmp_path / "jetstream" / "1.blk"
    file.write_text("first")
    return file


def test_a_prepared_copy_undoes_what_a_start_has_cut_off(log):
    copy = SafetyCopy(log.parent)
    copy.prepare()
    copy.take()
    log.write_text("")

    copy.restore()

    assert log.read_text() == "first"


def test_the_next_process_ignores_a_prepared_copy(log, tmp_path):
    SafetyCopy(log.parent).prepare()
    log.write_text("first, second")
    copy = SafetyCopy(log.parent)

    copy.take()
    copy.restore()

    assert log.read_text() == "first, second"
    assert list(tmp_path.iterdir()) == [log.parent]
