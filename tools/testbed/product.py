"""Flowplane's image as the Containerfile describes it, and images for the chart's evaluation servers.

Only tests that run Flowplane in pods need them, so a node does not import them at startup.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from embedded.installing.conda import provide_prefix
from embedded.setup import CHECKOUT
from tools.testbed import assembly, layers, oci
from tools.testbed.cache import build_cached
from tools.testbed.oci import Image
from tools.testbed.recipe import read_recipe

FLOWPLANE = "localhost/flowplane:dev"
CONTAINERFILE = CHECKOUT / "Containerfile"
SERVERS = "localhost/trial-servers:testbed"
# Newer than the PostgreSQL programs in Flowplane's image, and built for a newer C library.
NEWER_POSTGRES = "localhost/newer-postgres:testbed"
# The Debian suite and packages of each.
SERVERS_CONTENTS = {SERVERS: ("bookworm", "postgresql-15,redis-server"), NEWER_POSTGRES: ("trixie", "postgresql-17")}
SERVERS_USER = 999
STORE = "localhost/trial-store:testbed"


def provide(cache: Path) -> list[Path]:
    """Return the archives to import, in order. A code change rebuilds only the last one.

    Raises:
        SetupError: the Containerfile cannot be reproduced, or a package or a wheel cannot be downloaded.
    """
    recipe = read_recipe(CONTAINERFILE)
    base_layers = assembly.provide_base_layers(cache, recipe)
    base = layers.provide_base(cache, "product-base", base_layers)

    def build(folder: Path) -> None:
        with TemporaryDirectory(dir=folder) as name:
            scratch = Path(name)
            assembly.copy_files(recipe, scratch / "root")
            code = assembly.write_code_layer(scratch / "root", scratch / "code.tar")
            image = replace(recipe.image, name=FLOWPLANE, layers=[*base_layers, code])
            oci.write_archive(folder / oci.ARCHIVE, [image], without=base_layers)

    inputs = [bytes(base), Path(__file__).read_bytes()]
    flowplane = build_cached(cache, "product-images", [*inputs, *assembly.read_inputs(recipe)], build)
    return [_provide_servers(cache), base, flowplane / oci.ARCHIVE]


def _provide_servers(cache: Path) -> Path:
    hook = f'chroot "$1" usermod --uid {SERVERS_USER} postgres'
    user = f"{SERVERS_USER}:{SERVERS_USER}"
    images = [
        Image(name, [layers.provide_debian(cache, suite, packages, hook)], command=["bash"], user=user)
        for name, (suite, packages) in SERVERS_CONTENTS.items()
    ]
    rclone = provide_prefix(cache, "rclone") / "bin" / "rclone"

    def build(folder: Path) -> None:
        program = oci.write_layer(folder / "rclone.tar", [(rclone, "usr/local/bin/rclone")])
        store = replace(images[0], name=STORE, layers=[*images[0].layers, program])
        oci.write_archive(folder / oci.ARCHIVE, [*images, store])
        program.unlink()

    inputs = [repr(images).encode(), bytes(rclone), Path(oci.__file__).read_bytes()]
    return build_cached(cache, "trial-servers", inputs, build) / oci.ARCHIVE
