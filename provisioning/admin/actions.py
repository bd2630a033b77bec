"""The operator site's page for each action: a reason, then a preview, then the confirmation."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any
from uuid import UUID

from django.contrib import admin, messages
from django.db.models import Q, QuerySet
from django.forms import CharField, CheckboxSelectMultiple, ChoiceField, MultipleChoiceField
from django.http import HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404, redirect
from django.template.response import TemplateResponse
from django.urls import URLPattern, path, reverse

from common.errors import ControlPlaneError
from provisioning.models import Cluster, Region
from provisioning.services.operator.actions import ACTIONS, TOGETHER_WITH, ActionArgument, OperatorAction, perform
from provisioning.services.operator.run import within
from tenants.admin.base import operator_of
from tenants.admin.display import page_of
from tenants.admin.forms import CommaListField, ReasonForm
from tenants.admin.impact import CONFIRMATION_FIELD
from tenants.models import Organization
from tenants.roles import OperatorRole
from tenants.services.support_access import find_grant


class SuspensionFilter(admin.SimpleListFilter):
    """Finds the organizations or clusters that an operator has suspended."""

    title = parameter_name = "suspended"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, str]]:
        """Return the only choice besides the default."""
        return [("operator", "By an operator")]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Any]) -> QuerySet[Any]:
        """Return the suspended rows if selected, and all otherwise."""
        inherited = Q() if queryset.model is Organization else Q(is_organization_suspended=True)
        return queryset.filter(~Q(suspension_reason="") | inherited) if self.value() else queryset


def list_urls(site: admin.AdminSite) -> list[URLPattern]:
    """Return a URL for each action."""
    view = site.admin_view(_action_page)
    return [
        path(
            f"{action.model._meta.app_label}/{action.target}/<{action.id_converter}:object_id>/actions/{action.name}/",
            view,
            {"action": action},
            f"action_{action.key}",
        )
        for action in ACTIONS
    ]


def list_links(request: HttpRequest, row: Any) -> list[tuple[str, str, bool]]:
    """Return what this operator can do to a row: the title, the address, and whether it is destructive."""
    roles = operator_of(request).operator_roles
    pages = [
        (action.title, f"action_{action.key}", action.is_destructive)
        for action in ACTIONS
        if isinstance(row, action.model) and action.is_relevant(row) and not roles.isdisjoint(action.roles)
    ]
    links = [(title, reverse(f"admin:{name}", args=[row.pk]), is_destructive) for title, name, is_destructive in pages]
    owner = row.organization if isinstance(row, Cluster) else row
    may_support = isinstance(owner, Organization) and OperatorRole.SUPPORT in roles
    if may_support and owner.support_until and find_grant(owner.pk):
        links.append(
            ("Use support access", reverse("admin:tenants_organization_support_access", args=[owner.pk]), False)
        )
    return links


def _action_page(request: HttpRequest, object_id: UUID | str, action: OperatorAction) -> HttpResponse:
    operator = operator_of(request)
    operator.require_role(*action.roles)
    row: Any = get_object_or_404(action.model, pk=object_id)
    form = ReasonForm(request.POST if request.method == "POST" else None)
    if isinstance(row, Region):
        form.fields["reason"].help_text = "Teams read this if the action affects their clusters."
    context = {
        "title": action.title,
        "subtitle": str(row),
        "action": action,
        "form": form,
        "back": page_of(row),
        "opts": row._meta,
    }
    for argument in action.arguments:
        if argument is TOGETHER_WITH:
            help_text = "The IDs of further organizations, separated by commas. They read your reason too."
            form.fields[argument.name] = CommaListField(
                CharField(), label=argument.label, required=False, help_text=help_text
            )
            continue
        choices = argument.choices(within(operator, row.organization_id) if isinstance(row, Cluster) else operator, row)
        form.fields[argument.name] = _build_field(argument, choices)
        if not choices:
            context["lacking"] = argument.label
    if form.is_valid():
        is_dry_run = CONFIRMATION_FIELD not in request.POST
        try:
            run = perform(action, actor=operator, target_id=object_id, is_dry_run=is_dry_run, **form.cleaned_data)
        except ControlPlaneError as error:
            form.add_error(None, error.message)
        else:
            if not is_dry_run:
                messages.success(request, " ".join([f"You {action.sentence} “{row.name}”.", *run.notes]))
                return redirect(page_of(row))
            repeated = [(name, value) for name in form.fields for value in request.POST.getlist(name)]
            context |= {"run": run, "hidden": [*repeated, (CONFIRMATION_FIELD, "yes")]}
    return TemplateResponse(request, "admin/actions/action.html", admin.site.each_context(request) | context)


def _build_field(argument: ActionArgument, values: Sequence[str]) -> ChoiceField:
    choices = [(value, value) for value in values]
    if argument.is_list:
        return MultipleChoiceField(label=argument.label, choices=choices, widget=CheckboxSelectMultiple)
    return ChoiceField(label=argument.label, choices=choices)
