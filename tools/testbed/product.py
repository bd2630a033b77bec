"""Flowplane's image, built from the Containerfile, and stand-ins for the chart's evaluation servers.

Only tests that run Flowplane in pods need them, so a node does not import them at startup.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from embedded.installing.conda import provide_prefix
from embedded.setup import CHECKOUT
from tools.testbed import base_images, layers, oci
from tools.testbed.buildah import read_context
from tools.testbed.cache import build_cached, drop_superseded
from tools.testbed.oci import Image

FLOWPLANE = "localhost/flowplane:dev"
CONTAINERFILE = CHECKOUT / "Containerfile"
SERVERS = "localhost/trial-servers:testbed"
# Newer than the PostgreSQL programs in Flowplane's image, and beside another C library.
NEWER_POSTGRES = "localhost/newer-postgres:testbed"
SERVERS_SUITE = "bookworm"
SERVERS_PACKAGES = "postgresql-15,redis-server"
SERVERS_USER = 999
STORE = "localhost/trial-store:testbed"


def provide(cache: Path) -> list[Path]:
    """Return the archives to import, in order. A code change rebuilds only the last one.

    Raises:
        SetupError: a step of the Containerfile has failed, or a package cannot be downloaded.
    """
    builder = base_images.provide_builder(cache)

    def build(folder: Path) -> None:
        builder.build(CONTAINERFILE, FLOWPLANE)
        builder.write_archive(folder / oci.ARCHIVE, [FLOWPLANE])

    inputs = [bytes(builder.storage), FLOWPLANE.encode(), *read_context(CONTAINERFILE)]
    built = build_cached(cache, "product-images", inputs, build)
    drop_superseded(built)
    return [_provide_servers(cache), built / oci.ARCHIVE]


def _provide_servers(cache: Path) -> Path:
    hook = f'chroot "$1" usermod --uid {SERVERS_USER} postgres'
    debian = layers.provide_debian(cache, SERVERS_SUITE, SERVERS_PACKAGES, hook)
    servers = Image(SERVERS, [debian], command=["bash"], user=f"{SERVERS_USER}:{SERVERS_USER}")
    rclone = provide_prefix(cache, "rclone") / "bin" / "rclone"
    postgres = provide_prefix(cache, "postgresql-18")

    def build(folder: Path) -> None:
        with TemporaryDirectory(dir=folder) as scratch:
            rclone_layer = oci.write_layer(Path(scratch, "rclone.tar"), [(rclone, "usr/local/bin/rclone")])
            store = replace(servers, name=STORE, layers=[debian, rclone_layer])
            # These programs contain their folder's path, so the image has them at the same path.
            postgres_layer = oci.write_layer(Path(scratch, "postgres.tar"), [(postgres, str(postgres))])
            variables = {"PATH": f"{postgres}/bin:{oci.SYSTEM_PATH}"}
            newer = replace(servers, name=NEWER_POSTGRES, layers=[debian, postgres_layer], variables=variables)
            oci.write_archive(folder / oci.ARCHIVE, [servers, store, newer])

    inputs = [*map(bytes, (debian, rclone, postgres)), Path(__file__).read_bytes(), Path(oci.__file__).read_bytes()]
    return build_cached(cache, "trial-servers", inputs, build) / oci.ARCHIVE
