"""Set up what the machine lacks: Debian packages, the virtual environment, front-end files.

Runs on a bare Python before anything is installed, so it uses the standard library only. A second run finds
everything in place and returns at once; a run that was killed half-way is simply repeated.
"""

from __future__ import annotations

import argparse
import compileall
import ctypes.util
import os
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from embedded.errors import SetupError
from embedded.files import digest, file_lock, write_atomically
from embedded.processes import INTERRUPTED, install_interrupt_handlers, run

if TYPE_CHECKING:
    from collections.abc import Sequence

# In an installed wheel this is the folder `flowplane`, which has the same layout and may be read-only.
CHECKOUT = Path(__file__).resolve().parent.parent
VENV = CHECKOUT / ".venv"
# The versions that the tests run on; newest first, because that is what a fresh virtual environment gets.
SUPPORTED = ((3, 12), (3, 11))


@dataclass(frozen=True)
class Tool:
    """A program that no wheel carries, and the Debian packages that provide it."""

    program: str
    packages: tuple[str, ...]
    why: str

    def is_installed(self) -> bool:
        """Return whether the machine has it."""
        return shutil.which(self.program) is not None


class SharedLibrary(Tool):
    """A library that no wheel carries. `program` is its name for the linker."""

    def is_installed(self) -> bool:
        """Return whether the linker finds it."""
        return ctypes.util.find_library(self.program) is not None


NPM = Tool("npm", ("nodejs", "npm"), "fetches the console's front-end files")
CHROMIUM = Tool("chromium", ("chromium", "fonts-liberation"), "drives the console in the tests")
FAKETIME = Tool("faketime", ("faketime",), "moves a database's clock in the tests")
FAULT_TOOLS = (
    Tool("ip", ("iproute2",), "makes a network for the engine's fault tests"),
    # Only root has that folder on the PATH.
    Tool("/usr/sbin/nft", ("nftables",), "partitions that network"),
    Tool("strace", ("strace",), "slows a disk down in those tests"),
)
PDF_LIBRARIES = (
    SharedLibrary("pangoft2-1.0", ("libpangoft2-1.0-0", "fonts-liberation"), "sets the text of invoices"),
    SharedLibrary("harfbuzz-subset", ("libharfbuzz-subset0",), "embeds their fonts"),
)
JAVA_TOOLS = (
    Tool("mvn", ("maven",), "fetches servers and the validator of invoices for the tests"),
    Tool("javac", ("default-jdk-headless",), "runs them"),
)
DEVELOPMENT = (NPM, CHROMIUM, FAKETIME, *FAULT_TOOLS, *PDF_LIBRARIES, *JAVA_TOOLS)
TOOLS = {"embedded": (NPM,), "development": DEVELOPMENT, "bench": DEVELOPMENT}


def main(argv: Sequence[str] | None = None) -> int:
    """Set up for running (`embedded`), for tests and checks too (`development`), or for every benchmark (`bench`)."""
    parser = argparse.ArgumentParser(prog="embedded.setup", description=main.__doc__)
    parser.add_argument("purpose", choices=sorted(TOOLS), nargs="?", default="embedded")
    purpose = parser.parse_args(argv).purpose
    install_interrupt_handlers()
    try:
        set_up(purpose)
    except SetupError as error:
        print(f"Setup stopped. {error}", file=sys.stderr)
        return 1
    except OSError as error:
        print(f"Setup stopped by a system error: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("Setup interrupted; run the same command again to continue.", file=sys.stderr)
        return INTERRUPTED
    return 0


def set_up(purpose: str) -> None:
    """Install everything that `purpose` needs. Only one setup runs at a time per checkout."""
    if sys.platform != "linux":
        raise SetupError(f"Flowplane runs on Linux; this is {sys.platform}.")
    with file_lock(CHECKOUT / "requirements"):
        python = find_python()
        provide_tools(TOOLS[purpose], python)
        # The demo lacks only its PDFs without these, so nobody else is asked to install them.
        if can_install_packages():
            provide_tools(PDF_LIBRARIES, python)
        provide_virtual_environment(python)
        install_requirements(purpose)
        install_front_end()
        compile_sources()


def find_python() -> Path:
    """Return an interpreter of a supported version: this one, or another on the PATH.

    Raises:
        SetupError: there is none.
    """
    named = [shutil.which(f"python{major}.{minor}") for major, minor in SUPPORTED]
    for candidate in (sys.executable, *named, "/usr/bin/python3"):
        if candidate and version_of(Path(candidate)) in SUPPORTED:
            return Path(candidate)
    versions = " or ".join(f"{major}.{minor}" for major, minor in sorted(SUPPORTED))
    raise SetupError(f"Python {versions} is needed, and none was found on the PATH: install python3 and python3-venv.")


def version_of(python: Path) -> tuple[int, int] | None:
    """Return an interpreter's version, or None if it does not run (a version manager's stub, a broken link)."""
    script = "import sys; print(*sys.version_info[:2])"
    try:
        result = subprocess.run([python, "-c", script], capture_output=True, text=True, check=True, timeout=30)
    except (OSError, subprocess.SubprocessError):
        return None
    major, minor = result.stdout.split()
    return int(major), int(minor)


def provide_tools(tools: Sequence[Tool], python: Path) -> None:
    """Ensure that every tool is installed. As root, install missing ones from Debian.

    Raises:
        SetupError: lists the packages to install manually, or quotes apt-get's error.
    """
    missing = [tool for tool in tools if not tool.is_installed()]
    packages = [package for tool in missing for package in tool.packages]
    if not VENV.exists() and not can_create_virtual_environments(python):
        packages.append("python3-venv")
    if not packages:
        return
    if not can_install_packages():
        reasons = "; ".join(f"{tool.program} {tool.why}" for tool in missing)
        raise SetupError(f"Please install {' '.join(packages)} and try again ({reasons or 'to install wheels'}).")
    print(f"Installing from Debian: {' '.join(packages)}", file=sys.stderr)
    install_packages(packages)
    still_missing = [tool.program for tool in tools if not tool.is_installed()]
    if still_missing:
        raise SetupError(f"After installing {' '.join(packages)}, {' '.join(still_missing)} is still missing.")


def can_install_packages() -> bool:
    """Return whether this user can install from Debian."""
    return os.geteuid() == 0 and shutil.which("apt-get") is not None


def can_create_virtual_environments(python: Path) -> bool:
    """Return whether this interpreter includes pip. Debian ships that separately in python3-venv."""
    return subprocess.run([python, "-c", "import ensurepip, venv"], capture_output=True, check=False).returncode == 0


def install_packages(packages: Sequence[str]) -> None:
    """Install Debian packages without prompts. Needs root."""
    env = {**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
    run(["apt-get", "update"], purpose="Reading Debian's package lists", env=env)
    argv = ["apt-get", "install", "--yes", "--no-install-recommends", *packages]
    run(argv, purpose=f"Installing {' '.join(packages)}", env=env)


def provide_virtual_environment(python: Path) -> None:
    """Create .venv, or recreate it if it is incomplete or uses an unsupported Python."""
    interpreter = VENV / "bin" / "python"
    if (VENV / "bin" / "pip").exists() and version_of(interpreter) in SUPPORTED:
        return
    print(f"Creating {VENV}", file=sys.stderr)
    run([python, "-m", "venv", "--clear", VENV], purpose="Creating the virtual environment", cwd=CHECKOUT)


def install_requirements(purpose: str) -> None:
    """Install exactly the locked wheels, each checked against its hash."""
    lock = CHECKOUT / "requirements" / f"{purpose}.txt"
    stamp = VENV / f".installed-{purpose}"
    if is_current(stamp, lock):
        return
    print(f"Installing {lock.relative_to(CHECKOUT)} (a few minutes the first time)", file=sys.stderr)
    argv: list[str | Path] = [
        VENV / "bin" / "python",
        "-m",
        "pip",
        "install",
        "--quiet",
        # The lock file lists every package. pip's resolver would reject it as soon as a newer release matches an extra.
        "--no-deps",
        "--require-hashes",
        "--requirement",
        lock,
    ]
    # A user's pip configuration may force --user, which fails inside a virtual environment.
    run(argv, purpose="Installing the locked wheels", cwd=CHECKOUT, env={**os.environ, "PIP_USER": "0"})
    write_atomically(stamp, digest(lock.read_bytes()))


def install_front_end() -> None:
    """Install exactly the locked front-end files; their install scripts are not run."""
    lock = CHECKOUT / "package-lock.json"
    modules = CHECKOUT / "node_modules"
    stamp = modules / ".installed"
    if is_current(stamp, lock):
        return
    print("Installing the console's front-end files", file=sys.stderr)
    argv = ["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund"]
    run(argv, purpose="Installing the front-end files", cwd=CHECKOUT)
    write_atomically(stamp, digest(lock.read_bytes()))


def compile_sources() -> None:
    """Compile the changed source files, as pip does for a wheel.

    Container images often tell Python to write no bytecode, and then every process would compile them again.
    """
    apps = ("billing", "common", "config", "console", "provisioning", "tenants")
    for package in (*apps, "embedded", "engine/flowplane_engine", "examples", "flowplane", "testbed"):
        compileall.compile_dir(CHECKOUT / package, quiet=2)


def is_current(stamp: Path, lock: Path) -> bool:
    """Return whether exactly this lock file was installed completely."""
    return stamp.exists() and stamp.read_text(encoding="utf-8") == digest(lock.read_bytes())


if __name__ == "__main__":
    sys.exit(main())
