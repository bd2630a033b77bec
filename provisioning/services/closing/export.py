"""Exports an organization's or an account's rows.

The request's transaction has ended by then. Each page has its own, so that a slow reader keeps none open.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import partial
from itertools import chain
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet

from billing.documents.archive import write_documents
from billing.models import Invoice, Payment
from billing.pricing.declines import mask_failure_code
from common.zip_stream import stream_zip
from provisioning.domain.operator_notes import without_notes
from provisioning.services.closing.tables import ACCOUNT_TABLES, ORGANIZATION_TABLES, OwnedTable
from tenants.models import GroupMember, Membership, Organization, ScimUser, User
from tenants.models.organizations import IS_ACCOUNT_UNCONFIRMED
from tenants.scoping import scope

PAGE_ROWS = 2000


def stream_export(subject: Organization | User) -> Iterator[bytes]:
    """Return a ZIP file with JSON Lines for each table, and the invoices. The caller has checked the right to it."""
    if isinstance(subject, Organization):
        files = [(it.file, _read(it, it.rows_of(subject.pk), subject.pk, None)) for it in ORGANIZATION_TABLES]
    else:
        joined = list(subject.memberships.values_list("organization", flat=True))
        files = [(it.file, _read_account(it, subject.pk, joined)) for it in _list_account_tables(subject)]
    tables = ((name.replace(" ", "-"), records) for name, records in files if name)
    return stream_zip(chain(tables, _write_invoices(subject.pk) if isinstance(subject, Organization) else ()))


def _list_account_tables(user: User) -> Iterable[OwnedTable]:
    """An unconfirmed account keeps its mark after a removal, and its earlier holder can then export it."""
    if not user.unconfirmed_organization_ids:
        return ACCOUNT_TABLES
    return [replace(table, hidden=(*table.hidden, "source_address")) for table in ACCOUNT_TABLES]


def _write_invoices(organization_id: UUID) -> Iterator[tuple[str, Iterable[Any]]]:
    """Yield the files of the final invoices and credit notes."""
    enter_scope = partial(scope, organization_id=organization_id)
    with transaction.atomic():
        enter_scope()
        final = Invoice.objects.for_organization(organization_id).exclude(number="").order_by("number")
        invoice_ids = list(final.values_list("pk", flat=True))
    yield from write_documents(invoice_ids, enter_scope)


def _read_account(table: OwnedTable, user_id: UUID, joined: list[UUID]) -> Iterator[Any]:
    rows = table.rows_of(user_id)
    # A directory's entry outlives the membership, and its person can read it.
    if rows.model is ScimUser or not hasattr(rows.model, "organization"):
        yield from _read(table, rows, None, user_id)
        return
    # Row-level security shows one organization at a time.
    for organization_id in (None, *joined):
        yield from _read(table, rows.filter(organization=organization_id), organization_id, user_id)


def _read(table: OwnedTable, rows: QuerySet[Any], organization_id: UUID | None, user_id: UUID | None) -> Iterator[Any]:
    meta = rows.model._meta
    columns = [field.attname for field in meta.concrete_fields if field.name not in table.hidden]
    if rows.model is Membership:
        rows = rows.annotate(is_account_unconfirmed=IS_ACCOUNT_UNCONFIRMED)
        columns += ["user__email", "organization__name", "is_account_unconfirmed"]
    if rows.model is GroupMember:
        columns.append("group__name")
    rest = rows
    while True:
        with transaction.atomic():
            scope(organization_id=organization_id, user_id=user_id)
            page = list(rest.order_by("pk").values(*columns)[:PAGE_ROWS])
        if rows.model is Payment:
            page = [row | {"failure_code": mask_failure_code(row["failure_code"])} for row in page]
        yield from map(_for_team, page)
        if len(page) < PAGE_ROWS:
            return
        rest = rows.filter(pk__gt=page[-1][meta.pk.attname])


def _for_team(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _for_team(member) for key, member in value.items()}
    if isinstance(value, list):
        return [_for_team(item) for item in value]
    return without_notes(value) if isinstance(value, str) else value
