"""The documents that clients have uploaded to a cluster."""

from __future__ import annotations

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_GET, require_http_methods

from console.labels import count_of
from console.workflows.page import ViewPage, view_page
from console.workflows.search import Filter, read_search
from tenants.roles import Permission


@require_GET
@view_page(Permission.VARIABLES_READ)
def document_list(page: ViewPage) -> HttpResponse:
    """List the documents, the largest first."""
    filters = [Filter("name", "name", example="invoice.pdf"), Filter("instance", "instance", example="INSTANCE_KEY")]
    search = read_search(page, filters, "File name or id")
    found = page.query_part("documents", **search.values, cursor=page.request.GET.get("cursor"))
    return page.render_list("documents", {"search": search, "wanted": search.values, "found": found}, found)


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def documents_delete(page: ViewPage) -> HttpResponse:
    """Delete the selected documents after a confirmation. A page of long ids would not fit into an address."""
    ids = page.request.POST.getlist("id")
    if not (ids and "confirmed" in page.request.POST):
        return page.render("documents_delete", {"ids": ids})
    count = page.change("delete_documents", body={"ids": ids})["count"]
    messages.success(page.request, f"The engine has deleted {count_of(count, 'document')}.")
    return redirect(page.url("documents"))
