"""Stand-ins for the Containerfiles' base images. They are made from packages, so that a build needs no registry."""

from __future__ import annotations

from pathlib import Path

from embedded.files import digest, file_lock
from embedded.installing.conda import provide_prefix
from embedded.setup import find_python, provide_tools
from tools.testbed import layers
from tools.testbed.buildah import TOOL, Buildah
from tools.testbed.oci import SYSTEM_PATH

SUITE = "trixie"
DEBIAN = f"debian:{SUITE}-slim"
NODE = f"node:22-{SUITE}-slim"


def provide_builder(cache: Path) -> Buildah:
    """Return a builder whose storage has the stand-ins.

    Raises:
        SetupError: a package cannot be downloaded.
    """
    provide_tools([TOOL, layers.TOOL], find_python())
    debian = layers.provide_debian(cache, SUITE, "apt")
    node = provide_prefix(cache, "nodejs")
    folder = cache / "testbed" / f"buildah-{digest(bytes(debian), bytes(node), NODE.encode())}"
    folder.mkdir(exist_ok=True)
    builder = Buildah(folder / "storage")
    with file_lock(folder):
        if not (folder / "ready").exists():
            _add_layer(builder, "scratch", DEBIAN, debian, "/")
            _add_layer(builder, DEBIAN, NODE, node, "/usr/local")
            (folder / "ready").touch()
    return builder


def _add_layer(builder: Buildah, base: str, name: str, source: Path, destination: str) -> None:
    with builder.open_container(base) as container:
        builder.run("add", container, source, destination)
        builder.run("config", "--env", f"PATH={SYSTEM_PATH}", container)
        builder.run("commit", container, name)
