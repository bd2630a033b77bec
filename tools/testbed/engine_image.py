"""The engine's image as engine/Containerfile describes it."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from embedded.setup import CHECKOUT
from provisioning.domain.releases import CURRENT_RELEASE
from tools.testbed import assembly, layers, oci
from tools.testbed.cache import build_cached
from tools.testbed.recipe import VERSION_LABEL, Recipe, read_recipe

REPOSITORY = "localhost/flowplane-engine"
# The same code under two numbers, for tests of upgrades.
RELEASES = (CURRENT_RELEASE, re.sub(r"\d+$", lambda patch: str(int(patch[0]) + 1), CURRENT_RELEASE))
# This image can be pulled, but its program fails, for tests of rollbacks.
FAILING_TAG = "failing"
CONTAINERFILE = CHECKOUT / "engine" / "Containerfile"


def provide(cache: Path) -> list[Path]:
    """Return the archives to import, in order. An engine source change rebuilds only the last, small one.

    Raises:
        SetupError: the Containerfile cannot be reproduced, or a package or a wheel cannot be downloaded.
    """
    recipe = read_recipe(CONTAINERFILE)
    base_layers = assembly.provide_base_layers(cache, recipe)
    base = layers.provide_base(cache, "engine-base", base_layers)

    def build(folder: Path) -> None:
        with TemporaryDirectory(dir=folder) as scratch:
            images = [
                replace(
                    recipe.image,
                    name=f"{REPOSITORY}:{release}",
                    layers=[*base_layers, _write_code(recipe, Path(scratch), release)],
                    labels={**recipe.image.labels, VERSION_LABEL: release},
                )
                for release in RELEASES
            ]
            images.append(replace(images[-1], name=f"{REPOSITORY}:{FAILING_TAG}", entrypoint=["false"]))
            oci.write_archive(folder / oci.ARCHIVE, images, without=base_layers)

    inputs = [bytes(base), Path(__file__).read_bytes(), *assembly.read_inputs(recipe)]
    return [base, build_cached(cache, "engine-images", inputs, build) / oci.ARCHIVE]


def _write_code(recipe: Recipe, scratch: Path, release: str) -> Path:
    root = scratch / release
    assembly.copy_files(recipe, root)
    (package,) = root.rglob("flowplane_engine/__init__.py")
    package.write_text(re.sub(r'(?<=__version__ = ")[^"]+', release, package.read_text()))
    return assembly.write_code_layer(root, scratch / f"{release}.tar")
