"""A month's charges as a plain table."""

from __future__ import annotations

from datetime import UTC

from billing.documents.download import CSV, Download
from billing.documents.exports import Cell, ExportedMonth, ExportRow
from billing.documents.wording import describe_rule
from billing.enums import Meter
from billing.pricing.descriptions import to_units
from billing.pricing.money import to_decimal
from billing.pricing.usage import UNITS

_COLUMNS = (
    *("Cluster", "Charge", "Quantity", "Unit", "Price", "Amount", "Currency"),
    *("From (UTC)", "Until (UTC)", "Region", "Cluster ID", "Invoice"),
)


def write_spreadsheet(month: ExportedMonth) -> Download:
    """Return one row for each cluster and charge."""
    text = month.format_table(_COLUMNS, lambda row: _describe_row(row, month))
    # Excel reads UTF-8 only after a byte order mark.
    return Download(f"usage-{month.period}.csv", f"{CSV}; charset=utf-8", text.encode("utf-8-sig"))


def _describe_row(row: ExportRow, month: ExportedMonth) -> dict[str, Cell]:
    line = row.line
    since, until = month.find_own_period(row)
    cells: dict[str, Cell] = {
        "Cluster": row.resource_name,
        "Charge": line.description,
        "Price": describe_rule(line, month.currency),
        "Amount": to_decimal(row.amount, month.currency),
        "Currency": month.currency,
        "From (UTC)": f"{since.astimezone(UTC):%Y-%m-%d %H:%M:%S}",
        "Until (UTC)": f"{until.astimezone(UTC):%Y-%m-%d %H:%M:%S}",
        "Region": row.region,
        "Cluster ID": row.resource_id,
        "Invoice": month.invoice_number,
    }
    if line.meter:
        meter = Meter(line.meter)
        cells |= {"Quantity": to_units(meter, row.quantity).normalize(), "Unit": UNITS[meter].plural}
    return cells
