"""A month's charges by resource, and how they are written as CSV."""

from __future__ import annotations

import csv
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal
from io import StringIO
from uuid import UUID

from billing.models import InvoiceLine
from billing.pricing.periods import Period

Cell = str | Decimal

# Where a spreadsheet may take text for a formula. One that is set to split at semicolons starts a cell there too.
_FORMULA_START = re.compile(r"""(?:^|(?<=;))(?=[\s"]*[-=+@－＝＋＠])""")


@dataclass(frozen=True, slots=True)
class ExportRow:
    """One resource's part of a line, or a whole line that concerns no resource."""

    line: InvoiceLine
    until: datetime
    amount: int
    quantity: int = 0
    resource_id: str = ""
    resource_name: str = ""
    region: str = ""


@dataclass(frozen=True, slots=True)
class ExportedMonth:
    """The lines of a month's invoice or, while it has none, of its statement up to `until`."""

    organization_id: UUID
    period: Period
    until: datetime
    currency: str
    seller_name: str
    buyer_name: str
    invoice_number: str
    lines: Sequence[InvoiceLine]

    def list_rows(self) -> Iterator[ExportRow]:
        """Yield rows whose amounts add up to the month's net amount."""
        for line in self.lines:
            until = min(line.until, self.until)
            if not line.shares:
                yield ExportRow(line, until, line.amount)
            for share in sorted(line.shares, key=lambda share: (share["name"], share["id"])):
                yield ExportRow(
                    line, until, share["amount"], share["quantity"], share["id"], share["name"], share["region"]
                )


def format_csv(columns: Sequence[str], rows: Iterable[Mapping[str, Cell]], *, has_header: bool = True) -> str:
    """Return a table by RFC 4180. An apostrophe keeps text that people chose from running as a formula."""
    text = StringIO()
    table = csv.DictWriter(text, columns)
    if has_header:
        table.writerow({column: _format_cell(column) for column in columns})
    table.writerows({column: _format_cell(cell) for column, cell in row.items()} for row in rows)
    return text.getvalue()


def _format_cell(cell: Cell) -> str:
    return f"{cell:f}" if isinstance(cell, Decimal) else _FORMULA_START.sub("'", cell)
