"""Backups in an S3 store: each is a snapshot, the log records after it, and a manifest with their checksums."""
