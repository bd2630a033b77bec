"""Operator site pages for users, credentials and audit events, and the base classes of all its pages."""

from __future__ import annotations

from tenants.admin import domains, operator_tokens, people, records

__all__ = ["domains", "operator_tokens", "people", "records"]
