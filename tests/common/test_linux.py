import os
import signal
import subprocess

import pytest

from common.linux import open_pidfd, signal_pidfd


def test_a_pidfd_reaches_its_process_and_no_other_without_pythons_functions(monkeypatch):
    monkeypatch.delattr(os, "pidfd_open", raising=False)
    monkeypatch.delattr(signal, "pidfd_send_signal", raising=False)
    with subprocess.Popen(["sleep", "60"]) as child, os.fdopen(open_pidfd(child.pid), "rb", buffering=0) as pidfd:
        signal_pidfd(pidfd.fileno(), signal.SIGTERM)
        assert child.wait() == -signal.SIGTERM
        with pytest.raises(ProcessLookupError):
            signal_pidfd(pidfd.fileno(), signal.SIGTERM)
    with pytest.raises(ProcessLookupError):
        open_pidfd(child.pid)
