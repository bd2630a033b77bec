"""The REST routes for billing."""
