"""Turn a Containerfile's recipe into layers, without a container engine or a registry."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path, PurePosixPath

from tools.testbed import layers, oci
from tools.testbed.recipe import Recipe


def provide_base_layers(cache: Path, recipe: Recipe) -> list[Path]:
    """Return the layers that a change to the code leaves alone: Debian's packages, the wheels and Go programs.

    Raises:
        SetupError: a package or a wheel cannot be downloaded.
    """
    wheels = [layers.provide_wheels(cache, lock, str(target)) for target, lock in recipe.locks.items()]
    programs = [layers.provide_program(cache, program, str(target)) for target, program in recipe.programs.items()]
    return [layers.provide_debian(cache, recipe.suite, ",".join(recipe.packages)), *wheels, *programs]


def list_files(recipe: Recipe) -> Iterator[tuple[Path, PurePosixPath]]:
    """Yield each file that comes from the checkout, with its path in the image. Bytecode is left out."""
    for target, source in recipe.files.items():
        for path in (source, *sorted(source.rglob("*"))):
            if path.is_file() and "__pycache__" not in path.relative_to(source).parts:
                yield path, target / path.relative_to(source)


def read_inputs(recipe: Recipe) -> list[bytes]:
    """Return everything that determines the top layer and the configuration, as inputs for `build_cached`."""
    builders = [Path(name).read_bytes() for name in (__file__, layers.__file__, oci.__file__)]
    files = [part for source, target in list_files(recipe) for part in (bytes(target), source.read_bytes())]
    return [repr(recipe.image).encode(), *builders, *files]


def copy_files(recipe: Recipe, root: Path) -> None:
    """Copy the checkout's files to their paths in the image, below `root`."""
    for source, target in list_files(recipe):
        copy = root / target.relative_to("/")
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, copy)


def write_code_layer(root: Path, target: Path) -> Path:
    """Compile the Python code below `root`, and write a layer that every user can read."""
    layers.compile_python(root)
    for path in root.rglob("*"):
        path.chmod(0o755 if path.stat().st_mode & 0o100 else 0o644)
    return oci.write_layer(target, [(path, path.name) for path in sorted(root.iterdir())])
