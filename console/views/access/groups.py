"""The pages of an organization's groups."""

from __future__ import annotations

from functools import partial
from uuid import UUID

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods, require_POST

from console.forms.names import name_field
from console.views.common import call_and_redirect, call_service, organization_page, status_of
from flowplane_shared.folding import fold
from tenants import selectors
from tenants.actor import Actor
from tenants.paging import Page
from tenants.roles import TASK_ROLES, Permission
from tenants.services import groups


class GroupForm(forms.Form):
    """The name of a group."""

    name = name_field(help_text="Its members see the tasks that have this name as a candidate group. Case is ignored.")


@require_http_methods(["GET", "POST"])
@organization_page
def group_list(request: HttpRequest, actor: Actor) -> HttpResponse:
    """List the groups. On POST, create one."""
    rows = selectors.groups_of(actor, Page(limit=groups.MAX_GROUPS))
    form = GroupForm(request.POST or None)
    if form.is_valid() and (new := call_service(form, partial(groups.create_group, actor=actor, **form.cleaned_data))):
        return redirect("console:group", new.pk)
    context = {
        "groups": sorted(rows, key=lambda row: fold(row.name)),
        "form": form,
        "may_write": Permission.MEMBERS_WRITE in actor.permissions,
    }
    return render(request, "console/groups/list.html", context, status=status_of(form))


@require_http_methods(["GET", "POST"])
@organization_page
def group_page(request: HttpRequest, actor: Actor, group_id: UUID) -> HttpResponse:
    """Show a group's members. On POST, rename it."""
    group = selectors.group(actor, group_id)
    form = GroupForm(request.POST or None, initial={"name": group.name})
    rename = partial(groups.rename_group, actor=actor, group_id=group_id)
    if form.is_valid() and call_service(form, partial(rename, **form.cleaned_data)) is not None:
        messages.success(request, "Group renamed.")
        return redirect("console:group", group_id)
    members, others = selectors.split_members(actor, group_id)
    context = {
        "group": group,
        "members": members,
        "others": others,
        "roles": selectors.grantable_roles(actor),
        "task_roles": TASK_ROLES,
        "form": form,
        "may_write": Permission.MEMBERS_WRITE in actor.permissions,
        "may_revoke": Permission.MEMBERS_WRITE in actor.for_revoking().permissions,
    }
    return render(request, "console/groups/group.html", context, status=status_of(form))


@require_POST
@organization_page
def group_role(request: HttpRequest, actor: Actor, group_id: UUID) -> HttpResponse:
    """Set or clear the role of a group's members."""
    selectors.group(actor, group_id)
    change = partial(groups.set_group_role, actor=actor, group_id=group_id, role=request.POST.get("role") or None)
    return call_and_redirect(request, change, "Role saved.", "console:group", group_id)


@require_POST
@organization_page
def group_members(request: HttpRequest, actor: Actor, group_id: UUID) -> HttpResponse:
    """Add or remove a member."""
    selectors.group(actor, group_id)
    field, service, success = "add", groups.add_to_group, "Member added."
    if "remove" in request.POST:
        field, service, success = "remove", groups.remove_from_group, "Member removed from the group."
    try:
        membership_id = UUID(request.POST.get(field, ""))
    except ValueError:
        messages.error(request, "Choose one of the members in the list.")
        return redirect("console:group", group_id)
    change = partial(service, actor=actor, group_id=group_id, membership_id=membership_id)
    return call_and_redirect(request, change, success, "console:group", group_id)


@require_http_methods(["GET", "POST"])
@organization_page
def group_delete(request: HttpRequest, actor: Actor, group_id: UUID) -> HttpResponse:
    """Ask for confirmation, then delete a group."""
    group = selectors.group(actor, group_id)
    actor.for_revoking().require(Permission.MEMBERS_WRITE)
    if request.method == "GET":
        return render(request, "console/groups/delete.html", {"group": group})
    delete = partial(groups.delete_group, actor=actor, group_id=group_id)
    return call_and_redirect(request, delete, "Group deleted.", "console:groups")
