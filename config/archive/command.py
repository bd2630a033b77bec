"""The command that checks a backup file or extracts its secrets."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Sequence
from pathlib import Path

from config.archive.encryption import read_private_keys
from config.archive.layout import InstallationBackupError
from config.archive.reader import Archive, open_archive
from config.archive.writer import write_file


def extract_secrets(archive: Archive, folder: Path) -> list[Path]:
    """Write each secret to its own file with mode 0600. An existing file must have the same content.

    Raises:
        InstallationBackupError: an existing file differs. Nothing was written.
    """
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    files = {folder / name: content for name, content in archive.secrets.items()}
    if conflicts := [str(path) for path, content in files.items() if path.exists() and path.read_bytes() != content]:
        raise InstallationBackupError(
            f"{', '.join(conflicts)}: already exists with different content. Choose an empty folder."
        )
    for path, content in files.items():
        if not path.exists():
            write_file(path, content)
    return sorted(files)


def main(argv: Sequence[str] | None = None, *, prog: str = "python -m config.archive") -> int:
    """Verify a backup file or extract its secrets, without a database or settings."""
    parser = argparse.ArgumentParser(prog=prog, description=main.__doc__)
    parser.add_argument("action", choices=("show", "secrets"))
    parser.add_argument("--from", dest="source", type=Path, required=True, metavar="FILE", help="the backup")
    parser.add_argument("--identity", type=Path, required=True, metavar="FILE", help="the private key that decrypts it")
    parser.add_argument("--to", type=Path, metavar="FOLDER", help="the output folder for `secrets`")
    options = parser.parse_args(argv)
    if (options.action == "secrets") != (options.to is not None):
        parser.error("--to is required for `secrets` and not allowed for `show`")
    try:
        with open_archive(options.source, read_private_keys(options.identity)) as archive:
            dump_bytes = sum(len(chunk) for chunk in archive.dump())
            if options.to:
                for path in extract_secrets(archive, options.to):
                    sys.stdout.write(f"{path}\n")
            else:
                sys.stdout.write(f"{archive.manifest.to_json().decode()}\nVerified. The dump has {dump_bytes} bytes.\n")
    except (InstallationBackupError, OSError) as error:
        sys.stderr.write(f"{error}\n")
        return 1
    return 0
