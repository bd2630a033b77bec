"""Searches data folders for the word that marks a test's personal data."""

from contextlib import suppress


def list_files_with_data(folder, word=b"canary"):
    found = []
    for file in folder.rglob("*"):
        with suppress(OSError):
            found += [str(file.relative_to(folder))] if word in file.read_bytes() else []
    return found
