"""Command output: one JSON object per line, or plain text."""

import json
import sys
from collections.abc import Callable
from typing import Any, TextIO

from examples.order_fulfilment.ledger import Fact, LedgerEntry

FACT_MESSAGES = {
    Fact.PLACED: "was placed",
    Fact.PAYMENT_FAILED: "could not be paid; the engine will retry",
    Fact.PAYMENT_RETRIEVED: "is paid",
    Fact.PAYMENT_REFUNDED: "was refunded",
    Fact.STOCK_RESERVED: "has its goods reserved",
    Fact.STOCK_REFUSED: "is out of stock",
    Fact.WAREHOUSE_REMINDED: "is late; the warehouse was reminded",
    Fact.SHIPPED: "was shipped",
    Fact.INVOICE_ISSUED: "was invoiced",
    Fact.CUSTOMER_NOTIFIED: "had its customer notified",
}

Emit = Callable[..., None]


def emitter(*, pretty: bool, stream: TextIO | None = None) -> Emit:
    """Return a function `emit(event, **fields)` that prints one line and flushes it."""
    out = stream or sys.stdout

    def emit(event: str, **fields: Any) -> None:
        line = format_event(event, fields) if pretty else json.dumps({"event": event, **fields})
        print(line, file=out, flush=True)

    return emit


def progress_of(entry: LedgerEntry) -> dict[str, Any]:
    """Return the fields of a `progress` event."""
    return {
        "order_id": entry.order_id,
        "fact": entry.fact,
        "detail": entry.detail,
        "at": entry.happened_at.isoformat(),
    }


def format_event(event: str, fields: dict[str, Any]) -> str:
    """Format an event as plain text."""
    match event:
        case "deployed":
            return f"Deployed {fields['process']}, version {fields['version']}."
        case "working":
            return "The workers are running. Ctrl-C or SIGTERM stops them after their active jobs."
        case "progress":
            return f"  {fields['order_id']} {FACT_MESSAGES[fields['fact']]}."
        case "outcome":
            reason = f" ({fields['reason']})" if fields["reason"] else ""
            retried = " after a retried payment" if fields["payment_attempts"] > 1 else ""
            return f"* {fields['order_id']} {fields['outcome']}{reason}{retried}, {fields['seconds']:.1f} s."
        case "waiting":
            return f"* {fields['order_id']} is waiting for shipment. To ship it, run: ship {fields['order_id']}"
        case "summary":
            return (
                f"{fields['orders']} orders in {fields['seconds']:.1f} s: {fields['fulfilled']} fulfilled "
                f"({fields['payment_retried']} with a retried payment, {fields['warehouse_reminded']} late), "
                f"{fields['refused']} refused."
            )
        case "reconnecting" | "failed":
            return str(fields["message"])
        case _:
            raise ValueError(f"unknown event {event}")
