"""The operator site's pages about clusters, backups, what is left over, and the catalogue."""

from __future__ import annotations

from provisioning.admin import announcements, backups, catalogue, clusters, ledger, operations, organizations

__all__ = ["announcements", "backups", "catalogue", "clusters", "ledger", "operations", "organizations"]
