from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from typing import TYPE_CHECKING

import pytest

from embedded.errors import SetupError
from embedded.processes import OsProcess, defer_interrupts, processes_inside, run, runs_inside, stop
from embedded.setup import CHECKOUT
from tests.waiting import wait_until

if TYPE_CHECKING:
    from pathlib import Path

IGNORES_SIGTERM = (
    "import signal, time; signal.signal(signal.SIGTERM, signal.SIG_IGN); print('up', flush=True); time.sleep(60)"
)


def is_alive(pid: int) -> bool:
    try:
        return "\nState:\tZ" not in (OsProcess(pid).folder / "status").read_text()
    except OSError:
        return False


def test_the_output_of_a_command_is_returned() -> None:
    assert run(["echo", "hello"], purpose="Greeting") == "hello\n"


def test_failed_command_is_reported_with_its_output() -> None:
    with pytest.raises(SetupError, match=r"Trying failed: sh exited with 3. Output:\noh no"):
        run(["sh", "-c", "echo oh no; exit 3"], purpose="Trying")


def test_missing_command_is_reported() -> None:
    with pytest.raises(SetupError, match=r"Trying failed: no-such-program could not be started \(No such file"):
        run(["no-such-program"], purpose="Trying")


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_an_interrupted_run_leaves_no_process(tmp_path: Path, number: signal.Signals) -> None:
    # A background test run ignores SIGINT, and the child would inherit that.
    program = (
        "import signal\n"
        "from embedded.processes import install_interrupt_handlers, run\n"
        "signal.signal(signal.SIGINT, signal.default_int_handler)\n"
        "install_interrupt_handlers()\n"
        "run(['sh', '-c', 'sleep 61 & echo $! > child; wait'], purpose='Waiting')\n"
    )
    env = {**os.environ, "PYTHONPATH": str(CHECKOUT)}
    parent = subprocess.Popen([sys.executable, "-c", program], cwd=tmp_path, env=env, stderr=subprocess.DEVNULL)
    child_file = tmp_path / "child"
    while not (child_file.exists() and child_file.read_text().strip()):
        time.sleep(0.05)
    parent.send_signal(number)
    assert parent.wait(30) != 0
    # The child is signalled together with its shell, but only the shell is waited for.
    wait_until(lambda: not is_alive(int(child_file.read_text())), seconds=20)


@pytest.mark.parametrize("wait", ["run(['sleep', '61'], purpose='Waiting')", "wait_for_exit(cat)"])
def test_a_wait_ends_at_an_interrupt_that_does_not_wake_its_thread(wait: str) -> None:
    # A signal that another thread receives acts like one that arrives just before the main thread blocks.
    program = (
        "import signal, subprocess, threading\n"
        "from embedded.processes import run, run_as_command, wait_for_exit\n"
        "cat = subprocess.Popen(['cat'], stdin=subprocess.PIPE)\n"
        "threading.Timer(0.5, signal.raise_signal, [signal.SIGTERM]).start()\n"
        f"raise SystemExit(run_as_command(lambda: {wait}))\n"
    )
    ended = subprocess.run([sys.executable, "-c", program], cwd=CHECKOUT, timeout=30, check=False)
    assert ended.returncode == 130


def test_deferred_interrupt_arrives_after_the_block() -> None:
    events = []
    before = signal.signal(signal.SIGTERM, lambda *_: events.append("the interrupt"))
    try:
        with defer_interrupts():
            signal.raise_signal(signal.SIGTERM)
            events.append("the end of the block")
    finally:
        signal.signal(signal.SIGTERM, before)
    assert events == ["the end of the block", "the interrupt"]


def test_process_that_ignores_sigterm_is_killed(tmp_path: Path) -> None:
    with subprocess.Popen([sys.executable, "-c", IGNORES_SIGTERM], cwd=tmp_path, stdout=subprocess.PIPE) as child:
        assert child.stdout is not None
        child.stdout.readline()
        stop(processes_inside(tmp_path), lambda process: runs_inside(process, tmp_path), grace_seconds=0.3)
        assert child.wait(5) == -signal.SIGKILL


def test_reused_pid_is_not_signalled() -> None:
    with subprocess.Popen(["sleep", "60"]) as child:
        stop([OsProcess(child.pid)], lambda _: False, grace_seconds=0.1)
        assert child.poll() is None
        child.kill()


def test_process_details_can_be_read(tmp_path: Path) -> None:
    with subprocess.Popen(["sleep", "60"], cwd=tmp_path, env={"MARK": "a=b"}, start_new_session=True) as child:
        process = OsProcess(child.pid)
        # Popen returns just before the kernel has set up the new environment.
        deadline = time.monotonic() + 30
        while not process.environment and time.monotonic() < deadline:
            time.sleep(0.01)
        assert process.environment["MARK"] == "a=b"
        assert process.working_directory == tmp_path
        assert process.command[:2] == ["sleep", "60"]
        assert process.leads_session
        child.kill()


def test_exited_process_has_empty_details() -> None:
    with subprocess.Popen(["true"]) as child:
        pass
    process = OsProcess(child.pid)
    assert (process.environment, process.working_directory, process.command) == ({}, None, [])
    assert not process.leads_session
