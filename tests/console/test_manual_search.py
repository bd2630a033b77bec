"""The manual's search finds sections. No test here has a database, because the search must work without one."""

import logging
from concurrent.futures import ThreadPoolExecutor

import pytest
from django.test import Client

from console.manual.search import MAX_HITS, MAX_HITS_PER_PAGE, MAX_QUERY_LENGTH, MAX_WORDS, SearchIndex


@pytest.fixture
def client():
    """Replace the usual client, which opens the database."""
    return Client()


@pytest.fixture
def index_of(tmp_path):
    def build(**pages):
        for name, text in pages.items():
            (tmp_path / f"{name}.md").write_text(text)
        return SearchIndex(tmp_path, [f"{name}.md" for name in pages])

    return build


def test_a_question_leads_to_its_section(client):
    response = client.get("/manual/search", {"q": "Which size should I choose?"})

    assert 'href="/manual/docs/admin/performance.md#how-do-i-choose-a-size"' in response.text


@pytest.mark.parametrize(
    ("query", "anchor"),
    [
        ("worker gets no jobs", "my-worker-gets-no-jobs"),
        ("certificate verify failed", "certificate-verify-failed"),
        ("message not correlated", "a-message-is-not-correlated"),
        ("send a message to a waiting instance", "sending-a-message-to-an-instance"),
        ("alert me if a process fails", "get-alerted-when-something-fails"),
        ("vacation", "before-a-holiday-choose-a-substitute"),
        ("undo completed task", "undo-a-task-completed-by-mistake"),
        ("forgot password", "i-forgot-my-password"),
        ("stop emails", "stop-e-mails"),
        ("VAT number", "enter-your-billing-address-and-vat-number"),
        ("reduce costs", "reduce-your-costs"),
        ("cancel subscription", "cancel-your-subscription"),
        ("cap spending", "set-a-budget"),
        ("spending limit", "set-a-budget"),
        ("invite colleague", "example-invite-a-developer"),
        ("audit log", "the-audit-trail"),
        ("activity", "the-audit-trail"),
        ("upgrade platform", "upgrading-flowplane"),
        ("unit test", "testing-processes"),
        ("where are the logs", "logs"),
        ("use llm in a process", "ai-agents"),
        ("cap monthly bill", "set-a-budget"),
        ("install on vm with docker", "installing-on-a-server"),
        ("upgrade flowplane rollback", "rolling-back"),
        ("reassign many tasks at once", "involve-a-colleague"),
        ("disk full", "when-the-disk-or-the-memory-is-full"),
        ("turn off cluster at night", "set-a-suspension-schedule"),
        ("hide sensitive variables", "encrypting-variables"),
        ("firewall ports", "firewall-ports"),
        ("keep API key out of BPMN", "secrets"),
        ("raise cluster limit", "raise-an-organizations-cluster-limit"),
    ],
)
def test_an_everyday_question_is_answered_among_the_first_hits(client, query, anchor):
    response = client.get("/manual/search", {"q": query})

    assert anchor in [hit.anchor for hit in response.context["hits"][:3]]


def test_a_search_without_hits_says_so(client):
    response = client.get("/manual/search", {"q": "xylophone"})

    assert "No section matches “xylophone”" in response.text


@pytest.mark.parametrize("query", ["", '"', "_", "a\x00b", "NEAR(", "title: NOT *", "'; --", "订单 ²"])
def test_any_text_is_a_valid_query(client, query):
    response = client.get("/manual/search", {"q": query})

    assert response.status_code == 200


def test_the_query_is_shown_as_text(client):
    response = client.get("/manual/search", {"q": '"><xylophone>'})

    assert "<xylophone>" not in response.text
    assert "&quot;&gt;&lt;xylophone&gt;" in response.text


def test_the_query_reaches_no_log_cache_or_referrer(client, settings, caplog):
    settings.LOG_REQUESTS = True
    caplog.set_level(logging.INFO, "config.web.observability")

    response = client.get("/manual/search", {"q": "xylophone"})

    assert "GET manual/" in caplog.text
    assert "xylophone" not in caplog.text
    assert response["Cache-Control"] == "no-store"
    assert response["Referrer-Policy"] == "strict-origin"


@pytest.mark.parametrize("start", ["x" * MAX_QUERY_LENGTH, " ".join(map(str, range(MAX_WORDS)))], ids=["long", "wordy"])
def test_the_end_of_an_oversized_query_is_ignored(index_of, start):
    hits = index_of(guide="# Timers").search(f"{start} timers")

    assert hits == []


def test_a_heading_ranks_above_a_mention(index_of):
    hits = index_of(guide="# Guide\n## Backups\nRestore them.\n## Restoring\nChoose one.").search("restore")

    assert [hit.anchor for hit in hits] == ["restoring", "backups"]


def test_a_guide_ranks_above_the_changelog(index_of):
    hits = index_of(CHANGELOG="# Timers", guide="# Timers").search("timer")

    assert [hit.page for hit in hits] == ["guide.md", "CHANGELOG.md"]


def test_the_words_that_make_a_question_are_ignored(index_of):
    hits = index_of(guide="# Guide\n## What is a job?\n## Timers").search("What is a timer?")

    assert [hit.anchor for hit in hits] == ["timers"]


def test_a_common_synonym_finds_the_manuals_term(index_of):
    hits = index_of(guide="# Company sign-in").search("SSO")

    assert [hit.anchor for hit in hits] == ["company-sign-in"]


def test_an_error_code_matches_only_as_a_whole(index_of):
    hits = index_of(guide="# Guide\n## Code\n`disk_full`\n## Words\nA full disk").search("DISK_FULL")

    assert [hit.anchor for hit in hits] == ["code"]


def test_an_excerpt_is_escaped_text_with_marked_matches(index_of):
    (hit,) = index_of(guide="# Guide\nAdd `<timer>` to **[a model](models.md)**.").search("timer")

    assert hit.excerpt == "Add &lt;<mark>timer</mark>&gt; to a model."


@pytest.mark.parametrize(("pages", "expected"), [(1, MAX_HITS_PER_PAGE), (MAX_HITS, MAX_HITS)])
def test_the_number_of_hits_is_limited(index_of, pages, expected):
    index = index_of(**{f"page{number}": "# Timers\n" * 10 for number in range(pages)})

    hits = index.search("timer")

    assert len(hits) == expected


def test_another_thread_can_use_the_index(index_of):
    index = index_of(guide="# Timers")
    expected = index.search("timer")

    with ThreadPoolExecutor() as pool:
        hits = pool.submit(index.search, "timer").result()

    assert hits == expected
