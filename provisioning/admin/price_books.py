"""The operator site's page for price books. It offers the sizes, which billing does not know."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.conf import settings
from django.contrib import admin, messages
from django.db.models import Model
from django.forms import ModelForm
from django.http import HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404, redirect
from django.urls import URLPattern, path
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString
from django.views.decorators.http import require_POST

from billing.models import Price, PriceBook
from billing.pricing.changes import NO_PRICES, PriceChange
from billing.pricing.descriptions import describe_prices
from billing.pricing.money import format_money
from billing.selectors.price_changes import estimate_months
from billing.selectors.terms import read_book
from billing.services.prices import price_books
from common.errors import ControlPlaneError
from provisioning.admin.price_book_forms import PriceBookForm, PriceForm, PriceFormSet
from provisioning.domain.placement import format_minute
from tenants.admin.base import WHOLE_NUMBER_OVERRIDES, OperatorAdmin, TabularInline, operator_of
from tenants.admin.display import page_of, yes_or_no
from tenants.admin.impact import Impact
from tenants.db_time import database_now
from tenants.models import Organization

_OWNER = ("plan", "organization", "currency")
_VALIDITY = ("valid_from", "valid_until")


class PriceInline(TabularInline):
    """A draft's prices. The book's page has already checked access."""

    model = Price
    form = PriceForm
    formset = PriceFormSet
    formfield_overrides = WHOLE_NUMBER_OVERRIDES
    fields = ("meter", "size", "above", "price", "per")
    ordering = ("meter", "size", "above")
    extra = 0

    def _allow(self, request: HttpRequest, obj: Model | None = None) -> bool:
        return True

    has_view_permission = has_add_permission = has_change_permission = has_delete_permission = _allow


@admin.register(PriceBook)
class PriceBookAdmin(OperatorAdmin):
    """Drafts can be edited and deleted. A published book can only be read and copied."""

    list_display = ("__str__", "valid_from", "valid_until", "fee", "minimum", "discount_percent")
    list_filter = ("plan", "currency")
    list_select_related = ("plan", "organization")
    search_fields = ("organization__name",)
    autocomplete_fields = ("organization",)
    ordering = ("plan", "-organization", "currency", "-version")
    form = PriceBookForm
    may_add = may_change = may_delete = True
    agreed = yes_or_no("is_agreed", "agreed with the organization")

    def has_change_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        """Allow it for drafts."""
        return not (obj and obj.published_at) and super().has_change_permission(request, obj)

    def has_delete_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        """Allow it for drafts."""
        return not (obj and obj.published_at) and super().has_delete_permission(request, obj)

    def impact_of(self, row: Any, form: ModelForm[Any] | None) -> None:
        """A draft reaches nobody."""

    def get_changeform_initial_data(self, request: HttpRequest) -> dict[str, Any]:
        """Suggest the default currency."""
        return {"currency": settings.BILLING_CURRENCY}

    def get_fields(self, request: HttpRequest, obj: PriceBook | None = None) -> tuple[str, ...]:
        """Show a published book in words, and a draft as a form."""
        if obj and obj.published_at:
            return (*_OWNER, "published_at", *_VALIDITY, "agreed", "fee", "minimum", "discount_percent", "price_list")
        return (*_OWNER, *_VALIDITY, "is_agreed", "monthly_fee", "commitment", "discount_percent")

    def get_readonly_fields(self, request: HttpRequest, obj: PriceBook | None = None) -> tuple[str, ...]:
        """Fix the currency, in whose minor unit the amounts are stored."""
        return ("currency", "published_at", "agreed", "fee", "minimum", "price_list") if obj else ()

    def get_inlines(self, request: HttpRequest, obj: PriceBook | None) -> Any:
        """Edit only a draft's prices."""
        return [] if obj and obj.published_at else [PriceInline]

    @admin.display(description="monthly fee")
    def fee(self, book: PriceBook) -> str:
        """Return the fee in major units."""
        return format_money(book.monthly_fee, book.currency)

    @admin.display(description="monthly minimum")
    def minimum(self, book: PriceBook) -> str:
        """Return the commitment in major units."""
        return format_money(book.commitment, book.currency)

    @admin.display(description="prices")
    def price_list(self, book: PriceBook) -> SafeString:
        """Return the prices as organizations read them."""
        if book.inherits_prices:
            return format_html("The fee and the prices of the plan {}, also after they change.", book.plan)
        rules = ((rule.title, rule.text) for rule in describe_prices(read_book(book), book.currency))
        rows = format_html_join("", '<tr><th scope="row">{}</th><td>{}</td></tr>', rules)
        return format_html("<table>{}</table>", rows)

    def get_urls(self) -> list[URLPattern]:
        """Add the actions ahead of Django's catch-all object URL."""
        wrap = self.admin_site.admin_view
        return [
            path("<uuid:book_id>/publish/", wrap(self.publish), name="billing_pricebook_publish"),
            path("<uuid:book_id>/copy/", wrap(require_POST(self.copy)), name="billing_pricebook_copy"),
            *super().get_urls(),
        ]

    def publish(self, request: HttpRequest, book_id: UUID) -> HttpResponse:
        """Publish a draft, once the operator has confirmed what it changes."""
        book = get_object_or_404(PriceBook.objects.select_for_update(no_key=True), pk=book_id)
        try:
            impact = _impact_of_publication(book)
            if not impact.is_confirmed(request):
                return self.show_impact(request, impact, title="Publish price book", row=book)
            price_books.publish_book(actor=operator_of(request), book_id=book_id)
        except ControlPlaneError as error:
            messages.error(request, error.message)
        else:
            messages.success(request, "The price book is published.")
        return redirect(page_of(book))

    def copy(self, request: HttpRequest, book_id: UUID) -> HttpResponse:
        """Draft a new version with this book's content."""
        book = get_object_or_404(PriceBook, pk=book_id)
        draft = price_books.draft_next_version(actor=operator_of(request), book_id=book.pk)
        messages.success(request, "This draft is a copy. It has no effect until you publish it.")
        return redirect(page_of(draft))


def _impact_of_publication(book: PriceBook) -> Impact:
    changes, announcements = price_books.preview_publication(book.pk)
    months = estimate_months(changes, now=database_now())

    def describe(old: int, new: int) -> str:
        return f"{format_money(new, book.currency)} a month instead of {format_money(old, book.currency)}"

    total = describe(sum(old for old, _ in months.values()), sum(new for _, new in months.values()))
    notes = [
        "Nobody can change or delete it afterwards. What has no price is free.",
        f"At this month’s pace, these organizations together pay {total}, before trials and coupons.",
    ]
    if price_books.is_only_discount(book):
        notes.append("This book is only a discount. It inherits the plan’s fee and prices, also after they change.")
    if any(not it.is_cancelled for it in announcements):
        notes.append("This raises prices. The organizations get a mail now, and a notification.")
    notes.extend(
        f"This cancels the increase of {format_minute(at)}. The organizations get a mail."
        for at in sorted({it.at for it in announcements if it.is_cancelled})
    )
    start = format_minute(book.valid_from) if book.valid_from else "now"
    end = f" until {format_minute(book.valid_until)}" if book.valid_until else ""
    # An organization with a discount of its own would hide a change of the plan's discount.
    change = next((it for it in changes.values() if it.after.id == book.pk), None) or _compare_with_latest(book)
    return Impact(
        Organization.objects.filter(pk__in=changes),
        notes,
        {key: describe(*months[key]) for key in sorted(months, key=lambda key: months[key][0] - months[key][1])},
        [("Price book", change.before.title or "None", f"{book}, from {start}{end}"), *change.differences],
    )


def _compare_with_latest(book: PriceBook) -> PriceChange:
    versions = PriceBook.objects.filter(plan=book.plan, organization=book.organization, currency=book.currency)
    latest = versions.exclude(version=None).order_by("version").last()
    return PriceChange(read_book(latest) if latest else NO_PRICES, read_book(book), book.currency)
