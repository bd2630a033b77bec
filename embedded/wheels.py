"""Install wheels with uv, which is several times faster than pip. Standard library only."""

from __future__ import annotations

import os
import re
import sys
from functools import cache
from pathlib import Path

from embedded.errors import ProgramFailed
from embedded.processes import run

# uv does not read pip's configuration, so it would go past the index that one of these settings names.
_OWN_INDEX = re.compile(r"\.(index-url|extra-index-url|no-index|proxy)=")
# A lock file lists every package. A resolver would reject it as soon as a newer release matches an extra.
_INSTALL = ("install", "--quiet", "--no-deps")


def install_wheels(python: Path, *arguments: str | Path, purpose: str, target: Path | None = None) -> None:
    """Install into this Python's environment, or as compiled files of their own into the folder `target`.

    Raises:
        SetupError: neither uv nor pip could install them.
    """
    if target:
        arguments = ("--target", target, *arguments)
    if not _has_own_index(python) or os.environ.get("UV_DEFAULT_INDEX"):
        options = ("--link-mode=copy", "--compile-bytecode") if target else ()
        try:
            uv = (python, "-m", "uv", "pip", *_INSTALL, f"--python={python}")
            run([*uv, *options, *arguments], purpose=purpose, cwd=Path("/"))
        except ProgramFailed as error:
            print(f"uv failed, so pip tries again:\n{error.output}", file=sys.stderr)
        else:
            return
    install_with_pip(python, *arguments, purpose=purpose)


def install_with_pip(python: Path, *arguments: str | Path, purpose: str) -> None:
    """Install with pip. Raises `SetupError`."""
    # A user's pip configuration may force --user, which fails inside a virtual environment.
    env = {**os.environ, "PIP_USER": "0", "PIP_DISABLE_PIP_VERSION_CHECK": "1"}
    run([python, "-m", "pip", *_INSTALL, *arguments], purpose=purpose, cwd=Path("/"), env=env)


@cache
def _has_own_index(python: Path) -> bool:
    settings = run([python, "-m", "pip", "config", "list"], purpose="Reading pip's configuration", cwd=Path("/"))
    return _OWN_INDEX.search(settings) is not None
