"""Debian file systems, as layers for the images that stand in for those of a registry."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from pathlib import Path

from embedded.processes import run
from embedded.setup import Tool
from tools.testbed.cache import build_cached
from tools.testbed.steps import step

TOOL = Tool("mmdebstrap", ("mmdebstrap",), "creates the images' file systems")
EXCLUDED_PATHS = ("/usr/share/doc/*", "/usr/share/man/*", "/usr/share/locale/*", "/var/cache/apt/*", "/var/lib/apt/*")
APT_SOURCES = (Path("/etc/apt/sources.list"), *sorted(Path("/etc/apt/sources.list.d").glob("*")))


def provide_debian(cache: Path, suite: str, packages: str, *hooks: str) -> Path:
    """Return a layer with these comma-separated packages. Hooks are shell commands that get its root as "$1"."""

    def build(folder: Path) -> None:
        _build_rootfs(folder / "rootfs.tar", suite, packages, hooks)

    inputs = map(str.encode, (suite, packages, *hooks, *EXCLUDED_PATHS))
    return build_cached(cache, "rootfs", inputs, build) / "rootfs.tar"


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
