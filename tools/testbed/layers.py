"""The large image layers that rarely change: Debian file systems, the wheels of a lock file, and Go programs."""

from __future__ import annotations

import os
import re
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path

from embedded.go import INSTALL
from embedded.processes import run
from embedded.setup import VENV
from tools.testbed import oci
from tools.testbed.cache import build_cached
from tools.testbed.recipe import GoProgram
from tools.testbed.steps import step
from tools.testbed.toolchain import run_go

# Debian bookworm's.
PYTHON = "3.11"
EXCLUDED_PATHS = ("/usr/share/doc/*", "/usr/share/man/*", "/usr/share/locale/*", "/var/cache/apt/*", "/var/lib/apt/*")
APT_SOURCES = (Path("/etc/apt/sources.list"), *sorted(Path("/etc/apt/sources.list.d").glob("*")))


def provide_debian(cache: Path, suite: str, packages: str, *hooks: str) -> Path:
    """Return a layer with these comma-separated packages. Hooks are shell commands that get its root as "$1"."""

    def build(folder: Path) -> None:
        _build_rootfs(folder / "rootfs.tar", suite, packages, hooks)

    inputs = map(str.encode, (suite, packages, *hooks, *EXCLUDED_PATHS))
    return build_cached(cache, "rootfs", inputs, build) / "rootfs.tar"


def provide_wheels(cache: Path, lock: Path, destination: str) -> Path:
    """Return a layer that has the lock file's wheels installed in the folder `destination`."""

    def build(folder: Path) -> None:
        wheels = folder / "wheels"
        argv = [str(VENV / "bin" / "uv"), "pip", "install", "--quiet", "--no-deps", "--require-hashes"]
        argv += ["--only-binary", ":all:", "--python-version", PYTHON, "--python-platform", "x86_64-unknown-linux-gnu"]
        run([*argv, "--target", wheels, "--requirement", lock], purpose=f"Fetching the wheels of {lock}", cwd=folder)
        compile_python(wheels)
        oci.write_layer(folder / "wheels.tar", [(wheels, destination)])
        shutil.rmtree(wheels)

    inputs = [lock.read_bytes(), destination.encode(), PYTHON.encode()]
    return build_cached(cache, "wheels", inputs, build) / "wheels.tar"


def provide_program(cache: Path, program: GoProgram, destination: str) -> Path:
    """Return a layer that has the Go program as the file `destination`."""

    def build(folder: Path) -> None:
        variables = {"GOTOOLCHAIN": program.toolchain} if program.toolchain else {}
        run_go(folder, *INSTALL, program.package, GOBIN=str(folder), **variables)
        (file,) = folder.iterdir()
        file.chmod(0o755)
        oci.write_layer(folder / "program.tar", [(file, destination)])
        file.unlink()

    inputs = [f"{program.package}{program.toolchain}".encode(), destination.encode()]
    return build_cached(cache, "program", inputs, build) / "program.tar"


def provide_base(cache: Path, name: str, layers: Sequence[Path]) -> Path:
    """Return an archive with these base layers, so that the archives with code can omit them."""

    def build(folder: Path) -> None:
        oci.write_archive(folder / oci.ARCHIVE, [oci.Image(f"localhost/{name}:testbed", layers)])

    return build_cached(cache, name, [*map(bytes, layers), Path(oci.__file__).read_bytes()], build) / oci.ARCHIVE


def compile_python(folder: Path) -> None:
    """Precompile, because images are read-only. Use hash-based .pyc files, because layers reset timestamps."""
    if f"{sys.version_info.major}.{sys.version_info.minor}" != PYTHON:
        print(f"    Not compiled, because this is not Python {PYTHON}: processes start more slowly.")
        return
    argv = [sys.executable, "-m", "compileall", "-q", "--invalidation-mode", "unchecked-hash", str(folder)]
    run(argv, purpose="Compiling an image's Python code", cwd=folder)


def _build_rootfs(target: Path, suite: str, packages: str, hooks: Sequence[str]) -> None:
    argv = [
        "mmdebstrap",
        "--quiet",
        "--variant=essential",
        f"--include={packages}",
        *(f"--dpkgopt=path-exclude={pattern}" for pattern in EXCLUDED_PATHS),
        *(f"--customize-hook={hook}" for hook in hooks),
        "--format=tar",
        suite,
        str(target),
        *_mirror(),
    ]
    with step(f"built a Debian {suite} file system"):
        run(argv, purpose="Building the images' file system", env=_plain_environment())


def _mirror() -> list[str]:
    """Return the Debian mirror that the host's apt uses, or an empty list to let mmdebstrap choose."""
    for source in APT_SOURCES:
        if source.is_file():
            address = re.search(
                r"^(?:URIs:|deb(?: \[.*?\])?) *(\S+/debian/?)(?:\s|$)", source.read_text(), re.MULTILINE
            )
            if address:
                return [address[1]]
    return []


def _plain_environment() -> dict[str, str]:
    # Perl prints long warnings if the new file system lacks the locale.
    return {**os.environ, "LC_ALL": "C.UTF-8"}
