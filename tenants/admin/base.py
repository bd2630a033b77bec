"""Base classes of the operator site: permissions, audit events and confirmations."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any, ClassVar

from django.contrib import admin, messages
from django.contrib.admin.utils import unquote
from django.contrib.postgres.fields import ArrayField
from django.db.models import (
    PROTECT,
    BigIntegerField,
    DateField,
    DateTimeField,
    Field,
    IntegerField,
    ManyToOneRel,
    Model,
    QuerySet,
)
from django.forms import DateInput, Form, ModelForm, SplitDateTimeWidget
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.template.response import TemplateResponse

from common.errors import ControlPlaneError
from tenants import audit
from tenants.admin.display import page_of
from tenants.admin.forms import CommaListField, reword_labels
from tenants.admin.impact import CONFIRMATION_FIELD, Impact, differences_of, on_everyone, on_one
from tenants.admin.lists import LookaheadPaginator
from tenants.auth.operators import may_write, require_writer
from tenants.auth.operators import operator_of as operator_of
from tenants.repeats import SUBMISSION_FIELD
from tenants.typed_numbers import WholeNumberField

if TYPE_CHECKING:
    ModelAdmin = admin.ModelAdmin[Any]
    TabularInline = admin.TabularInline[Any, Any]
else:  # these classes are generic only in the type stubs
    ModelAdmin, TabularInline = admin.ModelAdmin, admin.TabularInline

WHOLE_NUMBER_OVERRIDES: dict[Any, Any] = {
    kind: {"form_class": WholeNumberField, "widget": WholeNumberField.widget}
    for kind in (IntegerField, BigIntegerField)
}


class _Unconfirmed(Exception):
    """Leaves Django's change view before it saves."""

    def __init__(self, impact: Impact) -> None:
        self.impact = impact


class OperatorAdmin(ModelAdmin):
    """An operator site page. Every operator can read it. A change needs a role, and is audited.

    A change that reaches organizations is shown and confirmed first.
    """

    may_add: ClassVar[bool] = False
    may_change: ClassVar[bool] = False
    may_delete: ClassVar[bool] = False
    list_per_page = 50
    show_full_result_count = False
    actions = None

    delete_confirmation_template = "admin/confirm_deletion.html"
    formfield_overrides: ClassVar = {
        **WHOLE_NUMBER_OVERRIDES,
        ArrayField: {"form_class": CommaListField},
        # The browser's own pickers replace Django's scripts.
        DateField: {"widget": DateInput({"type": "date"})},
        DateTimeField: {
            "widget": SplitDateTimeWidget(
                date_attrs={"type": "date", "aria-label": "Date"},
                time_attrs={"type": "time", "step": "1", "aria-label": "Time in UTC"},
            )
        },
    }

    def get_paginator(self, request: HttpRequest, queryset: Any, per_page: int, *_: Any, **__: Any) -> Any:
        """Page through a list without counting all of its rows. A search field's choices name their page otherwise."""
        if "field_name" in request.GET:
            return super().get_paginator(request, queryset, per_page)
        return LookaheadPaginator(request, queryset, per_page)

    def has_module_permission(self, request: HttpRequest) -> bool:
        """Allow every operator."""
        return self.admin_site.has_permission(request)

    def has_view_permission(self, request: HttpRequest, obj: Model | None = None) -> bool:
        """Allow every operator."""
        return self.admin_site.has_permission(request)

    def has_add_permission(self, request: HttpRequest) -> bool:
        """Allow operators if `may_add` is set."""
        return self.may_add and self._has_role(request, "add")

    def has_change_permission(self, request: HttpRequest, obj: Model | None = None) -> bool:
        """Allow operators if `may_change` is set."""
        return self.may_change and self._has_role(request, "change")

    def has_delete_permission(self, request: HttpRequest, obj: Model | None = None) -> bool:
        """Allow operators if `may_delete` is set and no other row depends on this one."""
        return self.may_delete and self._has_role(request, "delete") and not (obj and _is_referenced(obj))

    def _has_role(self, request: HttpRequest, verb: str) -> bool:
        url_name = f"{self.opts.app_label}_{self.opts.model_name}_{verb}"
        return self.admin_site.has_permission(request) and may_write(request, url_name)

    def formfield_for_dbfield(self, db_field: Field[Any, Any], request: HttpRequest, **kwargs: Any) -> Any:
        """Embed the initial value, so that a concurrent update is not mistaken for the operator's edit."""
        return super().formfield_for_dbfield(db_field, request, show_hidden_initial=True, **kwargs)

    def impact_of(self, row: Any, form: ModelForm[Any] | None) -> Impact | None:
        """Return whom saving this row reaches, or without a form deleting it. None needs no confirmation."""
        return on_one(row.organization_id) if getattr(row, "organization_id", None) else on_everyone()

    def save_form(self, request: HttpRequest, form: ModelForm[Any], change: bool) -> Any:
        """Interrupt a change whose impact the operator has not seen."""
        if (differences := differences_of(form)) and (impact := self.impact_of(form.instance, form)):
            impact = replace(impact, differences=[*differences, *impact.differences])
            if not impact.is_confirmed(request):
                raise _Unconfirmed(impact)
        return super().save_form(request, form, change)

    def changeform_view(
        self,
        request: HttpRequest,
        object_id: str | None = None,
        form_url: str = "",
        extra_context: dict[str, Any] | None = None,
    ) -> HttpResponse:
        """Ask for the confirmation that `save_form` needs."""
        try:
            return super().changeform_view(request, object_id, form_url, extra_context)
        except _Unconfirmed as unconfirmed:
            row = self.get_object(request, unquote(object_id)) if object_id else None
            title = f"{'Change' if row else 'Add'} {self.opts.verbose_name}"
            return self.show_impact(request, unconfirmed.impact, title=title, row=row)

    def render_change_form(self, request: HttpRequest, context: dict[str, Any], *args: Any, **kwargs: Any) -> Any:
        """Replace Django's stock labels."""
        reword_labels(context["adminform"].form)
        return super().render_change_form(request, context, *args, **kwargs)

    def render_delete_form(self, request: HttpRequest, context: dict[str, Any]) -> HttpResponse:
        """Add the impact to Django's confirmation."""
        return super().render_delete_form(request, context | {"impact": self.impact_of(context["object"], None)})

    def show_impact(self, request: HttpRequest, impact: Impact, *, title: str, row: Model | None) -> HttpResponse:
        """Return the page that shows an impact, and repeats the request with its confirmation."""
        own = (CONFIRMATION_FIELD, SUBMISSION_FIELD, "csrfmiddlewaretoken")
        repeated = [(name, value) for name, values in request.POST.lists() if name not in own for value in values]
        context = {
            "title": title,
            "subtitle": row and str(row),
            "impact": impact,
            "is_outdated": CONFIRMATION_FIELD in request.POST,
            "hidden": [*repeated, (CONFIRMATION_FIELD, impact.token)],
            "back": page_of(row) if row else request.get_full_path(),
        }
        return TemplateResponse(request, "admin/confirm.html", self.admin_site.each_context(request) | context)

    def save_model(self, request: HttpRequest, obj: Model, form: ModelForm[Any], change: bool) -> None:
        """Save only the fields that the operator changed, and audit their old and new values."""
        obj.save(update_fields=_changed_columns(obj, form) if change else None)
        if change:
            # Django later saves every many-to-many field that is still in `cleaned_data`.
            form.cleaned_data = {name: form.cleaned_data[name] for name in form.changed_data}
        verb = "changed" if change else "added"
        action = f"operator.{audit.kind_of(obj)}.{verb}"
        audit.record(operator_of(request), action=action, target=obj, changes=_changes(form))

    def delete_model(self, request: HttpRequest, obj: Model) -> None:
        """Record an audit event and delete the row."""
        action = f"operator.{audit.kind_of(obj)}.removed"
        audit.record(operator_of(request), action=action, target=obj, changes={"name": (str(obj), None)})
        super().delete_model(request, obj)

    def confirm(
        self,
        request: HttpRequest,
        row: Model,
        act: Callable[..., object],
        *,
        title: str,
        explanation: str,
        success: str,
        form_class: type[Form] = Form,
        next_page: str = "",
    ) -> HttpResponse:
        """Explain an action on GET. On POST, call `act` with the form's values and show any error it raises."""
        require_writer(request)
        form = form_class(request.POST if request.method == "POST" else None)
        if form.is_valid():
            try:
                act(**form.cleaned_data)
            except ControlPlaneError as error:
                form.add_error(None, error.message)
            else:
                messages.success(request, success)
                return redirect(next_page or page_of(row))
        context = {"title": title, "subtitle": str(row), "explanation": explanation, "form": form, "back": page_of(row)}
        return TemplateResponse(request, "admin/confirm.html", self.admin_site.each_context(request) | context)


class ChangeForm(ModelForm):  # type: ignore[type-arg]
    """Validates the row as `OperatorAdmin` will save it: the stored values plus the operator's changes."""

    def value_of(self, name: str) -> Any:
        """Return a field's value after saving. Use it in `clean`, while the instance has the stored values."""
        if name in self.cleaned_data and (self.instance._state.adding or name in self.changed_data):
            return self.cleaned_data[name]
        return self.initial.get(name) if name in self.fields else getattr(self.instance, name)

    def changes(self, *names: str) -> bool:
        """Return whether all of these fields are valid, and at least one gets a new value."""
        if any(name in self.errors for name in names):
            return False
        edited = (name for name in names if name in self.changed_data)
        return self.instance._state.adding or any(
            _normalize(self.cleaned_data[name]) != _normalize(self.initial.get(name)) for name in edited
        )

    def refuse(self, name: str, message: str) -> None:
        """Show an error at its field, or above the form if the field is read-only."""
        self.add_error(name if name in self.fields else None, message)


def _is_referenced(row: Model) -> bool:
    return any(
        relation.field.model._base_manager.filter(**{relation.field.name: row}).exists()
        for relation in row._meta.get_fields(include_hidden=True)
        if isinstance(relation, ManyToOneRel) and relation.on_delete is PROTECT
    )


def _changed_columns(row: Model, form: ModelForm[Any]) -> list[str]:
    columns = {field.name for field in row._meta.concrete_fields}
    return [name for name in form.changed_data if name in columns]


def _changes(form: ModelForm[Any]) -> Mapping[str, tuple[object, object]]:
    return {
        audit.key_of(form.instance, name): (_normalize(form.initial.get(name)), _normalize(form.cleaned_data.get(name)))
        for name in form.changed_data
    }


def _normalize(value: object) -> object:
    """Replace model instances with their primary keys, so that old and new values are comparable."""
    if isinstance(value, QuerySet | list | tuple):
        return [_normalize(item) for item in value]
    return value.pk if isinstance(value, Model) else value


class ReadOnlyInline(TabularInline):
    """Read-only child rows on their parent's page."""

    extra = 0
    can_delete = False

    def has_view_permission(self, request: HttpRequest, obj: Model | None = None) -> bool:
        """Allow viewing. The parent page has already checked access."""
        return True

    def has_add_permission(self, request: HttpRequest, obj: Model | None = None) -> bool:
        """Forbid adding rows."""
        return False

    def has_change_permission(self, request: HttpRequest, obj: Model | None = None) -> bool:
        """Forbid changing rows."""
        return False
