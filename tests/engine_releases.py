"""The engine's release that Flowplane brings, and the later ones that tests make from the same code."""

from provisioning.catalogue import CURRENT_RELEASE

__all__ = ["BROKEN_RELEASE", "CURRENT_RELEASE", "LATER_RELEASE", "patch_release"]


def patch_release(steps: int) -> str:
    """Return the version that comes this many patches after the current release."""
    line, _, patch = CURRENT_RELEASE.rpartition(".")
    return f"{line}.{int(patch) + steps}"


LATER_RELEASE = patch_release(1)
BROKEN_RELEASE = patch_release(2)
