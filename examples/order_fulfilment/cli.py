"""Run the shop and print its events (see `output`). Exit status: 0 on success, 1 on failure, 2 on a usage error."""

import argparse
import asyncio
import logging
import secrets
import signal
from collections.abc import Coroutine, Sequence
from pathlib import Path
from typing import Any

from pyzeebe.errors import ZeebeError

from examples.order_fulfilment import commands
from examples.order_fulfilment.connection import explain_error
from examples.order_fulfilment.decisions import Dispatch
from examples.order_fulfilment.failures import EngineCallFailed, Interrupted, SettingsInvalid, ShopError, root_of
from examples.order_fulfilment.output import Emit, emitter
from examples.order_fulfilment.samples import MIN_ORDERS, make_order, make_orders

DEFAULT_FOLDER = Path("order-fulfilment-data")
DEFAULT_TIMEOUT_SECONDS = 120.0

CommandCoroutine = Coroutine[Any, Any, None]


def main(argv: Sequence[str] | None = None) -> int:
    """Run one command and return its exit status."""
    arguments = build_parser().parse_args(argv)
    logging.basicConfig(level=logging.WARNING, format="%(asctime)s %(levelname)s %(name)s: %(message)s")
    emit = emitter(pretty=arguments.pretty)
    try:
        asyncio.run(_until_signal(arguments.handler(arguments, emit), is_endless=arguments.is_endless))
    except (ExceptionGroup, ShopError, ZeebeError) as error:
        failure = _failure_of(error)
        emit("failed", code=failure.code, message=str(failure))
        return 2 if isinstance(failure, SettingsInvalid) else 1
    return 0


def build_parser() -> argparse.ArgumentParser:
    """Return the parser. Each command sets `handler`, which takes the arguments and returns a coroutine."""
    parser = argparse.ArgumentParser(prog="python -m examples.order_fulfilment", description=__doc__)
    parser.set_defaults(is_endless=False)
    parser.add_argument("--pretty", action="store_true", help="print plain text instead of JSON lines")
    parser.add_argument("--folder", type=Path, default=DEFAULT_FOLDER, help="where the shop keeps its ledger")
    parser.add_argument("--timeout", type=float, default=DEFAULT_TIMEOUT_SECONDS, metavar="SECONDS")
    subparsers = parser.add_subparsers(required=True, metavar="COMMAND")

    command = subparsers.add_parser("deploy", help="deploy the processes")
    command.set_defaults(handler=_deploy)

    command = subparsers.add_parser("work", help="run the workers until SIGTERM or Ctrl-C")
    command.set_defaults(handler=_work, is_endless=True)

    command = subparsers.add_parser("order", help="place orders and leave them to the workers")
    _add_order_arguments(command)
    command.set_defaults(handler=_order)

    command = subparsers.add_parser("run", help="deploy, place orders, and run the workers until all orders finish")
    _add_order_arguments(command)
    command.set_defaults(handler=_run)

    command = subparsers.add_parser("leave-waiting", help="leave one order waiting for its shipment in the engine")
    command.add_argument("order_id", nargs="?", metavar="ORDER_ID")
    command.set_defaults(handler=_leave_waiting)

    command = subparsers.add_parser("ship", help="ship waiting orders and run the workers until they finish")
    command.add_argument("order_ids", nargs="*", metavar="ORDER_ID", help="default: all that await manual shipment")
    command.set_defaults(handler=_ship)
    return parser


def _add_order_arguments(command: argparse.ArgumentParser) -> None:
    command.add_argument("--count", type=_order_count, default=5, help=f"how many orders, at least {MIN_ORDERS}")
    command.add_argument("--prefix", help="prefix of the order ids; placing the same id again has no effect")


def _order_count(text: str) -> int:
    count = int(text)
    if count < MIN_ORDERS:
        raise argparse.ArgumentTypeError(
            f"{count} is too few: at least {MIN_ORDERS} orders are needed to show every outcome"
        )
    return count


def _deploy(arguments: argparse.Namespace, emit: Emit) -> CommandCoroutine:
    return commands.deploy_processes(arguments.folder, emit)


def _work(arguments: argparse.Namespace, emit: Emit) -> CommandCoroutine:
    return commands.work_until_stopped(arguments.folder, emit)


def _order(arguments: argparse.Namespace, emit: Emit) -> CommandCoroutine:
    orders = make_orders(arguments.count, arguments.prefix or _new_prefix())
    return commands.place_orders(arguments.folder, orders, emit)


def _run(arguments: argparse.Namespace, emit: Emit) -> CommandCoroutine:
    orders = make_orders(arguments.count, arguments.prefix or _new_prefix())
    return commands.run_orders(arguments.folder, orders, arguments.timeout, emit)


def _leave_waiting(arguments: argparse.Namespace, emit: Emit) -> CommandCoroutine:
    order = make_order(arguments.order_id or f"{_new_prefix()}-waiting", dispatch=Dispatch.MANUAL)
    return commands.leave_waiting(arguments.folder, order, arguments.timeout, emit)


def _ship(arguments: argparse.Namespace, emit: Emit) -> CommandCoroutine:
    return commands.ship_orders(arguments.folder, arguments.order_ids, arguments.timeout, emit)


def _new_prefix() -> str:
    return f"order-{secrets.token_hex(3)}"


async def _until_signal(command: CommandCoroutine, *, is_endless: bool) -> None:
    """Run the command. A signal cancels it, and the workers finish their active jobs. Raises Interrupted."""
    task = asyncio.create_task(command)
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, task.cancel)
    try:
        await task
    except asyncio.CancelledError:
        if not is_endless:
            raise Interrupted("Stopped by a signal before the work was done. The engine keeps the orders.") from None


def _failure_of(error: Exception) -> ShopError:
    """Convert an expected error to a `ShopError`. Re-raise any other error."""
    root = root_of(error)
    if isinstance(root, ShopError):
        return root
    if isinstance(root, ZeebeError):
        return EngineCallFailed(explain_error(root))
    raise error
