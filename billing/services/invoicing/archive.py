"""The seller's copies of a month's documents."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain
from uuid import UUID

from billing.documents.archive import write_documents
from billing.documents.journal import JournalEntry, write_journal
from billing.pricing.periods import Period
from billing.selectors.journal import list_entries
from common.zip_stream import stream_zip
from tenants.actor import Actor
from tenants.roles import OperatorRole
from tenants.scoping import as_system
from tenants.services.downloads import stream_while_permitted


def stream_month(*, actor: Actor, period: Period, prefers_xml: bool) -> Iterator[bytes]:
    """Return a ZIP file with a month's journal, and exactly the documents in it. Raises `NotPermitted`."""
    _authorize(actor)
    invoice_ids: list[UUID] = []

    def note_document(entry: JournalEntry) -> JournalEntry:
        if not entry.method:
            invoice_ids.append(entry.document.pk)
        return entry

    journal = write_journal(period, map(note_document, list_entries(period)))
    files = chain([(journal.name, journal.content)], write_documents(invoice_ids, as_system, prefers_xml=prefers_xml))
    return stream_while_permitted(actor=actor, parts=stream_zip(files), authorize=_authorize)


def _authorize(actor: Actor) -> None:
    actor.require_role(OperatorRole.VIEWER)
