"""Checks the arguments of a cluster's change against the catalogue, the plan and the region."""
