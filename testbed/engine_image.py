"""The engine's image as engine/Containerfile describes it, built without a container engine or a registry."""

from __future__ import annotations

import json
import re
import shutil
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from embedded.setup import CHECKOUT
from testbed import layers, oci
from testbed.cache import build_cached
from testbed.oci import Image

REPOSITORY = "localhost/flowplane-engine"
# The same code under two numbers, for tests of upgrades.
RELEASES = ("1.0.0", "1.0.1")
CONTAINERFILE = CHECKOUT / "engine" / "Containerfile"
SOURCE = CHECKOUT / "engine" / "flowplane_engine"
LOCK = CHECKOUT / "requirements" / "engine.txt"
LICENCES = (CHECKOUT / "LICENSE", CHECKOUT / "NOTICE")
HOME, WHEELS = "/opt/engine", "/opt/packages"


@dataclass(frozen=True)
class Recipe:
    """What the Containerfile installs, and how it starts the engine."""

    suite: str
    packages: list[str]
    variables: dict[str, str]
    user: str
    entrypoint: list[str]


def read_instructions(name: str) -> list[str]:
    """Return the arguments of the Containerfile's instructions with this name."""
    return re.findall(rf"^{name} (.+)$", CONTAINERFILE.read_text(), re.MULTILINE)


def read_recipe() -> Recipe:
    """Parse the Containerfile."""
    arguments = dict(line.split("=", 1) for line in read_instructions("ARG"))
    return Recipe(
        suite=arguments["SUITE"],
        packages=arguments["PACKAGES"].strip('"').split(),
        variables=dict(line.split("=", 1) for line in read_instructions("ENV")),
        user=read_instructions("USER")[-1],
        entrypoint=json.loads(read_instructions("ENTRYPOINT")[-1]),
    )


def provide(cache: Path) -> list[Path]:
    """Return the archives to import, in order. An engine source change rebuilds only the last, small one.

    Raises:
        SetupError: a package or a wheel cannot be downloaded.
    """
    recipe = read_recipe()
    base_layers = [
        layers.provide_debian(cache, recipe.suite, ",".join(recipe.packages)),
        layers.provide_wheels(cache, LOCK, WHEELS),
    ]
    base = layers.provide_base(cache, "engine-base", base_layers)
    sources = [CONTAINERFILE, Path(__file__), *LICENCES, *sorted(SOURCE.rglob("*.py"))]

    def build(folder: Path) -> None:
        with TemporaryDirectory(dir=folder) as scratch:
            images = [
                Image(
                    f"{REPOSITORY}:{release}",
                    [*base_layers, _write_code(Path(scratch), release)],
                    entrypoint=recipe.entrypoint,
                    user=recipe.user,
                    variables=recipe.variables,
                )
                for release in RELEASES
            ]
            oci.write_archive(folder / oci.ARCHIVE, images, without=base_layers)

    return [
        base,
        build_cached(cache, "engine-images", [bytes(base), *layers.read_sources(sources)], build) / oci.ARCHIVE,
    ]


def _write_code(scratch: Path, release: str) -> Path:
    code = scratch / release
    shutil.copytree(SOURCE, code / SOURCE.name, ignore=shutil.ignore_patterns("__pycache__"))
    for licence in LICENCES:
        shutil.copy(licence, code)
    package = code / SOURCE.name / "__init__.py"
    package.write_text(re.sub(r'(?<=__version__ = ")[^"]+', release, package.read_text()))
    layers.compile_python(code)
    return oci.write_layer(scratch / f"{release}.tar", [(code, HOME)])
