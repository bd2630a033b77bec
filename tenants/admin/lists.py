"""Keeps the operator site's lists from reading whole tables."""

from __future__ import annotations

from functools import cached_property
from typing import Any

from django.contrib import admin
from django.contrib.admin.views.main import PAGE_VAR
from django.core.paginator import Paginator
from django.db.models import Field, Model, QuerySet
from django.http import HttpRequest

PAGES_AHEAD = 19
RECENT_ROWS = 2000


class LookaheadPaginator(Paginator):  # type: ignore[type-arg]
    """Counts rows only up to some pages after the requested one. Each later page counts further."""

    def __init__(self, request: HttpRequest, rows: QuerySet[Any], per_page: int) -> None:
        super().__init__(rows, per_page)
        page = request.GET.get(PAGE_VAR, "")[:9]
        self._rows, self._limit = rows, ((int(page) if page.isdecimal() else 1) + PAGES_AHEAD) * per_page

    @cached_property
    def count(self) -> int:
        """The number of rows, up to the limit."""
        return self._rows.order_by().values("pk")[: self._limit].count()

    @property
    def is_partial(self) -> bool:
        """Whether there may be more rows than `count`."""
        return self.count == self._limit


class RecentValuesFilter(admin.AllValuesFieldListFilter):
    """Offers the values of the list's first rows. Its address takes any other value too."""

    def __init__(
        self,
        field: Field[Any, Any],
        request: HttpRequest,
        params: dict[str, Any],
        model: type[Model],
        model_admin: Any,
        field_path: str,
    ) -> None:
        super().__init__(field, request, params, model, model_admin, field_path)
        recent = model._default_manager.order_by(model_admin.get_ordering(request)[0])[:RECENT_ROWS]
        choices: Any = sorted({*recent.values_list(field_path, flat=True), *request.GET.getlist(field_path)} - {""})
        self.lookup_choices = choices
