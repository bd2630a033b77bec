"""The engine's image, built from engine/Containerfile, and two variants of it."""

from __future__ import annotations

import re
from pathlib import Path

from embedded.setup import CHECKOUT
from provisioning.domain.releases import CURRENT_RELEASE
from tools.testbed import base_images, oci
from tools.testbed.buildah import VERSION_LABEL, Buildah, read_context
from tools.testbed.cache import build_cached, drop_superseded

REPOSITORY = "localhost/flowplane-engine"
# The same code under two numbers, for tests of upgrades.
RELEASES = (CURRENT_RELEASE, re.sub(r"\d+$", lambda patch: str(int(patch[0]) + 1), CURRENT_RELEASE))
# This image can be pulled, but its program fails, for tests of rollbacks.
FAILING_TAG = "failing"
CONTAINERFILE = CHECKOUT / "engine" / "Containerfile"
VERSION_FILE = "/opt/engine/flowplane_engine/__init__.py"


def provide(cache: Path) -> Path:
    """Return the archive to import.

    Raises:
        SetupError: a step of the Containerfile has failed, or a package cannot be downloaded.
    """
    builder = base_images.provide_builder(cache)

    def build(folder: Path) -> None:
        builder.build(CONTAINERFILE, f"{REPOSITORY}:{CURRENT_RELEASE}")
        _derive_variants(builder)
        builder.write_archive(folder / oci.ARCHIVE, [f"{REPOSITORY}:{tag}" for tag in (*RELEASES, FAILING_TAG)])

    inputs = [bytes(builder.storage), Path(__file__).read_bytes(), *read_context(CONTAINERFILE)]
    built = build_cached(cache, "engine-images", inputs, build)
    drop_superseded(built)
    return built / oci.ARCHIVE


def _derive_variants(builder: Buildah) -> None:
    later = RELEASES[1]
    renumber = f's/^__version__ = .*/__version__ = "{later}"/'
    with builder.open_container(f"{REPOSITORY}:{CURRENT_RELEASE}") as container:
        as_root = ("run", "--user=0", container, "--")
        builder.run(*as_root, "sed", "--in-place", renumber, VERSION_FILE)
        builder.run(*as_root, "python3", "-m", "compileall", "-f", "--invalidation-mode=unchecked-hash", VERSION_FILE)
        builder.run("config", f"--label={VERSION_LABEL}={later}", container)
        builder.run("commit", container, f"{REPOSITORY}:{later}")
        builder.run("config", '--entrypoint=["false"]', container)
        builder.run("commit", container, f"{REPOSITORY}:{FAILING_TAG}")
