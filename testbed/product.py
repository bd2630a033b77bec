"""Flowplane's image as the Containerfile describes it, and images for the chart's evaluation databases.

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
# Newer than the PostgreSQL programs in Flowplane's image, and built for a newer C library.
NEWER_POSTGRES = "localhost/newer-postgres:testbed"
# The Debian suite and packages of each.
SERVERS_CONTENTS = {SERVERS: ("bookworm", "postgresql-15,redis-server"), NEWER_POSTGRES: ("trixie", "postgresql-17")}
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
    hook = f'chroot "$1" usermod --uid {SERVERS_USER} postgres'
    user = f"{SERVERS_USER}:{SERVERS_USER}"
    images = [
        Image(name, [layers.provide_debian(cache, suite, packages, hook)], command=["bash"], user=user)
        for name, (suite, packages) in SERVERS_CONTENTS.items()
    ]

    def build(folder: Path) -> None:
        oci.write_archive(folder / oci.ARCHIVE, images)

    inputs = [repr(images).encode(), Path(oci.__file__).read_bytes()]
    return build_cached(cache, "trial-servers", inputs, build) / oci.ARCHIVE
