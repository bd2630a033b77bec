"""Searches the manual's sections with SQLite's FTS5. The index is in memory, and no query is stored."""

from __future__ import annotations

import math
import re
import sqlite3
import threading
import weakref
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from functools import cached_property
from heapq import nlargest
from operator import itemgetter
from pathlib import Path

from django.utils.html import escape
from django.utils.safestring import SafeString

from console.manual.sections import split_sections

MAX_QUERY_LENGTH = 200
MAX_WORDS = 12
MAX_HITS = 20
MAX_HITS_PER_PAGE = 3

# These words make a sentence a question, and say nothing about its subject.
_STOP_WORD = re.compile(
    r"a|am|an|and|are|at|be|by|can|do|does|for|from|how|i|if|in|is|it|me|much|my|of|on|or|our|s|should|t|that|the"
    r"|there|this|to|we|what|when|where|which|who|why|with|you|your"
)
# These pages mention nearly every subject, and would push aside the guide that explains it.
_SECONDARY_PAGES = (
    "CHANGELOG.md",
    "docs/admin/former-engines.md",
    "docs/design/",
    "docs/develop/",
    "docs/reference/cli.md",
    "docs/reference/rest-",
    "docs/releases/",
)
_SECONDARY_WEIGHT = 0.6
# What readers type, and what the manual calls it.
_SYNONYMS = {
    "2fa": "second factor",
    "activity": "audit",
    "cap": "limit",
    "colleague": "member",
    "cost": "price",
    "deputy": "substitute",
    "email": "mail",
    "emails": "mail",
    "forgotten": "forgot",
    "gdpr": "erasure",
    "llm": "chat model",
    "login": "sign in",
    "max": "limit",
    "maximum": "limit",
    "mfa": "second factor",
    "platform": "flowplane",
    "reassign": "hand over",
    "rejected": "refused",
    "rollback": "roll back",
    "spending": "budget",
    "sso": "company sign in",
    "vacation": "holiday",
    "vm": "server",
}
# No page contains these characters, so they can mark the matches until the excerpt is escaped.
_MATCH_START = "\x02"
_MATCH_END = "\x03"

_CREATE = """
    CREATE VIRTUAL TABLE sections
    USING fts5(title, heading, text, page UNINDEXED, anchor UNINDEXED, tokenize = 'porter unicode61')
"""
# A match in the page's title or the section's heading counts several times as much as one in the text.
_SCORE = "SELECT rowid, page, highlight(sections, 1, ?, ''), -bm25(sections, 4, 8, 1) FROM sections(?)"
_DESCRIBE = """
    SELECT page, anchor, title, heading, snippet(sections, 2, ?, ?, '…', 32)
    FROM sections WHERE sections MATCH ? AND rowid = ?
"""


@dataclass(frozen=True)
class Hit:
    """A section that matches a query."""

    page: str
    anchor: str
    title: str
    heading: str
    excerpt: SafeString


class SearchIndex:
    """An index of pages, which the first search builds. Threads can share it."""

    def __init__(self, root: Path, pages: Iterable[str]) -> None:
        self._root = root
        self._pages = sorted(pages)
        self._lock = threading.Lock()

    def search(self, query: str) -> list[Hit]:
        """Return the sections that have any word of the query, the best first."""
        terms = _parse_terms(query)
        with self._lock:
            return [self._describe(row, terms) for row in self._rank(terms)]

    @cached_property
    def _database(self) -> sqlite3.Connection:
        database = sqlite3.connect(":memory:", check_same_thread=False)
        weakref.finalize(self, database.close)
        database.execute(_CREATE)
        for page in self._pages:
            sections = split_sections((self._root / page).read_text("utf-8"))
            rows = [(sections[0].heading, it.heading, " ".join(it.paragraphs), page, it.anchor) for it in sections]
            database.executemany("INSERT INTO sections VALUES (?, ?, ?, ?, ?)", rows)
        database.commit()
        return database

    def _rank(self, terms: list[str]) -> list[int]:
        ranks: dict[int, float] = {}
        for scores in self._score_sections(terms).values():
            best = nlargest(MAX_HITS_PER_PAGE, scores.items(), key=itemgetter(1))
            # A page with several good sections is about the subject, while another page only touches on it.
            score_of_page = sum(score for _row, score in best) / MAX_HITS_PER_PAGE
            # Each further section of a page counts less, so that the first hits offer a choice of pages.
            ranks |= {row: score + score_of_page / place for place, (row, score) in enumerate(best, start=1)}
        return nlargest(MAX_HITS, ranks, key=ranks.__getitem__)

    def _score_sections(self, terms: list[str]) -> dict[str, dict[int, float]]:
        """Return the score of each matching section, by page and row."""
        matches: defaultdict[tuple[str, int], list[float]] = defaultdict(list)
        for term in terms:
            for row, page, heading, score in self._database.execute(_SCORE, [_MATCH_START, term]):
                matches[page, row].append(score * _weigh(page, heading))
        pages: defaultdict[str, dict[int, float]] = defaultdict(dict)
        for (page, row), scores in matches.items():
            # BM25 alone would prefer a section with one rare word to a section with all of the words.
            pages[page][row] = sum(scores) * math.sqrt(len(scores))
        return pages

    def _describe(self, row: int, terms: list[str]) -> Hit:
        found = self._database.execute(_DESCRIBE, [_MATCH_START, _MATCH_END, " OR ".join(terms), row])
        page, anchor, title, heading, excerpt = found.fetchone()
        marked = escape(excerpt).replace(_MATCH_START, "<mark>").replace(_MATCH_END, "</mark>")
        return Hit(page, anchor, title, heading, SafeString(marked))


def _weigh(page: str, marked_heading: str) -> float:
    """Return a factor that prefers guides, and headings that consist of little else than the word."""
    share_of_heading = marked_heading.count(_MATCH_START) / (len(marked_heading.split()) + 1)
    return (1 + share_of_heading) * (_SECONDARY_WEIGHT if page.startswith(_SECONDARY_PAGES) else 1)


def _parse_terms(query: str) -> list[str]:
    """Return the query's words in quotes, so that FTS5 reads none as an operator, and `job_type` as a phrase."""
    words = list(dict.fromkeys(re.findall(r"\w+", query[:MAX_QUERY_LENGTH].lower())))
    subjects = [word for word in words if not _STOP_WORD.fullmatch(word)] or words
    return [f'"{word}" OR "{_SYNONYMS[word]}"' if word in _SYNONYMS else f'"{word}"' for word in subjects[:MAX_WORDS]]
