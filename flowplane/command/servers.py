"""The web and worker processes. `clock` and `watch` are management commands."""

from __future__ import annotations

import argparse
import os
from typing import NoReturn

from flowplane import ROOT
from flowplane.command import product

DEFAULT_BIND = "127.0.0.1:8000"


def web(name: str, arguments: list[str]) -> int:
    """Run Hypercorn with Flowplane's configuration."""
    parser = argparse.ArgumentParser(
        prog=name,
        description="Serve the console, the REST API, tokens and the operator site. Connect as flowplane_app.",
        epilog="Further options go to Hypercorn, such as --certfile, --keyfile and --workers.",
        allow_abbrev=False,
    )
    parser.add_argument(
        "-b",
        "--bind",
        action="append",
        type=_address,
        metavar="HOST:PORT",
        help=f"or unix:PATH; repeatable; default {DEFAULT_BIND}",
    )
    options, further = parser.parse_known_args(arguments)
    binds = [f"--bind={address}" for address in options.bind or [DEFAULT_BIND]]
    # With --workers, Hypercorn starts more interpreters. They must not import from the working directory.
    os.environ["PYTHONSAFEPATH"] = "1"
    with product.loaded():
        from hypercorn.__main__ import main

        # Hypercorn puts the application's folder on the path. Without one, that would be the working directory.
        return main(["--config", "python:config.hypercorn", *binds, *further, f"{ROOT}/config.asgi:application"])


def worker(name: str, arguments: list[str]) -> NoReturn:
    """Run a Celery worker with a pool of threads."""
    parser = argparse.ArgumentParser(
        prog=name,
        description="Reconcile clusters when notified. Connect as flowplane_system.",
        epilog="Further options go to `celery worker`, such as --loglevel.",
        allow_abbrev=False,
    )
    parser.add_argument("-c", "--concurrency", type=_positive, default=4, metavar="THREADS", help="default 4")
    options, further = parser.parse_known_args(arguments)
    argv = ["worker", "--pool", "threads", "--concurrency", str(options.concurrency), "--loglevel", "INFO"]
    argv += ["--without-gossip", "--without-mingle", "--without-heartbeat", *further]
    with product.loaded():
        # `app.worker_main` would discard the worker's exit status.
        from celery.bin.celery import celery

        celery.main(["--quiet", "--app", "config.celery", *argv], prog_name="celery")


def _address(text: str) -> str:
    host, _, port = text.rpartition(":")
    if not text.startswith(("unix:", "fd://")) and not (host and port.isdecimal() and int(port) <= 65535):
        raise argparse.ArgumentTypeError(f"{text!r} is not HOST:PORT or unix:PATH")
    return text


def _positive(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text!r} is not a whole number of at least 1")
    return int(text)
