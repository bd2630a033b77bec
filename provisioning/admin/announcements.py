"""Operator site pages for service notices."""

from __future__ import annotations

from copy import copy
from dataclasses import replace
from functools import partial
from typing import Any
from uuid import UUID

from django import forms
from django.contrib import admin, messages
from django.db import transaction
from django.http import HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404, redirect
from django.template.response import TemplateResponse
from django.urls import URLPattern, path

from common.errors import ControlPlaneError
from provisioning.domain.notices import MAX_UPDATE_LENGTH
from provisioning.models import Announcement, Region
from provisioning.selectors.service_notices import describe_notices, query_affected, query_recipients, state_of
from provisioning.services.operator import notices
from tenants.admin.base import ChangeForm, OperatorAdmin, operator_of
from tenants.admin.display import page_of
from tenants.admin.impact import Impact
from tenants.auth.operators import require_writer

_PUBLIC = "Anybody can read a published notice. Name no customer."
_TEXT_AREA = forms.Textarea(attrs={"rows": 3})


class NoticeForm(ChangeForm):
    """A notice's own fields."""

    regions = forms.MultipleChoiceField(
        required=False,
        widget=forms.CheckboxSelectMultiple,
        show_hidden_initial=True,
        help_text="The notice concerns the organizations with a cluster in these regions. "
        "Select none for all organizations.",
    )

    class Meta:
        widgets = {"text": _TEXT_AREA}
        help_texts = {"text": _PUBLIC}

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        if isinstance(field := self.fields.get("regions"), forms.MultipleChoiceField):
            names = {slug: slug for slug in self.instance.regions} | dict(Region.objects.values_list("pk", "name"))
            field.choices = sorted(names.items())

    @property
    def edited(self) -> dict[str, Any]:
        """The values that the operator has changed."""
        return {name: self.cleaned_data[name] for name in self.changed_data}

    def clean(self) -> None:
        """Show what the service would refuse."""
        try:
            if not self.errors:
                notices.apply_fields(copy(self.instance), self.edited)
        except ControlPlaneError as error:
            self.add_error(None, error.message)


class NoticeMailForm(forms.Form):
    """Asks whether people are mailed."""

    sends_mail = forms.BooleanField(required=False, initial=True, label="Mail the owners and admins")


class NoticeUpdateForm(NoticeMailForm):
    """News about a published notice."""

    text = forms.CharField(max_length=MAX_UPDATE_LENGTH, widget=_TEXT_AREA, help_text=_PUBLIC)
    ends_notice = forms.BooleanField(required=False, label="End the notice now")
    field_order = ("text", "ends_notice")


@admin.register(Announcement)
class AnnouncementAdmin(OperatorAdmin):
    """A new notice is a draft. Publishing it, and each update, first shows who is told."""

    form = NoticeForm
    fields = ("kind", "text", "regions", "starts_at", "ends_at")
    list_display = ("text", "kind", "state", "regions", "starts_at", "ends_at")
    list_filter = ("kind",)
    ordering = ("-created_at",)
    may_add = may_change = may_delete = True

    def state(self, row: Announcement) -> str:
        """Return whether it is a draft, scheduled, ongoing or ended."""
        return state_of(row).capitalize()

    def impact_of(self, row: Any, form: forms.ModelForm[Any] | None) -> Impact | None:
        """A draft reaches nobody."""
        return None if row._state.adding or row.is_draft else Impact(query_affected(row), ["Nobody is mailed."])

    def save_model(self, request: HttpRequest, obj: Any, form: Any, change: bool) -> None:
        """Save through the services, as the operator API does."""
        if change:
            notices.change_notice(actor=operator_of(request), notice_id=obj.pk, **form.edited)
        else:
            obj.pk = notices.draft_notice(actor=operator_of(request), **form.cleaned_data).pk

    def response_add(self, request: HttpRequest, obj: Any, post_url_continue: str | None = None) -> HttpResponse:
        """Open the draft, which has the button to publish it."""
        return redirect(page_of(obj)) if "_save" in request.POST else super().response_add(request, obj)

    def render_change_form(self, request: HttpRequest, context: dict[str, Any], *args: Any, **kwargs: Any) -> Any:
        """Add the notice's updates."""
        if context["original"]:
            (notice,) = describe_notices([context["original"]])
            context |= {"notice": notice, "subtitle": notice.title}
        return super().render_change_form(request, context, *args, **kwargs)

    def get_urls(self) -> list[URLPattern]:
        """Add the pages that publish, update and correct."""
        tell, correct = self.admin_site.admin_view(self.tell), self.admin_site.admin_view(self.correct)
        return [
            path("<uuid:notice_id>/publish/", tell, {"is_update": False}, "provisioning_announcement_publish"),
            path("<uuid:notice_id>/updates/", tell, {"is_update": True}, "provisioning_announcement_update"),
            path("<uuid:notice_id>/updates/<uuid:update_id>/", correct, name="provisioning_announcement_correct"),
            *super().get_urls(),
        ]

    def tell(self, request: HttpRequest, notice_id: UUID, is_update: bool) -> HttpResponse:
        """Publish a notice or an update: a form, then a preview, then the confirmation."""
        require_writer(request)
        row = get_object_or_404(Announcement, pk=notice_id)
        title = "Post update" if is_update else "Publish notice"
        service: Any = notices.post_update if is_update else notices.publish_notice
        form = (NoticeUpdateForm if is_update else NoticeMailForm)(request.POST if request.method == "POST" else None)
        if form.is_valid():
            try:
                with transaction.atomic():
                    told = service(actor=operator_of(request), notice_id=notice_id, **form.cleaned_data)
                    impact = _describe_telling(told, **form.cleaned_data)
                    transaction.set_rollback(not impact.is_confirmed(request))
            except ControlPlaneError as error:
                form.add_error(None, error.message)
            else:
                if not impact.is_confirmed(request):
                    return self.show_impact(request, impact, title=title, row=row)
                messages.success(request, "The update is published." if is_update else "The notice is published.")
                return redirect(page_of(row))
        context = {"title": title, "explanation": row.text, "button": "Preview", "form": form, "back": page_of(row)}
        return TemplateResponse(request, "admin/confirm.html", self.admin_site.each_context(request) | context)

    def correct(self, request: HttpRequest, notice_id: UUID, update_id: UUID) -> HttpResponse:
        """Change or delete an update."""
        row = get_object_or_404(Announcement, pk=notice_id)

        class CorrectionForm(forms.Form):
            text = forms.CharField(
                required=False, widget=_TEXT_AREA, initial=notices.find_update(row, update_id)["text"]
            )

        return self.confirm(
            request,
            row,
            partial(notices.correct_update, actor=operator_of(request), notice_id=notice_id, update_id=update_id),
            title="Correct update",
            explanation="Nobody is mailed. An empty text deletes the update.",
            success="The notice is corrected.",
            form_class=CorrectionForm,
        )


def _describe_telling(row: Announcement, *, sends_mail: bool, text: str = "", ends_notice: bool = False) -> Impact:
    (notice,) = describe_notices([row])
    differences = [(notice.title, "None", text or row.text), *([("Ended", "No", "Yes")] if ends_notice else [])]
    recipients = query_recipients(row) if sends_mail else query_recipients(row).none()
    notes = [_PUBLIC, f"People who get a mail: {recipients.count():,}."]
    impact = Impact(query_affected(row), notes, differences=differences)
    addresses: dict[UUID, list[str]] = {organization.pk: [] for organization, _, _ in impact.listed}
    listed = recipients.filter(memberships__organization__in=addresses).order_by("email")
    for key, address in listed.values_list("memberships__organization", "email"):
        addresses[key].append(address)
    return replace(impact, effects={key: ", ".join(found) for key, found in addresses.items()})
