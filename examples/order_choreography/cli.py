"""Place orders, and run the services until all orders finish. Exit status: 0 on success, 1 on failure, 2 on misuse."""

import argparse
import asyncio
import logging
import secrets
import sys
import time
from collections.abc import Sequence
from pathlib import Path

from examples.order_choreography.shop import LOST_EVENT, Shop
from examples.order_fulfilment.decisions import Order
from examples.order_fulfilment.failures import OrdersTimedOut, ShopError
from examples.order_fulfilment.ledger import Ledger
from examples.order_fulfilment.outcomes import outcome_of, summarize
from examples.order_fulfilment.output import emitter
from examples.order_fulfilment.samples import MIN_ORDERS, make_orders

DEFAULT_KAFKA = "127.0.0.1:9092"
DEFAULT_FOLDER = Path("order-choreography-data")
TIMEOUT_SECONDS = 120


def main(argv: Sequence[str] | None = None) -> int:
    """Run the shop and return the exit status."""
    parser = build_parser()
    arguments = parser.parse_args(argv)
    if arguments.count < MIN_ORDERS:
        parser.error(f"at least {MIN_ORDERS} orders are needed to show every outcome")
    logging.basicConfig(level=logging.WARNING, format="%(levelname)s %(name)s: %(message)s")
    try:
        with Ledger(arguments.folder) as ledger:
            _run(arguments, ledger)
    except ShopError as error:
        print(error, file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("Stopped before the work was done. Kafka keeps the events for the next run.", file=sys.stderr)
        return 1
    return 0


def build_parser() -> argparse.ArgumentParser:
    """Return the parser."""
    parser = argparse.ArgumentParser(prog="python -m examples.order_choreography", description=__doc__)
    add_kafka_argument(parser)
    parser.add_argument("--folder", type=Path, default=DEFAULT_FOLDER, help="where the shop keeps its ledger")
    parser.add_argument("--count", type=int, default=5, help=f"how many orders, at least {MIN_ORDERS}")
    parser.add_argument("--prefix", default=f"order-{secrets.token_hex(3)}", help="prefix of the order ids")
    parser.add_argument("--lose-event", action="store_true", help=f"the first order loses its {LOST_EVENT}")
    return parser


def add_kafka_argument(parser: argparse.ArgumentParser) -> None:
    """Add the option that says where Kafka is."""
    parser.add_argument(
        "--kafka", type=_address, default=DEFAULT_KAFKA, metavar="HOST:PORT", help="default: %(default)s"
    )


def _address(text: str) -> str:
    host, _, port = text.strip().rpartition("://")[2].rpartition(":")
    if not host or not port.isdecimal():
        raise argparse.ArgumentTypeError(f"{text!r} is not an address such as {DEFAULT_KAFKA}")
    return f"{host}:{port}"


def _run(arguments: argparse.Namespace, ledger: Ledger) -> None:
    started, emit = time.monotonic(), emitter(pretty=True)
    orders = make_orders(arguments.count, arguments.prefix)
    losing = [orders[0].id] if arguments.lose_event else []
    asyncio.run(_run_in_time(arguments.kafka, ledger, orders, losing))
    outcomes = [outcome for order in orders if (outcome := outcome_of(ledger.history(order.id)))]
    for outcome in outcomes:
        emit("outcome", **outcome.to_json())
    for order_id in losing:
        print(f"* {order_id} was shipped, but the event was lost. No service will notice.")
    emit("summary", **summarize(outcomes), seconds=time.monotonic() - started)


async def _run_in_time(address: str, ledger: Ledger, orders: Sequence[Order], losing: Sequence[str]) -> None:
    shop = Shop(address, ledger, losing)
    try:
        await asyncio.wait_for(shop.run(orders), TIMEOUT_SECONDS)
    except TimeoutError:
        names = ", ".join(order.id for order in orders if not shop.has_come_to_rest(order))
        raise OrdersTimedOut(f"Did not finish within {TIMEOUT_SECONDS} s: {names}. Run one shop at a time.") from None
