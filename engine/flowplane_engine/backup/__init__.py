"""Backups in an S3 store: each is a snapshot, the log's records behind it, and a manifest with their checksums."""
