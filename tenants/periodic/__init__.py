"""What the code of a periodic job uses, in any app. `provisioning.clock` declares the jobs and runs them."""

from __future__ import annotations

from tenants.periodic.claims import claim, claim_each, skip_locked
from tenants.periodic.progress import checkpoint, isolating

__all__ = ["checkpoint", "claim", "claim_each", "isolating", "skip_locked"]
