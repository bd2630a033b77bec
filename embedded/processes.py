"""Run, find and stop operating system processes. Standard library only."""

from __future__ import annotations

import contextlib
import os
import select
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from common.linux import open_pidfd, signal_pidfd
from embedded.errors import ProgramFailed, SetupError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence


# Enough of a failed command's output to show the cause without burying the message.
SHOWN_LINES = 25
# Python handles a signal only after a system call has returned. A signal that arrives just before the call, or in
# another thread, does not interrupt the call. Without a timeout, it would have no effect until a child ends.
_SIGNAL_CHECK_SECONDS = 0.5
GRACE_SECONDS = 15.0
INTERRUPTED = 130

# What `run` is waiting for, in all threads.
_commands: set[subprocess.Popen[str]] = set()


def install_interrupt_handlers() -> None:
    """Handle SIGTERM and SIGHUP like Ctrl-C, so that every `finally` runs."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    signal.signal(signal.SIGHUP, signal.default_int_handler)


def run_as_command(work: Callable[[], int]) -> int:
    """Run a command's main function and return its exit status. Print expected errors without a traceback."""
    install_interrupt_handlers()
    try:
        return work()
    except SetupError as error:
        print(error, file=sys.stderr)
        return 1
    except OSError as error:
        # The system's message names the cause, such as a full disk, a read-only folder or a broken connection.
        print(f"Stopped by a system error: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return INTERRUPTED


@contextlib.contextmanager
def ignore_interrupts() -> Iterator[None]:
    """Finish the block even if the user presses Ctrl-C again. The block must be short.

    Uses a no-op handler instead of SIG_IGN, so that child processes stay interruptible.
    """
    with _handle_interrupts(lambda *_: None):
        yield


@contextlib.contextmanager
def defer_interrupts() -> Iterator[None]:
    """Deliver interrupts only after the block, which must be short.

    Uses a handler instead of a signal mask, which child processes would inherit.
    """
    if threading.current_thread() is not threading.main_thread():  # only the main thread receives interrupts
        yield
        return
    received: list[int] = []
    try:
        with _handle_interrupts(lambda number, _: received.append(number)):
            yield
    finally:
        for number in received:
            signal.raise_signal(number)


@contextlib.contextmanager
def _handle_interrupts(new_handler: Callable[[int, object], None]) -> Iterator[None]:
    numbers = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    previous = [signal.signal(number, new_handler) for number in numbers]
    try:
        yield
    finally:
        for number, handler in zip(numbers, previous, strict=True):
            signal.signal(number, handler)


@contextlib.contextmanager
def forward_interrupts(child: subprocess.Popen[Any]) -> Iterator[None]:
    """Forward SIGTERM and SIGHUP to a child as SIGINT. It shares the terminal, so it receives Ctrl-C directly."""

    def interrupt(*_: object) -> None:
        child.send_signal(signal.SIGINT)

    handlers = {signal.SIGINT: lambda *_: None, signal.SIGTERM: interrupt, signal.SIGHUP: interrupt}
    previous = {number: signal.signal(number, handler) for number, handler in handlers.items()}
    try:
        yield
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)


@dataclass(frozen=True)
class Account:
    """A user of this machine."""

    name: str
    uid: int
    gid: int


def user_arguments(account: Account | None) -> dict[str, Any]:
    """Return the Popen arguments that run a child as `account`. None means the current user."""
    if account is None:
        return {}
    return {"user": account.uid, "group": account.gid, "extra_groups": []}


def run(
    argv: Sequence[str | Path],
    *,
    purpose: str,
    cwd: Path | None = None,
    env: Mapping[str, str] | None = None,
    account: Account | None = None,
) -> str:
    """Run a command to completion and return its output.

    It runs in its own session, so that an interrupt can stop it together with all its children.

    Raises:
        SetupError: it could not be started or did not exit with 0; the end of its output is quoted.
    """
    with contextlib.ExitStack() as cleanup:
        with defer_interrupts():  # an interrupt before the cleanup is registered would leak the child
            try:
                child = subprocess.Popen(
                    [str(argument) for argument in argv],
                    cwd=cwd,
                    env=env,
                    stdin=subprocess.DEVNULL,
                    stdout=subprocess.PIPE,
                    stderr=subprocess.STDOUT,
                    encoding="utf-8",
                    errors="replace",
                    start_new_session=True,
                    **user_arguments(account),
                )
            except OSError as error:
                raise SetupError(f"{purpose} failed: {argv[0]} could not be started ({error.strerror}).") from error
            cleanup.enter_context(child)
            _commands.add(child)
            cleanup.callback(_commands.remove, child)
            cleanup.enter_context(stop_session_on_error(child))
        output = _read_output(child)
    if child.returncode != 0:
        tail = "\n".join(output.splitlines()[-SHOWN_LINES:])
        message = f"{purpose} failed: {Path(argv[0]).name} exited with {child.returncode}. Output:\n{tail}"
        raise ProgramFailed(message, output=tail)
    return output


def _read_output(child: subprocess.Popen[str]) -> str:
    """Wait for the child's end, and return its output."""
    while True:
        with contextlib.suppress(subprocess.TimeoutExpired):
            return child.communicate(timeout=_SIGNAL_CHECK_SECONDS)[0]


def wait_for_exit(child: subprocess.Popen[Any]) -> int:
    """Wait for the child's end without missing a signal, and return its status."""
    while True:
        with contextlib.suppress(subprocess.TimeoutExpired):
            return child.wait(_SIGNAL_CHECK_SECONDS)


@contextlib.contextmanager
def command_pool() -> Iterator[ThreadPoolExecutor]:
    """Yield threads that call `run`. An interrupt reaches only the main thread, which then ends their commands."""
    pool = ThreadPoolExecutor()
    try:
        yield pool
    except KeyboardInterrupt:
        waiting = threading.Thread(target=pool.shutdown)
        waiting.start()
        while waiting.is_alive():
            for child in _commands.copy():
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(child.pid, signal.SIGTERM)
            waiting.join(0.1)
        raise
    finally:
        pool.shutdown()


@contextlib.contextmanager
def stop_session_on_error(child: subprocess.Popen[Any]) -> Iterator[None]:
    """Stop the child's whole session if the block raises any exception."""
    try:
        yield
    except BaseException:
        stop_session(child)
        raise


def stop_session(child: subprocess.Popen[Any], *, grace_seconds: float = GRACE_SECONDS) -> None:
    """Stop a child that leads its own session, and everything it started. Idempotent."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(child.pid, signal.SIGTERM)
    with contextlib.suppress(subprocess.TimeoutExpired):
        child.wait(grace_seconds)
    with contextlib.suppress(ProcessLookupError):
        os.killpg(child.pid, signal.SIGKILL)
    child.wait()


@dataclass(frozen=True)
class OsProcess:
    """An entry in the process table."""

    pid: int

    @property
    def folder(self) -> Path:
        return Path(f"/proc/{self.pid}")

    @property
    def working_directory(self) -> Path | None:
        """Its working directory, or None if the process is gone or access is denied."""
        try:
            return (self.folder / "cwd").readlink()
        except OSError:
            return None

    @property
    def environment(self) -> dict[str, str]:
        """The variables it was started with; empty when it is gone or access is denied."""
        try:
            raw = (self.folder / "environ").read_bytes()
        except OSError:
            return {}
        pairs = (entry.partition(b"=") for entry in raw.split(b"\0") if b"=" in entry)
        return {os.fsdecode(name): os.fsdecode(value) for name, _, value in pairs}

    @property
    def command(self) -> list[str]:
        """Its argument list; empty when it is gone."""
        try:
            return [os.fsdecode(argument) for argument in (self.folder / "cmdline").read_bytes().split(b"\0")]
        except OSError:
            return []

    def has_open(self, file: Path) -> bool:
        """Return whether it has this file open; False when it is gone or access is denied."""
        with contextlib.suppress(OSError):
            for descriptor in (self.folder / "fd").iterdir():
                with contextlib.suppress(OSError):
                    if descriptor.samefile(file):
                        return True
        return False

    @property
    def leads_session(self) -> bool:
        try:
            return os.getsid(self.pid) == self.pid
        except OSError:
            return False


def processes() -> Iterator[OsProcess]:
    """Yield every process except this one."""
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit() and int(entry.name) != os.getpid():
            yield OsProcess(int(entry.name))


def processes_inside(folder: Path) -> list[OsProcess]:
    """Return the processes whose working directory is inside `folder`. Scans the process table once."""
    return [process for process in processes() if runs_inside(process, folder)]


def runs_inside(process: OsProcess, folder: Path) -> bool:
    """Return whether a process's working directory is inside `folder`, which must contain no symbolic links."""
    working_directory = process.working_directory
    return working_directory is not None and working_directory.is_relative_to(folder)


def stop(
    targets: Iterable[OsProcess],
    is_target: Callable[[OsProcess], bool],
    *,
    first: signal.Signals = signal.SIGTERM,
    grace_seconds: float = GRACE_SECONDS,
) -> None:
    """Send `first` to the processes, kill those that outlive the grace period, and wait until they exit.

    `is_target` is checked after a pidfd pins each process, because its pid may have been reused.
    """
    with contextlib.ExitStack() as stack:
        pinned: list[int] = []
        for process in targets:
            with contextlib.suppress(ProcessLookupError):
                handle = open_pidfd(process.pid)
                stack.callback(os.close, handle)
                if is_target(process):
                    signal_pidfd(handle, first)
                    pinned.append(handle)
        for handle in _alive_after(pinned, grace_seconds):
            with contextlib.suppress(ProcessLookupError):
                signal_pidfd(handle, signal.SIGKILL)
        _alive_after(pinned, grace_seconds)


def _alive_after(handles: list[int], seconds: float) -> list[int]:
    """Wait up to `seconds` for the processes to exit, and return those that are still running."""
    deadline = time.monotonic() + seconds
    alive = list(handles)
    while alive and (remaining := deadline - time.monotonic()) > 0:
        exited, _, _ = select.select(alive, [], [], remaining)
        alive = [handle for handle in alive if handle not in exited]
    return alive
