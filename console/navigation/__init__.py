"""The tabs and their rows of pages. The finder searches the same tables."""

from console.navigation.links import Link, organization_url

__all__ = ["Link", "organization_url"]
