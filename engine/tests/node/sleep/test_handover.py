"""A client's wake never changes the release."""

import socket

import pytest
from flowplane_engine.node.sleep import handover
from flowplane_engine.support.exit_codes import CannotRun


def test_a_program_that_was_replaced_during_the_sleep_does_not_start(monkeypatch):
    with socket.socket() as listener:
        monkeypatch.setenv("FLOWPLANE_SLEEP_LISTENER", str(listener.fileno()))
        monkeypatch.setenv("FLOWPLANE_SLEEP_RELEASE", "1.0.0")

        with pytest.raises(CannotRun, match="while the node slept"):
            handover.notice_wake()
