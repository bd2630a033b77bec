"""The manual's links lead somewhere. `make check` compares its reference with the code."""

import re
from functools import cache
from pathlib import Path

import pytest

from common import __version__
from console.manual.moved_pages import MOVED_PAGES
from console.manual.pages import INDEX, read_contents
from console.manual.sections import split_sections
from tests.released.commits import RELEASED_COMMITS
from tests.sources import list_sources
from tools.manual.changelog import write_changelog
from tools.manual.site import build_site, write_redirects

ROOT = Path(__file__).parents[2]
FILES = list_sources(ROOT)
PAGES = [name for name in FILES if name.endswith(".md")]
MANUAL = [name for name in PAGES if name.startswith("docs/")]
DESIGN_PAGES = [name for name in MANUAL if name.startswith("docs/design/")]


def prose_of(page):
    return re.sub(r"```.*?```", "", page.read_text(), flags=re.DOTALL)


@cache
def anchors_of(page):
    headings = {section.anchor for section in split_sections(page.read_text())}
    return headings | set(re.findall(r'<a id="(.+?)">', prose_of(page)))


def leads_somewhere(folder, target, page=None):
    path, _, anchor = target.partition("#")
    file = folder / path if path else page
    if not anchor or not file.exists():
        return file.exists()
    return anchor in anchors_of(file)


@pytest.mark.parametrize("name", PAGES)
def test_links_lead_to_a_file_and_heading(name):
    page = ROOT / name
    targets = re.findall(r"\]\((?!https?:)([^)]+)\)", prose_of(page))
    assert [target for target in targets if not leads_somewhere(page.parent, target, page)] == []


def find_in_sources(pattern):
    """Return each match with its file. Three kinds of file may name what does not exist, and are left out."""
    with_invented_pages = "tests/architecture/test_docs.py"
    with_former_pages = "console/manual/moved_pages.py"
    sources = set(FILES) - {with_invented_pages, with_former_pages}
    return {
        (name, match)
        for name in sources
        # A released migration never changes.
        if not name.endswith((".png", ".xz")) and not re.search(r"/migrations/\d+_\w+\.py$", name)
        for match in re.findall(pattern, (ROOT / name).read_text("latin-1"))
    }


def test_pages_that_code_and_charts_name_exist():
    named = find_in_sources(r"docs/[\w/.-]+\.md(?:#[\w-]+)?")
    # A test may ask for a page's former address.
    current = {(name, link) for name, link in named if not (name.startswith("tests/") and link in MOVED_PAGES)}
    assert current
    assert [(name, link) for name, link in current if not leads_somewhere(ROOT, link)] == []


def test_a_pointer_to_the_design_has_a_form_that_can_be_checked():
    by_number = r"\bADRs? \d+|docs/adr/\d+(?![\w-])"
    without_suffix = r"docs/design/[\w-]+(?![\w-]|\.md)"
    assert find_in_sources(f"{by_number}|{without_suffix}") == set()


def test_each_moved_page_leads_to_a_section():
    assert [page for page, section in MOVED_PAGES.items() if not leads_somewhere(ROOT, section)] == []
    assert MOVED_PAGES.keys() & set(FILES) == set()


@pytest.mark.parametrize("page", ["docs/develop/architecture.md", "docs/develop/how-to-add.md", *DESIGN_PAGES])
def test_paths_that_developers_are_sent_to_exist(page):
    paths = re.findall(r"`(\w+/[\w./-]*)`", prose_of(ROOT / page))
    if page in DESIGN_PAGES:
        # Their other paths are audiences, or files that exist only at run time.
        paths = [path for path in paths if path.endswith(("/", ".py", ".sql", ".yaml", ".lock"))]
    folders = (ROOT, ROOT / "engine/flowplane_engine")
    assert paths
    assert [path for path in paths if not any((folder / path).exists() for folder in folders)] == []


def test_the_index_lists_every_page():
    listed = {name for pages in read_contents(ROOT).values() for _title, name in pages}
    assert set(MANUAL) - listed == {INDEX}


@pytest.mark.parametrize("version", [__version__, *list(RELEASED_COMMITS)[1:]])
def test_a_release_has_highlights_and_then_a_checklist_that_the_upgrade_page_names(version):
    sections = split_sections((ROOT / f"docs/releases/{version}.md").read_text())

    assert [section.heading for section in sections if section.level == 2][:2] == ["Highlights", "Upgrade checklist"]
    assert f"(../releases/{version}.md#upgrade-checklist)" in (ROOT / "docs/admin/upgrading.md").read_text()


def test_the_changelog_has_only_the_beginning_of_each_release(tmp_path):
    (tmp_path / "docs/releases").mkdir(parents=True)
    text = "Its parts.\n\n## Highlights\n\n- [Sleep](../run/sleep.md)\n\n## Fixed\n\n- A typo\n"
    for version in ("0.9.0", "0.10.0"):
        (tmp_path / f"docs/releases/{version}.md").write_text(f"# Flowplane {version}\n\n{text}")

    section = "Its parts.\n\n- [Sleep](docs/run/sleep.md)\n"
    assert write_changelog(tmp_path).endswith(f"## 0.10.0\n\n{section}\n## 0.9.0\n\n{section}")


@pytest.mark.parametrize(
    "bookmark",
    [
        "docs/admin/upgrading.md#from-040",
        "docs/admin/upgrading.md#operators-1",
        "CHANGELOG.md#lost-disks",
        # The alert rules of earlier releases name these.
        "docs/runbook.md#stale-database",
        "docs/runbook.md#most-nodes-have-lost-their-data",
        "docs/admin/operating.md#maintenance",
    ],
)
def test_a_bookmark_of_a_moved_section_leads_somewhere(bookmark):
    assert leads_somewhere(ROOT, bookmark)


@pytest.mark.parametrize(
    ("folder", "url"),
    [
        ("run/editor", "../models/#editing"),
        ("adr/0044-cells", "../../design/cells/#exchanging-requests"),
        ("adr", "../#design"),
    ],
)
def test_the_site_redirects_a_moved_page(tmp_path, folder, url):
    write_redirects(tmp_path)

    assert f'url={url}"' in (tmp_path / folder / "index.html").read_text()


@pytest.mark.parametrize(("link", "is_built"), [("page.md#page", True), ("page.md#gone", False), ("gone.md", False)])
@pytest.mark.product
def test_a_broken_link_fails_the_site(tmp_path, link, is_built):
    (tmp_path / "docs").mkdir()
    (tmp_path / INDEX).write_text(f"# Index\n\n[A link]({link})\n")
    (tmp_path / "docs/page.md").write_text("# Page\n")
    assert (build_site(tmp_path, tmp_path / "out") == 0) is is_built
