"""The operator site's pages for the tokens of the operator API."""

from __future__ import annotations

from typing import Any

from django import forms
from django.conf import settings
from django.contrib import admin
from django.http import HttpRequest, HttpResponse
from django.template.response import TemplateResponse

from common.errors import ControlPlaneError
from tenants.admin.base import OperatorAdmin, operator_of
from tenants.admin.display import list_of
from tenants.admin.forms import RolesField
from tenants.models import OperatorToken
from tenants.naming import MAX_NAME_LENGTH
from tenants.services.operator.operator_tokens import MAX_DAYS, create_token
from tenants.typed_numbers import WholeNumberField


class OperatorTokenForm(forms.Form):
    """A new token."""

    name = forms.CharField(
        max_length=MAX_NAME_LENGTH, help_text="Audit trails show this name beside your e-mail address."
    )
    roles = RolesField(help_text="Only roles that you have. Without any, the token can only read.")
    days = WholeNumberField(label="Days until it expires", min_value=1, max_value=MAX_DAYS, initial=30)


@admin.register(OperatorToken)
class OperatorTokenAdmin(OperatorAdmin):
    """Tokens, without their digests. Deleting one revokes it."""

    list_display = fields = ("name", "owner", "roles", "created_at", "expires_at", "last_used_at")
    list_select_related = ("owner",)
    ordering = ("-created_at",)
    may_add = may_delete = True

    def has_delete_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        """Allow the token's owner and superusers."""
        is_allowed = obj is None or obj.owner_id == request.user.pk or request.user.is_superuser
        return is_allowed and super().has_delete_permission(request, obj)

    def impact_of(self, row: Any, form: forms.ModelForm[Any] | None) -> None:
        """Name no organization."""

    def add_view(
        self, request: HttpRequest, form_url: str = "", extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        """Create a token, and show it once."""
        form = OperatorTokenForm(request.POST if request.method == "POST" else None)
        context = {"title": "Create operator token", "form": form, "back": list_of(OperatorToken), "opts": self.opts}
        if form.is_valid():
            try:
                token = create_token(actor=operator_of(request), **form.cleaned_data)
                context |= {"token": token, "api_url": settings.API_URL}
            except ControlPlaneError as error:
                form.add_error(None, error.message)
        # A reload of the page with the token leads there, and creates no second one.
        headers = {"Location": list_of(OperatorToken)} if "token" in context else {}
        context = self.admin_site.each_context(request) | context
        return TemplateResponse(request, "admin/operator_token.html", context, headers=headers)
