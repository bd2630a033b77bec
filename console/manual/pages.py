"""Finds the manual's files. A name is a path from the repository's root, whose layout wheel and image keep."""

from __future__ import annotations

import posixpath
import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
INDEX = "docs/index.md"
# The path in a Markdown link to another file.
LINK = re.compile(r"(?<=\]\()[\w./-]+(?=[#)])")


def resolve(page: str, path: str) -> str:
    """Return the name of the file that a link on this page leads to."""
    return posixpath.normpath(posixpath.join(posixpath.dirname(page), path))


def anchor_of(heading: str) -> str:
    """Return the anchor that GitHub gives a heading."""
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")


def find_linked_files(root: Path) -> set[str]:
    """Return the files that a reader can reach from the index."""
    found: set[str] = set()
    pending = [INDEX]
    while pending:
        name = pending.pop()
        if name not in found and (root / name).is_file():
            found.add(name)
            if name.endswith(".md"):
                pending += (resolve(name, path) for path in LINK.findall((root / name).read_text("utf-8")))
    return found


def read_contents(root: Path) -> dict[str, list[tuple[str, str]]]:
    """Return the index's sections that list pages, each with the titles and names of its pages."""
    _introduction, *sections = (root / INDEX).read_text("utf-8").split("\n## ")
    return {
        section.partition("\n")[0]: [
            (title, resolve(INDEX, path)) for title, path in re.findall(r"^- \[(.+?)\]\((.+?)\)", section, re.MULTILINE)
        ]
        for section in sections
        if "\n- [" in section
    }
