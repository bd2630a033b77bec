"""Run the waker of the Kubernetes cluster that this process is in. charts/flowplane has its Deployment and rights."""

from __future__ import annotations

import argparse
import asyncio
import logging
import resource
import signal
from contextlib import suppress
from functools import partial

from prometheus_client import CollectorRegistry, start_http_server

from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.client.connection import connect
from provisioning.backends.kubernetes.client.throttle import Throttle
from provisioning.backends.kubernetes.settings import RequestBudget
from provisioning.backends.kubernetes.waker.engines import Engines
from provisioning.backends.kubernetes.waker.holding import Holder
from provisioning.backends.kubernetes.waker.metrics import WakerCollector
from provisioning.backends.kubernetes.waker.waking import Waking, keep_headroom
from provisioning.backends.kubernetes.waker.watching import MAX_AGE_SECONDS, make_mirrors, measure_age_seconds

EDGE_PORT = 1080
METRICS_PORT = 9090


async def _run(options: argparse.Namespace) -> None:
    api = Api(partial(connect, None), Throttle(RequestBudget()))
    engines = Engines()
    mirrors = make_mirrors(api, engines)
    holder = Holder(engines, options.max_held, lambda: measure_age_seconds(mirrors) < MAX_AGE_SECONDS)
    waking = Waking(api, engines)
    registry = CollectorRegistry()
    registry.register(WakerCollector(engines, holder, waking, mirrors))
    start_http_server(METRICS_PORT, registry=registry)
    async with asyncio.TaskGroup() as tasks:
        for mirror in mirrors:
            tasks.create_task(mirror.run())
        for mirror in mirrors:
            await mirror.has_listed.wait()
        # The open port makes the pod ready, so it must not come before the lists.
        await asyncio.start_server(holder.serve, port=EDGE_PORT, backlog=1024)
        tasks.create_task(waking.run())
        await keep_headroom(
            api, engines, options.namespace, percent=options.headroom_percent, pod_mib=options.headroom_pod_mib
        )


def main() -> None:
    """Run until SIGTERM or SIGINT."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--namespace", required=True, help="where the Deployment `headroom` is")
    parser.add_argument("--max-held", type=int, required=True, help="connections that may wait at once")
    parser.add_argument("--headroom-percent", type=int, required=True, help="of the sleepers' memory")
    parser.add_argument("--headroom-pod-mib", type=int, required=True, help="the memory of one placeholder")
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    # Each held connection is an open file, and some container runtimes begin with a limit of 1,024.
    _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))
    signal.signal(signal.SIGTERM, lambda *_: signal.raise_signal(signal.SIGINT))
    with suppress(KeyboardInterrupt):
        asyncio.run(_run(parser.parse_args()))


if __name__ == "__main__":
    main()
