"""The backup file of an installation: its database and the secrets needed to use it, encrypted.

It is a tar file encrypted with age, so `age`, `tar`, `sha256sum` and `pg_restore` can open it without Flowplane:

    manifest.json       comes first, so that an unusable backup is rejected without reading the rest
    secrets/<name>      one file per secret
    database/<number>   a pg_dump in custom format, split into chunks
    SHA256SUMS          checksums of all of the above

All data is streamed: no plaintext reaches the disk, and memory use does not grow with the database. This module does
not use Django: after a total loss, the secrets must be extracted before settings can load. `python -m config.archive`
does that.
"""

from config.archive.command import main
from config.archive.encryption import parse_public_keys, read_private_keys
from config.archive.layout import CHUNK_BYTES, ArchiveManifest, InstallationBackupError
from config.archive.reader import Archive, open_archive
from config.archive.writer import write, write_file

__all__ = [
    "CHUNK_BYTES",
    "Archive",
    "ArchiveManifest",
    "InstallationBackupError",
    "main",
    "open_archive",
    "parse_public_keys",
    "read_private_keys",
    "write",
    "write_file",
]
