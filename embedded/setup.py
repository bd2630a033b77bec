"""Set up what the machine lacks: Debian packages, the virtual environment, front-end files.

Runs on a bare Python before anything is installed, so it uses the standard library only. A second run finds
everything in place and returns at once; a run that was killed half-way is simply repeated.
"""

from __future__ import annotations

import argparse
import compileall
import ctypes.util
import os
import re
import shutil
import subprocess
import sys
import sysconfig
from dataclasses import dataclass
from glob import glob
from pathlib import Path
from typing import TYPE_CHECKING

from embedded.errors import SetupError
from embedded.files import digest, file_lock, write_atomically
from embedded.processes import INTERRUPTED, install_interrupt_handlers, run
from embedded.wheels import install_wheels, install_with_pip

if TYPE_CHECKING:
    from collections.abc import Sequence

# In an installed wheel this is the folder `flowplane`, which has the same layout and may be read-only.
CHECKOUT = Path(__file__).resolve().parent.parent
VENV = CHECKOUT / ".venv"
OLDEST_PYTHON = (3, 14)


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


class PythonHeader(Tool):
    """A file that building an extension module needs. `program` is its name."""

    def is_installed(self) -> bool:
        """Return whether this Python has it."""
        return Path(sysconfig.get_path("include"), self.program).is_file()


COMPILER_TOOLS = (
    Tool("cc", ("gcc", "libc6-dev"), "compiles the engine"),
    PythonHeader("Python.h", ("python3-dev",), "describes Python to the compiler"),
)
# The build without a user interface needs little more than half of the CPU time.
CHROMIUM = Tool(
    "chromium-headless-shell", ("chromium-headless-shell", "fonts-liberation"), "drives the console in the tests"
)
FAKETIME = Tool("faketime", ("faketime",), "moves a database's clock in the tests")
STRACE = Tool("strace", ("strace",), "watches and slows down disk writes in the tests")
HAPROXY = Tool("/usr/sbin/haproxy", ("haproxy",), "runs the chart's edge in the tests")
FAULT_TOOLS = (
    Tool("ip", ("iproute2",), "makes a network for the engine's fault tests"),
    # Only root has that folder on the PATH.
    Tool("/usr/sbin/nft", ("nftables",), "partitions that network"),
    STRACE,
)
PDF_LIBRARIES = (
    SharedLibrary("pangoft2-1.0", ("libpangoft2-1.0-0", "fonts-liberation"), "sets the text of invoices"),
    SharedLibrary("harfbuzz-subset", ("libharfbuzz-subset0",), "embeds their fonts"),
)
JAVA_TOOLS = (
    Tool("mvn", ("maven",), "3.10 or later fetches servers and the validator of invoices for the tests"),
    Tool("javac", ("openjdk-25-jdk-headless",), "25 or later runs them"),
)


@dataclass(frozen=True)
class Needs:
    """A lock file in requirements/, the tools of `installing.programs`, and those that only a distribution has."""

    lock: str = "development"
    linked: tuple[str, ...] = ("node", "rclone")
    tools: tuple[Tool, ...] = ()


WITH_GO = (*Needs.linked, "go")
PURPOSES = {
    "embedded": Needs("embedded", ("node",)),
    "wheels": Needs("embedded", ()),
    "provider": Needs("embedded", ("go",)),
    "development": Needs(),
    "check": Needs(linked=(*WITH_GO, "actionlint")),
    "product": Needs(tools=(*COMPILER_TOOLS, *PDF_LIBRARIES)),
    "faults": Needs(tools=(FAKETIME, *FAULT_TOOLS, *PDF_LIBRARIES)),
    "browser": Needs(linked=WITH_GO, tools=(CHROMIUM, *PDF_LIBRARIES)),
    "servers": Needs(linked=WITH_GO, tools=(STRACE, HAPROXY, *JAVA_TOOLS, *PDF_LIBRARIES)),
    "compiled": Needs(tools=COMPILER_TOOLS),
    "kubernetes": Needs(linked=WITH_GO),
    "release": Needs(linked=("node", "go")),
    "promises": Needs(tools=(CHROMIUM, *JAVA_TOOLS, *PDF_LIBRARIES)),
    "bench": Needs("bench", WITH_GO, COMPILER_TOOLS),
    "peers": Needs("peers", ("go",), JAVA_TOOLS),
    "fuzzing": Needs("fuzzing", ()),
}


def main(argv: Sequence[str] | None = None) -> int:
    """Set up for the demo (`embedded`), for `make test` (`development`), for checks, a test suite or benchmarks."""
    parser = argparse.ArgumentParser(prog="embedded.setup", description=main.__doc__)
    parser.add_argument("purpose", choices=sorted(PURPOSES), nargs="?", default="embedded")
    parser.add_argument("--this-python", action="store_true", help="replace a .venv that has another Python")
    arguments = parser.parse_args(argv)
    install_interrupt_handlers()
    try:
        set_up(arguments.purpose, insists_on_python=arguments.this_python)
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


def set_up(purpose: str, *, insists_on_python: bool = False) -> None:
    """Install everything that `purpose` needs. Only one setup runs at a time per checkout."""
    needs = PURPOSES[purpose]
    with file_lock(CHECKOUT / "requirements"):
        python = find_python()
        provide_tools(needs.tools, python)
        provide_virtual_environment(python, insists=insists_on_python)
        install_requirements(needs.lock)
        link_tools(needs.linked)
        if "node" in needs.linked:
            install_front_end()
        compile_sources()
        # The demo lacks only its PDFs without these, so nobody else is asked to install them.
        if purpose == "embedded" and can_install_packages():
            provide_tools(PDF_LIBRARIES, python)


def find_python() -> Path:
    """Return an interpreter of a supported version: this one, or the newest on the PATH.

    Raises:
        SetupError: there is none.
    """
    named = (path for folder in os.get_exec_path() for path in glob(f"{folder}/python3.[1-9][0-9]"))  # noqa: PTH207
    for candidate in (sys.executable, *sorted(named, key=os.path.basename, reverse=True)):
        if is_supported(Path(candidate)):
            # A version manager may link to it from a home folder, which the services' user cannot enter.
            return Path(candidate).resolve()
    raise SetupError("Flowplane needs Python 3.14 or later. Install it, and put it on the PATH or name it in PYTHON.")


def is_supported(python: Path) -> bool:
    """Return whether an interpreter is new enough, and runs: it may be a version manager's stub or a broken link."""
    script = "import sys; print(*sys.version_info[:3])"
    try:
        result = subprocess.run([python, "-c", script], capture_output=True, text=True, check=True, timeout=30)
    except (OSError, subprocess.SubprocessError):
        return False
    version = tuple(map(int, result.stdout.split()))
    return version >= OLDEST_PYTHON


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


def provide_virtual_environment(python: Path, *, insists: bool) -> None:
    """Create .venv, or recreate it if it is incomplete or has an unsupported Python, or with `insists` another one."""
    interpreter = VENV / "bin" / "python"
    if (VENV / "bin" / "pip").exists() and is_supported(interpreter) and (not insists or interpreter.samefile(python)):
        return
    print(f"Creating {VENV}", file=sys.stderr)
    run([python, "-m", "venv", "--clear", VENV], purpose="Creating the virtual environment", cwd=CHECKOUT)


def install_requirements(name: str) -> None:
    """Install exactly the locked wheels, each checked against its hash."""
    lock = CHECKOUT / "requirements" / f"{name}.txt"
    stamp = VENV / f".installed-{name}"
    if is_current(stamp, lock):
        return
    print(f"Installing {lock.relative_to(CHECKOUT)}", file=sys.stderr)
    python = VENV / "bin" / "python"
    if not (VENV / "bin" / "uv").exists():
        (entry,) = re.findall(r"^uv==.*(?:\n .*)*", lock.read_text(encoding="utf-8"), re.MULTILINE)
        write_atomically(VENV / "uv.txt", entry)
        install_with_pip(python, "--require-hashes", "--requirement", VENV / "uv.txt", purpose="Installing uv")
    install_wheels(python, "--require-hashes", "--requirement", lock, purpose="Installing the locked wheels")
    write_atomically(stamp, digest(lock.read_bytes()))


def link_tools(names: Sequence[str]) -> None:
    """Link the system's programs of these names into the virtual environment, or else conda-forge's."""
    lock = CHECKOUT / "requirements" / "programs.lock"
    for name in names:
        stamp = VENV / f".linked-{name}"
        if not (is_current(stamp, lock) and (VENV / "bin" / name).exists()):
            run(
                [VENV / "bin" / "python", "-m", "embedded.installing.programs", name],
                purpose=f"Providing {name}",
                cwd=CHECKOUT,
            )
            write_atomically(stamp, digest(lock.read_bytes()))


def install_front_end() -> None:
    """Install exactly the locked front-end files. No install script runs."""
    lock = CHECKOUT / "package-lock.json"
    modules = CHECKOUT / "node_modules"
    stamp = modules / ".installed"
    if is_current(stamp, lock):
        return
    print("Installing the console's front-end files", file=sys.stderr)
    argv = ["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund"]
    path = os.pathsep.join([str(VENV / "bin"), *os.get_exec_path()])
    run(argv, purpose="Installing packages from npm", cwd=CHECKOUT, env={**os.environ, "PATH": path})
    write_atomically(stamp, digest(lock.read_bytes()))


def compile_sources() -> None:
    """Compile the changed source files, as pip does for a wheel.

    Container images often tell Python to write no bytecode, and then every process would compile them again.
    """
    apps = ("billing", "common", "config", "console", "provisioning", "tenants")
    for package in (*apps, "embedded", "engine/flowplane_engine", "examples", "flowplane", "flowplane_shared", "tools"):
        compileall.compile_dir(CHECKOUT / package, quiet=2)


def is_current(stamp: Path, lock: Path) -> bool:
    """Return whether exactly this lock file was installed completely."""
    return stamp.exists() and stamp.read_text(encoding="utf-8") == digest(lock.read_bytes())


if __name__ == "__main__":
    sys.exit(main())
