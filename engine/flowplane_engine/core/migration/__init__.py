"""Migrates running process instances to another version.

Every part is planned before the first event, so a migration either happens as a whole or is refused.
It emits only events that release 1.7.0 knows, so that a cluster can still go back to that release.
"""
