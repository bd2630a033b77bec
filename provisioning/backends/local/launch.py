"""Launch an engine: take its lock, detach from the caller, record the process id, drop privileges and exec.

Run as `python -I -S launch.py` with the launch spec (JSON) on stdin. Only the standard library is imported, so no
control plane code is in the process that becomes the engine. Prints a JSON object whose `outcome` is "started",
"locked" (the engine is already running), "fenced" (a newer reconciliation took over), or "failed" with a `reason`.

The engine inherits the open lock file, so the lock is free exactly when the engine process has exited. The record is
written before exec, so an engine never runs unrecorded.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import pwd
import signal
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

FAILURE_BYTES = 4096
EARLIER_LOG = "earlier.log"
EARLIER_LOG_BYTES = 4 * 1024 * 1024
# Linux lets ordinary users change one session's niceness in this time, on the whole machine.
SESSION_RETRY_SECONDS = 0.1
SESSION_ATTEMPTS = 10


def main() -> int:
    spec = json.load(sys.stdin)
    lock = os.open(spec["lock"], os.O_RDWR | os.O_CREAT, 0o600)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        result = {"outcome": "locked"}
    else:
        os.set_inheritable(lock, True)
        result = launch(spec)
    sys.stdout.write(json.dumps(result))
    return 0


def launch(spec: dict[str, Any]) -> dict[str, Any]:
    """Start the engine as a detached process and return the outcome.

    A successful exec closes the pipe. A failure is written to the pipe first.
    """
    reader, writer = os.pipe()
    if os.fork() == 0:
        os.setsid()
        if os.fork() == 0:
            os.close(reader)
            _report_and_exit(writer, _exec_engine(spec))
        os._exit(0)
    os.close(writer)
    os.wait()
    with os.fdopen(reader, "rb") as pipe:
        failure = pipe.read(FAILURE_BYTES)
    return dict(json.loads(failure)) if failure else {"outcome": "started"}


def _report_and_exit(writer: int, result: dict[str, Any]) -> None:
    with contextlib.suppress(OSError):
        os.write(writer, json.dumps(result).encode()[:FAILURE_BYTES])
    os._exit(1)


def _exec_engine(spec: dict[str, Any]) -> dict[str, Any]:
    """Replace this process with the engine. Returns only on failure."""
    try:
        _set_cpu_weight(spec.get("niceness", 0))
        # Check the fence again under the engine's lock: this process may have been suspended since the first check.
        if int(Path(spec["fence"]).read_text()) > spec["record"]["epoch"]:
            return {"outcome": "fenced"}
        os.umask(0o077)
        _write(Path(spec["record_file"]), {**spec["record"], **_process_id()})
        _drop_privileges(spec["user"])
        _redirect(spec["console"])
        os.chdir(spec["folder"])
        # A worker's threads block signals, and a blocked SIGTERM would survive exec.
        signal.pthread_sigmask(signal.SIG_SETMASK, ())
        os.execve(spec["argv"][0], spec["argv"], spec["env"])  # noqa: S606 - the launcher exists to exec
    except (OSError, ValueError, KeyError) as error:
        return {"outcome": "failed", "reason": str(error), "errno": getattr(error, "errno", None)}


def _write(path: Path, content: dict[str, Any]) -> None:
    descriptor, name = tempfile.mkstemp(dir=path.parent, prefix=f".{path.name}.")
    with os.fdopen(descriptor, "w") as file:
        json.dump(content, file)
    Path(name).replace(path)


def _process_id() -> dict[str, Any]:
    stat = Path("/proc/self/stat").read_text().rpartition(")")[2].split()
    boot_id = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    return {"pid": os.getpid(), "start_time": int(stat[19]), "boot_id": boot_id}


def _set_cpu_weight(niceness: int) -> None:
    """Give the engine and its children their weight, as far as this user may: usually only root can raise it."""
    if not niceness:
        return
    with contextlib.suppress(PermissionError):
        os.nice(niceness)
    # With autogroups, a process's niceness counts only within its session, and each engine has its own.
    with contextlib.suppress(OSError):
        for _ in range(SESSION_ATTEMPTS):
            try:
                Path("/proc/self/autogroup").write_text(str(niceness))
            except BlockingIOError:
                time.sleep(SESSION_RETRY_SECONDS)
            else:
                return


def _drop_privileges(user: str | None) -> None:
    if user is None:
        return
    account = pwd.getpwnam(user)
    os.initgroups(account.pw_name, account.pw_gid)
    os.setgid(account.pw_gid)
    os.setuid(account.pw_uid)


def _redirect(console: str) -> None:
    """Redirect output to the console log. Runs after privileges are dropped, and follows no symlink."""
    # A full disk must not keep the engine from starting.
    with contextlib.suppress(OSError):
        _keep_log(Path(console))
    devnull = os.open(os.devnull, os.O_RDONLY)
    output = os.open(console, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_NOFOLLOW, 0o600)
    os.dup2(devnull, 0)
    os.dup2(output, 1)
    os.dup2(output, 2)


def _keep_log(console: Path) -> None:
    """Append the last run's output to that of the earlier ones. One file by size outlasts a crash loop's many runs."""
    if not (output := _read_end(console)):
        return
    earlier, draft = console.with_name(EARLIER_LOG), console.with_name(f".{EARLIER_LOG}")
    mark = time.strftime("--- restarted at %Y-%m-%dT%H:%M:%SZ\n", time.gmtime()).encode()
    with os.fdopen(os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_NOFOLLOW, 0o600), "wb") as file:
        file.write((_read_end(earlier) + output + mark)[-EARLIER_LOG_BYTES:])
    draft.replace(earlier)


def _read_end(path: Path) -> bytes:
    with contextlib.suppress(FileNotFoundError), os.fdopen(os.open(path, os.O_RDONLY | os.O_NOFOLLOW), "rb") as file:
        file.seek(max(0, os.fstat(file.fileno()).st_size - EARLIER_LOG_BYTES))
        return file.read(EARLIER_LOG_BYTES)
    return b""


if __name__ == "__main__":
    sys.exit(main())
