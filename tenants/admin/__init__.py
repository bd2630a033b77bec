"""The operator site's pages about people, credentials and history, and what all its pages share."""

from __future__ import annotations

from tenants.admin import people, records

__all__ = ["people", "records"]
