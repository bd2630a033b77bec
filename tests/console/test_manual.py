"""The console serves the manual, and each page links to its part of it."""

import re
from urllib.parse import urldefrag, urljoin

import pytest
from django.test import Client

from console import urls
from console.manual.pages import ROOT
from console.manual.sections import split_sections
from console.manual.topics import TOPICS, help_url
from tests.released.commits import RELEASED_COMMITS

URL_NAMES = {pattern.name for pattern in urls.urlpatterns}


@pytest.mark.product
def test_every_link_and_picture_opens_without_a_session_or_a_database():
    client, bodies, pending = Client(), {}, [help_url(name) for name in URL_NAMES]
    while pending:
        path, anchor = urldefrag(pending.pop())
        if path not in bodies:
            response = client.get(path)
            assert response.status_code == 200, path
            bodies[path] = response.text if path.endswith(".md") else ""
            pending += {urljoin(path, link) for link in re.findall(r'(?:href|src)="(?!/|http)(.+?)"', bodies[path])}
        assert not anchor or f'id="{anchor}"' in bodies[path], (path, anchor)
    assert {"/manual/docs/runbook.md", "/manual/docs/images/system.svg"} <= bodies.keys()


def test_every_page_has_a_topic_and_every_topic_a_page():
    assert {name for name in URL_NAMES if help_url(name) == help_url("")} == {
        "home",
        "mailbox",
        "manual",
        "session_end",
    }
    starts = [start for each in TOPICS.values() for start in each]
    assert [start for start in starts if not any(name.startswith(start) for name in URL_NAMES)] == []


def test_the_sign_in_page_leads_to_the_help_for_accounts(client):
    page = client.get("/accounts/login/").text

    assert '<a href="/manual/docs/run/account.md" rel="noreferrer">Help</a>' in page


def test_help_leads_to_the_topic_and_sends_no_referrer(browser, alice):
    link = re.search(r'<a [^>]*id="help".*?>', browser(alice).get("/members").text)[0]
    assert 'href="/manual/docs/run/roles.md"' in link
    assert 'rel="noreferrer"' in link


@pytest.mark.parametrize("name", ["manage.py", "docs/../manage.py", "charts/flowplane/values.yaml", "docs", "%00"])
def test_no_other_file_is_served(client, db, name):
    assert client.get(f"/manual/{name}").status_code == 404


@pytest.mark.parametrize(
    ("page", "section"),
    [
        ("docs/run/editor.md", "docs/run/models.md#editing"),
        ("docs/adr/0044-cells.md", "docs/design/cells.md#exchanging-requests"),
        ("docs/adr/README.md", "docs/index.md#design"),
    ],
)
def test_a_moved_page_leads_to_its_section(client, page, section):
    response = client.get(f"/manual/{page}")

    assert response.status_code == 302
    assert response["Location"] == f"/manual/{section}"


def test_a_page_lists_its_sections(client):
    page = client.get("/manual/docs/run/tasks.md").text

    assert '<a href="#finding-a-task">Finding a task</a>' in page
    assert '<h2 id="finding-a-task">' in page


def test_a_repeated_heading_has_its_own_anchor():
    sections = split_sections("# Changes\n## Fixed\n## Fixed\n")

    assert [section.anchor for section in sections] == ["changes", "fixed", "fixed-1"]


def test_a_comment_in_an_example_is_no_heading():
    sections = split_sections("# Install\n```sh\n# As root\n```\n")

    assert [section.heading for section in sections] == ["Install"]


@pytest.mark.parametrize("version", RELEASED_COMMITS)
def test_the_changelog_dates_each_release(version):
    sections = {section.heading: section for section in split_sections((ROOT / "CHANGELOG.md").read_text())}

    assert re.search(r"Released on \d{4}-\d\d-\d\d\.", sections[version].paragraphs[0])
