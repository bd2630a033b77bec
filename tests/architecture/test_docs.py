"""The manual's links lead somewhere, and its reference is complete."""

import re
from pathlib import Path

import pytest

from config import settings
from tests.sources import list_sources

ROOT = Path(__file__).parents[2]
FILES = list_sources(ROOT)
PAGES = [name for name in FILES if name.endswith(".md")]


def prose_of(page):
    return re.sub(r"```.*?```", "", page.read_text(), flags=re.DOTALL)


def leads_somewhere(folder, target, page=None):
    path, _, anchor = target.partition("#")
    file = folder / path if path else page
    if not anchor or not file.exists():
        return file.exists()
    headings = re.findall(r"^#+ (.+)$", prose_of(file), re.MULTILINE)
    return anchor in {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


@pytest.mark.parametrize("name", PAGES)
def test_links_lead_to_a_file_and_heading(name):
    page = ROOT / name
    targets = re.findall(r"\]\((?!https?:)([^)]+)\)", prose_of(page))
    assert [target for target in targets if not leads_somewhere(page.parent, target, page)] == []


def test_pages_that_code_and_charts_name_exist():
    sources = [name for name in FILES if not name.startswith("tests/") and not name.endswith((".png", ".md", ".xz"))]
    named = {
        link
        for name in sources
        for link in re.findall(r"docs/[\w/-]+\.md(?:#[\w-]+)?", (ROOT / name).read_text("latin-1"))
    }
    assert named
    assert [link for link in named if not leads_somewhere(ROOT, link)] == []


def test_the_readme_lists_every_page():
    listed = set(re.findall(r"\]\((docs/[\w-]+\.md)\)", (ROOT / "README.md").read_text()))
    assert listed == {f"docs/{page.name}" for page in (ROOT / "docs").glob("*.md")}


def test_the_reference_names_exactly_the_settings_that_are_read():
    text = (ROOT / "docs/settings.md").read_text()
    cells = [*re.findall(r"^\| (`.*?) \|", text, re.MULTILINE), text.partition("## Without effect")[2]]
    named = {f"FLOWPLANE_{name}" for cell in cells for name in re.findall(r"`([A-Z0-9_]+)`", cell)}
    assert named | {f"{name}_FILE" for name in named} == settings.env._known
