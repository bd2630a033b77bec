"""The shop's job handlers, one method per job type.

The engine delivers a job at least once: a worker may crash before it reports completion, or the report may be lost. So
each handler is idempotent. It records a fact that the ledger accepts only once, and derives new ids from the order id.
"""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import asdict
from typing import Any

import grpc
from pyzeebe import Job, JobController, ZeebeWorker
from pyzeebe.errors import BusinessError

from examples.order_fulfilment.decisions import Order, PaymentUnavailable, backoff_ms, decide_payment, is_in_stock
from examples.order_fulfilment.ledger import Fact, Ledger
from examples.order_fulfilment.retries import enable_retries

OUT_OF_STOCK = "OUT_OF_STOCK"  # the error code that the boundary event in the process catches

# How long the engine waits for an unresponsive worker. A poll that a shutdown interrupts may have activated jobs. They
# are redelivered after this time.
JOB_TIMEOUT_MS = 10_000

Handler = Callable[..., Awaitable[dict[str, Any]]]


class Services:
    """The shop's idempotent job handlers."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger

    def handlers(self) -> Mapping[str, Handler]:
        """Return the handler of each job type. pyzeebe fetches the variables that its parameters name."""
        return {
            "retrieve-payment": self.retrieve_payment,
            "refund-payment": self.refund_payment,
            "reserve-stock": self.reserve_stock,
            "remind-warehouse": self.remind_warehouse,
            "issue-invoice": self.issue_invoice,
            "notify-customer": self.notify_customer,
        }

    async def retrieve_payment(self, order: dict[str, Any]) -> dict[str, Any]:
        """Charge the customer. Raises PaymentUnavailable, which makes the engine retry."""
        placed = Order.from_variables(order)
        try:
            charge = decide_payment(placed, failed_before=self._ledger.has(placed.id, Fact.PAYMENT_FAILED))
        except PaymentUnavailable as failure:
            self._ledger.record(placed.id, Fact.PAYMENT_FAILED, reason=str(failure))
            raise
        self._ledger.record(placed.id, Fact.PAYMENT_RETRIEVED, **asdict(charge))
        return {"paymentId": charge.payment_id}

    async def refund_payment(self, order: dict[str, Any]) -> dict[str, Any]:
        """Refund the payment. This compensates `retrieve_payment`."""
        placed = Order.from_variables(order)
        self._ledger.record(placed.id, Fact.PAYMENT_REFUNDED, refund_id=f"refund-{placed.id}")
        return {}

    async def reserve_stock(self, order: dict[str, Any]) -> dict[str, Any]:
        """Reserve the goods. Raises BusinessError if they are out of stock, because a retry would not help."""
        placed = Order.from_variables(order)
        if not is_in_stock(placed):
            self._ledger.record(placed.id, Fact.STOCK_REFUSED, sku=placed.sku, quantity=placed.quantity)
            raise BusinessError(OUT_OF_STOCK, f"not enough of {placed.sku} for {placed.quantity}")
        # Store the whole order: the warehouse reads it from the ledger and never queries the engine.
        self._ledger.record(placed.id, Fact.STOCK_RESERVED, order=order)
        return {"reservationId": f"reservation-{placed.id}"}

    async def remind_warehouse(self, order: dict[str, Any]) -> dict[str, Any]:
        """Remind the warehouse that a parcel is late."""
        placed = Order.from_variables(order)
        self._ledger.record(placed.id, Fact.WAREHOUSE_REMINDED, after=placed.remind_after)
        return {}

    async def issue_invoice(self, order: dict[str, Any]) -> dict[str, Any]:
        """Issue the invoice for the shipped goods."""
        placed = Order.from_variables(order)
        self._ledger.record(placed.id, Fact.INVOICE_ISSUED, amount_minor=placed.amount_minor, currency=placed.currency)
        return {"invoiceId": f"invoice-{placed.id}"}

    async def notify_customer(self, order: dict[str, Any], news: str) -> dict[str, Any]:
        """Notify the customer of the order's outcome."""
        placed = Order.from_variables(order)
        self._ledger.record(placed.id, Fact.CUSTOMER_NOTIFIED, to=placed.customer, news=news)
        return {}


async def report_failure(error: Exception, job: Job, controller: JobController) -> None:
    """Report a failed job. The process handles a business error, and the engine retries any other."""
    if isinstance(error, BusinessError):
        await controller.set_error_status(str(error), error_code=error.error_code)
    else:
        message = f"{type(error).__name__}: {error}"
        await controller.set_failure_status(message, retry_back_off_ms=backoff_ms(job.retries))


def build_worker(channel: grpc.aio.Channel, ledger: Ledger) -> ZeebeWorker:
    """Return a worker for all job types; `work()` runs it and `stop()` lets it finish the jobs it holds."""
    worker = ZeebeWorker(
        channel,
        name="order-fulfilment",
        exception_handler=report_failure,
        poll_retry_delay=1,
        # pyzeebe never resets its count of connection errors, so any limit would eventually close the channel.
        max_connection_retries=-1,
    )
    for job_type, handler in Services(ledger).handlers().items():
        # pyzeebe's annotation is a union of sync and async that no type checker can solve for either.
        worker.task(job_type, timeout_ms=JOB_TIMEOUT_MS)(handler)  # type: ignore[arg-type]
    enable_retries(worker)
    return worker
