"""The audiences that a node accepts: those of its settings, until a revocation replaces them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.node.settings import token_version_of

if TYPE_CHECKING:
    from flowplane_engine.node.gateway.access.revocations import Revocations


class Audiences:
    """An audience may end with /VERSION. A recovery adds a version, and revoking access replaces them all."""

    def __init__(self, configured: tuple[str, ...], revocations: Revocations | None) -> None:
        self._versions = {audience: token_version_of(audience) for audience in configured}
        self._revocations = revocations
        self.name = configured[0].removesuffix(f"/{self._versions[configured[0]]}")

    @property
    def revoked_below_version(self) -> int:
        """See `Revocations`."""
        return self._revocations.below_version if self._revocations else 0

    @property
    def current_version(self) -> int:
        """The highest accepted version, or 0."""
        return max(self.revoked_below_version, *self._versions.values())

    def list_accepted(self) -> tuple[str, ...]:
        """Return them with the current one first."""
        oldest = self.revoked_below_version
        kept = tuple(audience for audience, version in self._versions.items() if version >= oldest)
        return kept or (f"{self.name}/{oldest}",)
