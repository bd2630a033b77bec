"""The pod images, built locally without a registry or a daemon."""

from __future__ import annotations

from pathlib import Path

from tools.testbed import engine_image, layers, oci
from tools.testbed.build import Programs
from tools.testbed.cache import build_cached
from tools.testbed.oci import Image

SUITE = "trixie"
# Diagnostic tools for tests, plus HAProxy for the edge. A separate file system for HAProxy would double the build time.
PACKAGES = "bash,ca-certificates,curl,haproxy,iproute2,netcat-openbsd,procps"
PAUSE = "localhost/pause:testbed"
TOOLS = "localhost/tools:testbed"
EDGE = "localhost/edge:testbed"
EDGE_USER = 1001


def provide(cache: Path, programs: Programs) -> list[Path]:
    """Return the archives that every real node imports, building them on first use (some minutes).

    Raises:
        SetupError: a package cannot be downloaded.
    """
    root = layers.provide_debian(cache, SUITE, PACKAGES)
    sources = (Path(__file__), Path(oci.__file__))
    inputs = [bytes(root), programs.pause.read_bytes(), *(source.read_bytes() for source in sources)]

    def build(folder: Path) -> None:
        _write_images(folder, root, programs)

    return [build_cached(cache, "images", inputs, build) / oci.ARCHIVE, engine_image.provide(cache)]


def _write_images(folder: Path, base: Path, programs: Programs) -> None:
    pause = oci.write_layer(folder / "pause.tar", [(programs.pause, "pause")])
    images = [
        Image(PAUSE, [pause], entrypoint=["/pause"], user="65535:65535"),
        Image(TOOLS, [base], command=["/bin/bash"]),
        Image(EDGE, [base], entrypoint=["/usr/sbin/haproxy"], user=f"{EDGE_USER}:{EDGE_USER}"),
    ]
    oci.write_archive(folder / oci.ARCHIVE, images)
    pause.unlink()
