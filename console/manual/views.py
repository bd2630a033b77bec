"""Serves the manual's pages, pictures and search. They are public, like the repository."""

from __future__ import annotations

import mimetypes
from functools import cache

from django.db import transaction
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.loader import render_to_string
from django.views.decorators.http import require_safe
from markdown_it import MarkdownIt

from console.manual.moved_pages import MOVED_PAGES
from console.manual.pages import INDEX, LINK, ROOT, find_linked_files, read_contents, resolve
from console.manual.search import MAX_QUERY_LENGTH, SearchIndex
from console.manual.sections import split_sections
from console.manual.topics import manual_url

_DEEPEST_LISTED_LEVEL = 3
_GLOSSARY = "docs/start/concepts.md"


# The runbook must open while the database is down.
@transaction.non_atomic_requests
@require_safe
def manual(request: HttpRequest, name: str) -> HttpResponse:
    """Return the search, or one file. A file's address mirrors its path, so relative links work unchanged."""
    if name == "search":
        return HttpResponse(_render_search(request.GET.get("q", "")))
    if name in MOVED_PAGES:
        return HttpResponseRedirect(manual_url(MOVED_PAGES[name]))
    if name not in _public_files():
        raise Http404("The manual has no such page.")
    if name.endswith(".md"):
        return HttpResponse(_render_page(name))
    content_type = mimetypes.guess_type(name)[0] if name.startswith("docs/images/") else "text/plain; charset=utf-8"
    return HttpResponse((ROOT / name).read_bytes(), content_type=content_type)


@cache
def _public_files() -> set[str]:
    # An operator may have put private values into another linked file, such as a chart's values.yaml.
    return {name for name in find_linked_files(ROOT) if name.startswith("docs/") or name.endswith(".md")}


@cache
def _public_contents() -> dict[str, list[tuple[str, str]]]:
    return {
        part: [(text, page) for text, page in pages if page in _public_files()]
        for part, pages in read_contents(ROOT).items()
    }


@cache
def _search_index() -> SearchIndex:
    return SearchIndex(ROOT, {page for pages in _public_contents().values() for _text, page in pages})


def _render_search(query: str) -> str:
    query = query.strip()[:MAX_QUERY_LENGTH]
    return _render("console/manual_search.html", query=query, hits=_search_index().search(query), glossary=_GLOSSARY)


@cache
def _render_page(name: str) -> str:
    source = (ROOT / name).read_text("utf-8")
    sections = split_sections(source)
    anchors = (section.anchor for section in sections)
    markdown = MarkdownIt().enable("table")
    tokens = markdown.parse(source)
    for token in tokens:
        if token.type == "heading_open":
            token.attrs["id"] = next(anchors)
        elif token.type == "table_open":
            token.attrs["tabindex"] = 0  # The keyboard can then scroll a wide table.
        for child in token.children or ():
            path = LINK.search(f"]({child.attrs.get('href', '')})")
            if path and resolve(name, path[0]) not in _public_files():
                child.attrs = {"title": f"{resolve(name, path[0])} in Flowplane's repository"}
    return _render(
        "console/manual.html",
        name=name,
        title=sections[0].heading if sections else name,
        sections=[section for section in sections[1:] if section.level <= _DEEPEST_LISTED_LEVEL],
        body=markdown.renderer.render(tokens, markdown.options, {}),
    )


def _render(template: str, **context: object) -> str:
    # Without the request, no context processor reads the database.
    frame = {
        "index": INDEX,
        "contents": _public_contents(),
        "max_query_length": MAX_QUERY_LENGTH,
        "name": "",
        "query": "",
    }
    return render_to_string(template, frame | context)
