"""Freezes a cluster that moves to another region, and stops a node whose cluster runs elsewhere."""
