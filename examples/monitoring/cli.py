"""Watch both shops on the cluster of an env file. Exit status: 0 on success, 1 on failure, 2 on a usage error."""

import argparse
import os
import sys
from collections.abc import Sequence
from pathlib import Path

from examples.monitoring.carrier import deliver_parcels
from examples.monitoring.monitors import MONITORS, set_up_monitors, set_up_source
from examples.monitoring.view import View
from examples.order_choreography.cli import add_kafka_argument
from examples.order_choreography.shop import KafkaCallFailed
from examples.order_fulfilment.cli import DEFAULT_FOLDER
from examples.order_fulfilment.failures import SettingsInvalid, ShopError, UnknownOrder
from examples.order_fulfilment.ledger import FILE_NAME, Ledger

DEMO_CONSOLE = "http://localhost:8080"


def main(argv: Sequence[str] | None = None) -> int:
    """Run one command and return its exit status."""
    arguments = build_parser().parse_args(argv)
    try:
        arguments.handler(arguments, View())
    except ShopError as error:
        print(error, file=sys.stderr)
        return 2 if isinstance(error, SettingsInvalid) else 1
    return 0


def build_parser() -> argparse.ArgumentParser:
    """Return the parser. Each command sets `handler`."""
    parser = argparse.ArgumentParser(prog="python -m examples.monitoring", description=__doc__)
    subparsers = parser.add_subparsers(required=True, metavar="COMMAND")

    command = subparsers.add_parser("set-up", help="create both monitors, and their source if Kafka runs")
    add_kafka_argument(command)
    command.add_argument("--console", default=DEMO_CONSOLE, metavar="URL", help="for the link; default: %(default)s")
    command.set_defaults(handler=_set_up)

    command = subparsers.add_parser("deliver", help="as the carrier, deliver what the orchestrated shop has shipped")
    command.add_argument("--folder", type=Path, default=DEFAULT_FOLDER, help="where that shop keeps its ledger")
    command.set_defaults(handler=_deliver)
    return parser


def _set_up(arguments: argparse.Namespace, view: View) -> None:
    set_up_monitors(view)
    names = " and ".join(f"“{monitor['name']}”" for monitor in MONITORS)
    print(f"The cluster has the monitors {names}.")
    try:
        set_up_source(view, arguments.kafka)
    except KafkaCallFailed as error:
        print(f"Only the choreographed shop needs Kafka. For that shop, run this again. {error}", file=sys.stderr)
    else:
        print(f"It reads Kafka at {arguments.kafka}.")
    if cluster := os.environ.get("CAMUNDA_CLUSTER_ID"):
        print(f"See them at {arguments.console.rstrip('/')}/clusters/{cluster}/view/monitors")


def _deliver(arguments: argparse.Namespace, view: View) -> None:
    if not (arguments.folder / FILE_NAME).exists():
        raise UnknownOrder(f"{arguments.folder} has no ledger. Run examples.order_fulfilment first, or use --folder.")
    with Ledger(arguments.folder) as ledger:
        print(f"Parcels delivered: {deliver_parcels(view, ledger)}.")
