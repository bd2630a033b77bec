"""Backup and restore of Flowplane's own database and secrets. `config.archive` has the file format."""
