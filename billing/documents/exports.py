"""A month's charges by resource, and how they are written as CSV."""

from __future__ import annotations

import csv
import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from decimal import Decimal
from io import StringIO
from itertools import chain
from uuid import UUID

from billing.models import Invoice, InvoiceLine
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
class TimeInUse:
    """From a resource's first use of a meter and size in a month to its last."""

    meter: str
    size: str
    since: datetime
    until: datetime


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
    # By resource id. None leaves the column out, because programs may load these files into a table with fixed columns.
    tags: Mapping[str, Mapping[str, str]] | None = None
    # The invoice and the credit notes whose totals the rows must reach. Without any, they add up to the net amount.
    documents: Sequence[Invoice] = ()
    # By resource id.
    times_in_use: Mapping[str, Sequence[TimeInUse]] = field(default_factory=dict)

    def find_own_period(self, row: ExportRow) -> tuple[datetime, datetime]:
        """Return the part of a line's period in which the row's resource was in use."""
        line = row.line
        times = [
            it for it in self.times_in_use.get(row.resource_id, ()) if it.since < row.until and it.until > line.since
        ]
        # Instances are counted and not timed, so they get the time in which the resource used anything.
        times = [it for it in times if (it.meter, it.size) == (line.meter, line.size)] or times
        since = min((it.since for it in times), default=line.since)
        until = max((it.until for it in times), default=row.until)
        return max(since, line.since), min(until, row.until)

    def format_table(
        self,
        columns: Sequence[str],
        describe: Callable[[ExportRow], dict[str, Cell]],
        more: Iterable[Mapping[str, Cell]] = (),
    ) -> str:
        """Return the rows as CSV, and then `more`. The tags follow the `columns`, as a JSON object."""
        if self.tags is None:
            return format_csv(columns, chain(map(describe, self.list_rows()), more))
        # An apostrophe after a semicolon would change the tag, so JSON's own escape stands for it.
        cells = {key: json.dumps(it, ensure_ascii=False).replace(";", r"\u003b") for key, it in self.tags.items() if it}
        rows = (describe(row) | {"Tags": cells.get(row.resource_id, "")} for row in self.list_rows())
        return format_csv([*columns, "Tags"], chain(rows, more))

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
