"""Which nodes have carried out *Revoke access*, and when a revocation is safe. Pure.

Design: docs/design/access.md#revocations
"""

from __future__ import annotations

from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import DesiredCluster, ObservedNode


def has_revoked(desired: DesiredCluster, node: ObservedNode) -> bool:
    """Return whether a node is known to reject the tokens from before the open revocation."""
    if has_token_version(desired, node):
        return True
    # Releases 1.7 and 1.8 keep their token version, but get a revocation for each credential.
    return _can_be_told(desired, node) and (node.revoked_through or 0) >= desired.revocation.number


def needs_restart_to_revoke(desired: DesiredCluster, node: ObservedNode) -> bool:
    """Return whether only a restart makes a node carry out the open revocation."""
    return node.running and not _can_be_told(desired, node) and not has_revoked(desired, node)


def has_token_version(desired: DesiredCluster, node: ObservedNode) -> bool:
    """Return whether a node is known to use the current token version, which also ends sender keys and links."""
    if supports(node.release, Feature.LIVE_REVOCATION):
        return (node.revoked_below_version or 0) >= desired.revocation.version
    return node.digest == desired.digest


def _can_be_told(desired: DesiredCluster, node: ObservedNode) -> bool:
    # A revocation that was requested before Flowplane 0.5.0 has no number.
    return desired.revocation.number > 0 and supports(node.release, Feature.SCOPES)
