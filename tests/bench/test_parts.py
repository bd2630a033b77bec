"""A benchmark's failed part loses no other part's results, and fails the run."""

import pytest

from tools.bench.support.parts import Parts


def test_a_failed_part_shows_its_error_and_lets_the_run_continue(capsys):
    with Parts().measuring("tasks"):
        raise RuntimeError("The list is empty.")

    assert "The list is empty." in capsys.readouterr().err


def test_a_failed_part_fails_the_run_at_its_end():
    parts = Parts()
    with parts.measuring("tasks"):
        raise RuntimeError

    with pytest.raises(SystemExit, match="tasks"):
        parts.exit_if_failed()


def test_an_interrupt_ends_the_run():
    with pytest.raises(KeyboardInterrupt), Parts().measuring("tasks"):
        raise KeyboardInterrupt
