"""Lets a page's picture show the inside of a collapsed subprocess, which the address names."""

from __future__ import annotations

from console.workflows.page import Json, ViewPage


def read_diagram(page: ViewPage, definition_key: str) -> Json:
    """Return the diagram, with the subprocess that is `opened` and those that are `collapsed` in it."""
    opened = page.request.GET.get("subprocess", "")
    diagram = page.query_part("definitions", definition_key, "diagram", subprocess=opened)
    return diagram | {"opened": opened, "collapsed": [it for it in diagram.get("shapes", ()) if it["hidden_ids"]]}
