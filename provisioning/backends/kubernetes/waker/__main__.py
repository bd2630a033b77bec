"""Run the waker of the Kubernetes cluster that this process is in. charts/flowplane has its Deployment and rights."""

from __future__ import annotations

import argparse
import asyncio
import logging
import resource
import signal
from contextlib import suppress
from functools import partial
from pathlib import Path

from prometheus_client import CollectorRegistry, start_http_server

from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.client.connection import connect
from provisioning.backends.kubernetes.client.throttle import Throttle
from provisioning.backends.kubernetes.settings import RequestBudget
from provisioning.backends.kubernetes.waker.engines import Engines
from provisioning.backends.kubernetes.waker.headroom.keeper import HeadroomKeeper
from provisioning.backends.kubernetes.waker.headroom.plan import HeadroomSettings
from provisioning.backends.kubernetes.waker.holding import Holder
from provisioning.backends.kubernetes.waker.metrics import WakerCollector
from provisioning.backends.kubernetes.waker.pod_needs import Size
from provisioning.backends.kubernetes.waker.waking import Waking
from provisioning.backends.kubernetes.waker.watching import MAX_AGE_SECONDS, make_mirrors, measure_age_seconds

EDGE_PORT = 1080
METRICS_PORT = 9090


async def _run(options: argparse.Namespace) -> None:
    api = Api(partial(connect, options.kubeconfig), Throttle(RequestBudget()))
    engines = Engines()
    mirrors = make_mirrors(api, engines)
    holder = Holder(engines, options.max_held, lambda: measure_age_seconds(mirrors) < MAX_AGE_SECONDS)
    waking = Waking(api, engines)
    min_size = Size(options.headroom_pod_mib, options.headroom_pod_cpu_millis)
    settings = HeadroomSettings(options.namespace, options.headroom_percent, min_size, options.headroom_disk_mib)
    # With a request budget of its own, the creation of many placeholders delays no wake.
    headroom = HeadroomKeeper(Api(partial(connect, options.kubeconfig), Throttle(RequestBudget())), engines, settings)
    registry = CollectorRegistry()
    registry.register(WakerCollector(engines, holder, waking, headroom, mirrors))
    start_http_server(options.metrics_port, registry=registry)
    async with asyncio.TaskGroup() as tasks:
        for mirror in mirrors:
            tasks.create_task(mirror.run())
        for mirror in mirrors:
            await mirror.has_listed.wait()
        # The open port makes the pod ready, so it must not come before the lists.
        await asyncio.start_server(holder.serve, port=options.edge_port, backlog=1024)
        tasks.create_task(waking.run())
        await headroom.run()


def main() -> None:
    """Run until SIGTERM or SIGINT."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--namespace", required=True, help="where the placeholders and their PodTemplate are")
    parser.add_argument("--max-held", type=int, required=True, help="connections that may wait at once")
    parser.add_argument("--headroom-percent", type=int, required=True, help="of the sleepers, in each zone")
    parser.add_argument("--headroom-pod-mib", type=int, required=True, help="the least memory of a placeholder")
    parser.add_argument("--headroom-pod-cpu-millis", type=int, required=True, help="the least CPU of a placeholder")
    parser.add_argument("--headroom-disk-mib", type=int, required=True, help="the size of a placeholder's disk")
    parser.add_argument("--kubeconfig", type=Path, help="by default, the pod's ServiceAccount is used")
    parser.add_argument("--edge-port", type=int, default=EDGE_PORT)
    parser.add_argument("--metrics-port", type=int, default=METRICS_PORT)
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    # Each held connection is an open file, and some container runtimes begin with a limit of 1,024.
    _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))
    signal.signal(signal.SIGTERM, lambda *_: signal.raise_signal(signal.SIGINT))
    with suppress(KeyboardInterrupt):
        asyncio.run(_run(parser.parse_args()))


if __name__ == "__main__":
    main()
