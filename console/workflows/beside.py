"""Shows a list beside the page of one of its rows.

A row leads to its detail's own address, which names the list. On a wide screen, beside.js then asks the list's own view
for its compact form, the template's block `pane`. So each of the two checks its own permission, and fails by itself.
"""

from __future__ import annotations

from urllib.parse import unquote, urlencode

from django.http import QueryDict
from django.urls import Resolver404, resolve, reverse

from console.workflows.page import ViewPage
from console.workflows.search import TYPED

PARAMETER = "beside"
# The lists that an address may name. A task's address has its list's own parameters instead.
_LISTS = ("view_instances", "view_process", "view_attention", "view_process_problems")


def name_list(page: ViewPage, url: str = "") -> str:
    """Return the query with which a row's link names its list: the one at `url`, or else this page."""
    address = (url or page.request.get_full_path()).removeprefix(_root(page))
    return f"?{urlencode({PARAMETER: address})}"


def read_list(page: ViewPage) -> str:
    """Return the address of the list that a detail's address names, or "". It is always a list of this cluster."""
    path, _, query = page.request.GET.get(PARAMETER, "").partition("?")
    path = unquote(path)
    # A browser would resolve these to another page than Django does.
    if {".", ".."} & set(path.split("/")):
        return ""
    try:
        match = resolve(_root(page) + path)
    except Resolver404:
        return ""
    if match.url_name not in _LISTS:
        return ""
    parameters = QueryDict(query, mutable=True)
    # Typed text makes a list redirect, which its pane would take for the end of the session.
    parameters.pop(TYPED, None)
    return reverse(match.view_name, kwargs=match.kwargs, query=parameters)


def _root(page: ViewPage) -> str:
    return f"{reverse('console:cluster', args=[page.cluster.row.pk])}/view/"
