"""The images that pods run from, made on this machine: no registry is asked, no container engine builds them."""

from __future__ import annotations

from pathlib import Path

from testbed import engine_image, layers, oci
from testbed.build import Programs
from testbed.oci import Image
from testbed.shelf import keep

SUITE = "trixie"
# `bash` to `procps` is what a test looks around with; HAProxy is the edge, in the same file system because one of its
# own would double the time to make them.
PACKAGES = "bash,ca-certificates,curl,haproxy,iproute2,netcat-openbsd,procps"
PAUSE = "localhost/pause:testbed"
TOOLS = "localhost/tools:testbed"
EDGE = "localhost/edge:testbed"
EDGE_USER = 1001


def provide(cache: Path, programs: Programs) -> list[Path]:
    """Return the archives that every real node imports, made the first time (about two minutes).

    Raises:
        SetupError: a package cannot be had.
    """
    root = layers.provide_debian(cache, SUITE, PACKAGES)
    sources = (Path(__file__), Path(oci.__file__))
    inputs = [bytes(root), programs.pause.read_bytes(), *(source.read_bytes() for source in sources)]

    def make(folder: Path) -> None:
        _write_images(folder, root, programs)

    return [keep(cache, "images", inputs, make) / oci.ARCHIVE, *engine_image.provide(cache)]


def _write_images(folder: Path, base: Path, programs: Programs) -> None:
    pause = oci.write_layer(folder / "pause.tar", [(programs.pause, "pause")])
    images = [
        Image(PAUSE, [pause], entrypoint=["/pause"], user="65535:65535"),
        Image(TOOLS, [base], command=["/bin/bash"]),
        Image(EDGE, [base], entrypoint=["/usr/sbin/haproxy"], user=f"{EDGE_USER}:{EDGE_USER}"),
    ]
    oci.write_archive(folder / oci.ARCHIVE, images)
    pause.unlink()
