"""Flowplane's image as the Containerfile describes it, and an image for the chart's evaluation databases.

Only tests that run Flowplane in pods need them, so a node does not import them at startup.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from embedded.errors import SetupError
from embedded.setup import CHECKOUT
from testbed import assembly, layers, oci
from testbed.build import HELM, Programs
from testbed.cache import build_cached
from testbed.oci import Image
from testbed.recipe import Recipe, read_recipe

FLOWPLANE = "localhost/flowplane:dev"
CONTAINERFILE = CHECKOUT / "Containerfile"
SERVERS = "localhost/trial-servers:testbed"
SERVERS_PACKAGES = "postgresql-15,redis-server"
SERVERS_SUITE = "bookworm"
SERVERS_USER = 999


def provide(cache: Path, programs: Programs) -> list[Path]:
    """Return the archives to import, in order. A code change rebuilds only the last one.

    Raises:
        SetupError: the Containerfile cannot be reproduced, or a package or a wheel cannot be downloaded.
    """
    recipe = read_recipe(CONTAINERFILE)
    helm = find_helm(recipe)
    base_layers = assembly.provide_base_layers(cache, recipe)
    base = layers.provide_base(cache, "product-base", base_layers)

    def build(folder: Path) -> None:
        with TemporaryDirectory(dir=folder) as name:
            scratch = Path(name)
            assembly.copy_files(recipe, scratch / "root")
            added = [
                oci.write_layer(scratch / "helm.tar", [(programs.folder / "helm", helm)]),
                assembly.write_code_layer(scratch / "root", scratch / "code.tar"),
            ]
            image = replace(recipe.image, name=FLOWPLANE, layers=[*base_layers, *added])
            oci.write_archive(folder / oci.ARCHIVE, [image], without=base_layers)

    inputs = [bytes(base), bytes(programs.folder), helm.encode(), Path(__file__).read_bytes()]
    flowplane = build_cached(cache, "product-images", [*inputs, *assembly.read_inputs(recipe)], build)
    return [_provide_servers(cache), base, flowplane / oci.ARCHIVE]


def find_helm(recipe: Recipe) -> str:
    """Return Helm's path in the image. The testbed puts the Helm that it has already compiled there.

    Raises:
        SetupError: the Containerfile compiles another version, or other programs.
    """
    if list(recipe.programs.values()) != [HELM]:
        compiled = ", ".join(recipe.programs.values()) or "nothing"
        raise SetupError(f"The Containerfile compiles {compiled}, but testbed/build.py has {HELM}. Make them agree.")
    return str(*recipe.programs)


def _provide_servers(cache: Path) -> Path:
    root = layers.provide_debian(
        cache, SERVERS_SUITE, SERVERS_PACKAGES, f'chroot "$1" usermod --uid {SERVERS_USER} postgres'
    )
    image = Image(SERVERS, [root], command=["bash"], user=f"{SERVERS_USER}:{SERVERS_USER}")

    def build(folder: Path) -> None:
        oci.write_archive(folder / oci.ARCHIVE, [image])

    inputs = [repr(image).encode(), Path(oci.__file__).read_bytes()]
    return build_cached(cache, "trial-servers", inputs, build) / oci.ARCHIVE
