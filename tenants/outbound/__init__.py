"""Requests to addresses that a customer has chosen. They must never reach into the installation's own network."""

from tenants.outbound.client import OutboundFailed, Response, clean_url, fetch_json, origin_of, read_json, send

__all__ = ["OutboundFailed", "Response", "clean_url", "fetch_json", "origin_of", "read_json", "send"]
