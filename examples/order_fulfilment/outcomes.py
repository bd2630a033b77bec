"""The outcome of an order, computed from its facts."""

from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass
from enum import StrEnum
from typing import Any

from examples.order_fulfilment.ledger import Fact, LedgerEntry


class FinalState(StrEnum):
    """The two final states of the order process."""

    FULFILLED = "fulfilled"
    REFUSED = "refused"


FULFILLED_BY = {Fact.PAYMENT_RETRIEVED, Fact.SHIPPED, Fact.INVOICE_ISSUED, Fact.CUSTOMER_NOTIFIED}
REFUSED_BY = {Fact.STOCK_REFUSED, Fact.PAYMENT_REFUNDED, Fact.CUSTOMER_NOTIFIED}


@dataclass(frozen=True)
class OrderOutcome:
    """The result of a finished order."""

    order_id: str
    outcome: FinalState
    reason: str | None
    payment_attempts: int
    warehouse_reminded: bool
    seconds: float
    """From the first fact to the last one."""

    def to_json(self) -> dict[str, Any]:
        """Return the outcome as a JSON object, seconds rounded to milliseconds."""
        return asdict(self) | {"seconds": round(self.seconds, 3)}


def outcome_of(history: Sequence[LedgerEntry]) -> OrderOutcome | None:
    """Return the order's outcome, or None while it is in progress.

    The order process and the notification process are independent, so their facts can arrive in any order.
    """
    facts = {entry.fact for entry in history}
    if facts >= FULFILLED_BY:
        state, reason = FinalState.FULFILLED, None
    elif facts >= REFUSED_BY:
        state, reason = FinalState.REFUSED, "out of stock"
    else:
        return None
    return OrderOutcome(
        order_id=history[0].order_id,
        outcome=state,
        reason=reason,
        payment_attempts=2 if Fact.PAYMENT_FAILED in facts else 1,
        warehouse_reminded=Fact.WAREHOUSE_REMINDED in facts,
        seconds=(history[-1].happened_at - history[0].happened_at).total_seconds(),
    )


def summarize(outcomes: Iterable[OrderOutcome]) -> dict[str, int]:
    """Count the outcomes for the summary line."""
    results = list(outcomes)
    return {
        "orders": len(results),
        "fulfilled": sum(result.outcome is FinalState.FULFILLED for result in results),
        "refused": sum(result.outcome is FinalState.REFUSED for result in results),
        "payment_retried": sum(result.payment_attempts > 1 for result in results),
        "warehouse_reminded": sum(result.warehouse_reminded for result in results),
    }
