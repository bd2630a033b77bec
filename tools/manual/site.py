"""Builds the site with Zensical, from a copy of the manual and of the files that it links to."""

from __future__ import annotations

import json
import posixpath
import re
import shutil
import subprocess
import sys
from pathlib import Path, PurePosixPath

from console.manual.moved_pages import MOVED_PAGES
from console.manual.pages import INDEX, LINK, find_linked_files, read_contents, resolve


def build_site(root: Path, folder: Path) -> int:
    """Build into `folder`/site, and return the exit status. A broken link or anchor fails the build."""
    shutil.rmtree(folder, ignore_errors=True)
    for name in find_linked_files(root):
        copy = folder / "source" / _place(name)
        copy.parent.mkdir(parents=True, exist_ok=True)
        if name.endswith(".md"):
            copy.write_text(_move_links(name, (root / name).read_text("utf-8")), "utf-8")
        else:
            shutil.copyfile(root / name, copy)
    sections = [{title: [{text: _place(name)} for text, name in pages]} for title, pages in read_contents(root).items()]
    navigation = json.dumps([{"Overview": _place(INDEX)}, *sections])
    settings = Path(__file__).with_suffix(".yml").read_text("utf-8")
    (folder / "mkdocs.yml").write_text(f"{settings}nav: {navigation}\n", "utf-8")
    build = subprocess.run([sys.executable, "-m", "zensical", "build", "--strict"], cwd=folder, check=False)
    write_redirects(folder / "site")
    return build.returncode


def write_redirects(site: Path) -> None:
    """Lead the address of each moved page to its section. The site has a folder for each page."""
    for name, target in MOVED_PAGES.items():
        page, _, anchor = target.partition("#")
        old_folder = _find_folder(name)
        new_folder = _find_folder(page)
        url = f"{posixpath.relpath(new_folder, old_folder)}/#{anchor}"
        redirect = site / old_folder / "index.html"
        redirect.parent.mkdir(parents=True, exist_ok=True)
        redirect.write_text(f'<!doctype html><meta http-equiv="refresh" content="0; url={url}">\n', "utf-8")


def _find_folder(page: str) -> str:
    """Return a page's folder in the site. An index or a README stands for the folder that it lies in."""
    path = PurePosixPath(_place(page))
    return str(path.parent if path.stem in {"index", "README"} else path.with_suffix(""))


def _place(name: str) -> str:
    """Return where a file of the repository lies in the site, whose root is docs/."""
    return name.removeprefix("docs/") if name.startswith("docs/") else f"repository/{name}"


def _move_links(page: str, text: str) -> str:
    def move(link: re.Match[str]) -> str:
        return posixpath.relpath(_place(resolve(page, link[0])), posixpath.dirname(_place(page)) or ".")

    return LINK.sub(move, text)
