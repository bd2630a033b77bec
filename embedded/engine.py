"""Releases of the engine: each in a folder of its own in the cache, with the Python and the packages that it runs on.

A release is a wheel built from `engine/`. Its folder is named after the wheel's content, is never changed once it is
whole, and needs neither this checkout nor its virtual environment: a node that runs from it goes on when those change.
"""

from __future__ import annotations

import os
import shutil
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from embedded.files import alone, digest, write_whole
from embedded.processes import run

CHECKOUT = Path(__file__).resolve().parent.parent
SOURCE = CHECKOUT / "engine"
LOCK = CHECKOUT / "requirements" / "engine.txt"
VERSION = f"python{sys.version_info.major}.{sys.version_info.minor}"
# Half of an installed Python; a node needs none of it.
LEFT_OUT = (
    *("site-packages", "dist-packages", "test", "tests", "idlelib", "tkinter", "turtledemo", "lib2to3", "ensurepip"),
    *("__pycache__", "*.a", "config-*"),
)
# The folder may have to be found by a user who may not enter the one that Python was installed in.
PROGRAM = """#!/bin/sh
here=$(dirname "$(readlink -f "$0")")
LD_LIBRARY_PATH="$here/python/lib" exec "$here/python/bin/{python}" -I -m flowplane_engine "$@"
"""


def provide_engine(cache: Path, *, version: str | None = None) -> Path:
    """Return the folder of the engine's release, made the first time. Its program is `flowplane-engine`.

    `version` builds the same code under another number, for tests of upgrades.

    Raises:
        SetupError: it cannot be built or installed.
    """
    shelf = cache / "engine"
    shelf.mkdir(exist_ok=True)
    shelf.chmod(0o755)
    built = shelf / f".built-{_digest_of_source(version)}"
    with alone(shelf):
        if built.exists() and (release := shelf / built.read_text(encoding="utf-8")).is_dir():
            return release
        with TemporaryDirectory(dir=shelf, prefix=".unfinished-") as folder:
            wheel = _build_wheel(Path(folder), version)
            number = wheel.name.split("-")[1]
            release = shelf / f"{number}-{digest(wheel.read_bytes(), LOCK.read_bytes(), sys.version.encode())}"
            if not release.exists():
                # Files that releases have in common are on the disk once.
                shutil.copytree(
                    _provide_packages(shelf), Path(folder) / "release", symlinks=True, copy_function=os.link
                )
                _install(Path(folder) / "release", wheel)
                (Path(folder) / "release").rename(release)
        write_whole(built, release.name)
    return release


def _digest_of_source(version: str | None) -> str:
    code = (path for path in (SOURCE / "flowplane_engine").rglob("*") if path.is_file() and path.suffix != ".pyc")
    files = (SOURCE / "pyproject.toml", LOCK, *sorted(code))
    contents = [part for path in files for part in (str(path.relative_to(CHECKOUT)).encode(), path.read_bytes())]
    return digest((version or "").encode(), sys.version.encode(), *contents)


def _build_wheel(folder: Path, version: str | None) -> Path:
    source = folder / "source"
    shutil.copytree(SOURCE / "flowplane_engine", source / "flowplane_engine", ignore=shutil.ignore_patterns("*.pyc"))
    shutil.copy(SOURCE / "pyproject.toml", source)
    if version:
        text = f'"""The engine under another number."""\n\n__version__ = "{version}"\n'
        (source / "flowplane_engine" / "__init__.py").write_text(text)
    argv: list[str | Path] = [sys.executable, "-m", "hatchling", "build", "--target", "wheel", "--directory", folder]
    run(argv, purpose="Building the engine", cwd=source)
    return next(folder.glob("*.whl"))


def _provide_packages(shelf: Path) -> Path:
    """Return a folder with a copy of this Python and the locked packages, made the first time."""
    packages = shelf / f"packages-{digest(LOCK.read_bytes(), sys.version.encode())}"
    if packages.exists():
        return packages
    print("Installing what the engine needs (half a minute the first time)", flush=True)
    with TemporaryDirectory(dir=shelf, prefix=".unfinished-") as folder:
        unfinished = Path(folder) / "packages"
        _copy_python(unfinished / "python")
        (unfinished / "flowplane-engine").write_text(PROGRAM.format(python=VERSION))
        _install(unfinished, "--require-hashes", "--requirement", LOCK)
        for path in (unfinished, *unfinished.rglob("*")):
            if not path.is_symlink():
                is_program = path.parent.name == "bin" or path.name == "flowplane-engine"
                path.chmod(0o755 if path.is_dir() or is_program else 0o644)
        unfinished.rename(packages)
    return packages


def _copy_python(target: Path) -> None:
    base = Path(sys.base_prefix)
    (target / "bin").mkdir(parents=True)
    shutil.copy(Path(sys.executable).resolve(), target / "bin" / VERSION)
    shutil.copytree(base / "lib" / VERSION, target / "lib" / VERSION, ignore=shutil.ignore_patterns(*LEFT_OUT))
    for library in (base / "lib").glob("libpython*.so*"):
        shutil.copy(library, target / "lib", follow_symlinks=False)


def _install(release: Path, *what: str | Path) -> None:
    """Install into the release's own Python. Its users cannot write there, so everything is compiled now."""
    python = release / "python"
    environment = {**os.environ, "LD_LIBRARY_PATH": str(python / "lib"), "PIP_USER": "0"}
    pip: list[str | Path] = [sys.executable, "-m", "pip", "--python", python / "bin" / VERSION, "install", "--quiet"]
    options = ["--no-deps", "--no-warn-script-location", "--disable-pip-version-check"]
    purpose = "Installing the engine with its locked packages"
    # A mode that is too narrow for the engine's user comes from the invoking user's mask.
    before = os.umask(0o022)
    try:
        run([*pip, *options, *what], purpose=purpose, cwd=release, env=environment)
        run([python / "bin" / VERSION, "-m", "compileall", "-q", python / "lib"], purpose=purpose, env=environment)
    finally:
        os.umask(before)
