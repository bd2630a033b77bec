"""Serves the manual's pages and pictures. They are public, like the repository."""

from __future__ import annotations

import mimetypes
from functools import cache
from itertools import pairwise

from django.db import transaction
from django.http import Http404, HttpRequest, HttpResponse
from django.template.loader import render_to_string
from django.views.decorators.http import require_safe
from markdown_it import MarkdownIt

from console.manual.pages import LINK, ROOT, anchor_of, find_linked_files, read_contents, resolve


# The runbook must open while the database is down.
@transaction.non_atomic_requests
@require_safe
def manual(request: HttpRequest, name: str) -> HttpResponse:
    """Return one file of the manual. Its address mirrors its path, so relative links work unchanged."""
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
def _render_page(name: str) -> str:
    markdown = MarkdownIt().enable("table")
    tokens = markdown.parse((ROOT / name).read_text("utf-8"))
    title = ""
    for token, following in pairwise(tokens):
        if token.type == "heading_open":
            token.attrs["id"] = anchor_of(following.content)
            title = title or following.content
        elif token.type == "table_open":
            token.attrs["tabindex"] = 0  # The keyboard can then scroll a wide table.
        for child in token.children or ():
            path = LINK.search(f"]({child.attrs.get('href', '')})")
            if path and resolve(name, path[0]) not in _public_files():
                child.attrs = {"title": f"{resolve(name, path[0])} in Flowplane's repository"}
    contents = {
        section: [(text, page) for text, page in pages if page in _public_files()]
        for section, pages in read_contents(ROOT).items()
    }
    body = markdown.renderer.render(tokens, markdown.options, {})
    return render_to_string("console/manual.html", {"name": name, "title": title, "body": body, "contents": contents})
