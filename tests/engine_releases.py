"""The engine's release that Flowplane brings, the one before it, and later ones that tests make from its code."""

from provisioning.domain.releases import CURRENT_RELEASE, RELEASES

__all__ = ["BROKEN_RELEASE", "CURRENT_RELEASE", "LATER_RELEASE", "PREVIOUS_COMMIT", "PREVIOUS_RELEASE", "patch_release"]


def patch_release(steps: int) -> str:
    """Return the version that comes this many patches after the current release."""
    line, _, patch = CURRENT_RELEASE.rpartition(".")
    return f"{line}.{int(patch) + steps}"


PREVIOUS_RELEASE = RELEASES[-2].version
# The last commit of that release.
PREVIOUS_COMMIT = "d73873f"
LATER_RELEASE = patch_release(1)
BROKEN_RELEASE = patch_release(2)
