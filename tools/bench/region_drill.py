"""`make chaos NAME=region`: lose a local region under load, and recover it with one request to the operator API.

The region's engines are killed and its folder is taken away. Its backup store survives, and the other region has its
own. Each cluster has one client, which keeps its address and token, and starts an instance every second. Times count
from the loss, so they include noticing it.
"""

from __future__ import annotations

import argparse
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import grpc

from provisioning.backends.local.layout import RegionFolder
from provisioning.backends.local.record import find_running
from provisioning.domain.spec import ARCHIVE_INTERVAL_SECONDS
from tests.e2e.two_regions import TwoRegions, two_regions
from tests.provisioning.backends.ledger import retried
from tests.provisioning.backends.tokens import EngineClient
from tools.bench.support.formatting import describe_machine, format_median

GOAL_SECONDS = 120
LOAD_SECONDS = 1.5 * ARCHIVE_INTERVAL_SECONDS
TIMEOUT_SECONDS = 900


@dataclass
class DrillClient:
    """One cluster's client. `acknowledged` has the time of each instance's response, by its number."""

    engine: EngineClient
    acknowledged: dict[int, float] = field(default_factory=dict)
    lost_at: float = float("inf")

    def run(self) -> float:
        """Start instances until one that was sent after the loss succeeds. Return the seconds since the loss."""
        for number in range(TIMEOUT_SECONDS):
            is_after_loss = time.monotonic() > self.lost_at
            with suppress(grpc.RpcError):
                self.engine.create(number)
                if is_after_loss:
                    return time.monotonic() - self.lost_at
                self.acknowledged[number] = time.monotonic()
            time.sleep(1)
        raise TimeoutError("A cluster did not serve again.")

    def measure_loss(self) -> float:
        """Return the age of the oldest acknowledged instance that is gone."""
        kept = {number for number, _ in self.engine.activate(seconds=60)}
        return max((self.lost_at - at for number, at in self.acknowledged.items() if number not in kept), default=0.0)


def create_client(fleet: TwoRegions) -> DrillClient:
    """Create a production cluster with a process, and connect to it."""
    settings = {"plan_type": "micro", "stage": "prod"}
    created = fleet.team.create_cluster(**settings)
    fleet.team.wait_for_operation(created["operation"])
    variables = fleet.team.create_credential(created["cluster"]["id"])
    roots = Path(variables["GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"])
    engine = EngineClient(variables["ZEEBE_ADDRESS"], roots, fleet.access_token(variables))
    retried(engine.deploy)
    return DrillClient(engine)


def lose_region(region: RegionFolder) -> None:
    """Take the folder away first, or Flowplane would restart the engines."""
    records = [record for cluster in region.clusters() if (record := find_running(cluster.node(0)))]
    for record in records:
        record.process.signal(signal.SIGSTOP)
    region.engines.rename(region.path / "lost")
    for record in records:
        record.process.signal(signal.SIGKILL)


def main() -> None:
    """Run the drill and print its figures."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--clusters", type=int, default=20)
    clusters = parser.parse_args().clusters
    print(f"{clusters} clusters; {describe_machine()}", flush=True)
    with two_regions(port_blocks=clusters // 12 + 1) as fleet, ThreadPoolExecutor(clusters) as pool:
        clients = [create_client(fleet) for _ in range(clusters)]
        runs = [pool.submit(client.run) for client in clients]
        time.sleep(LOAD_SECONDS)
        lose_region(RegionFolder(fleet.home.region / "local"))
        for client in clients:
            client.lost_at = time.monotonic()
        fleet.declare_lost("local")
        print(f"declared lost after {time.monotonic() - clients[0].lost_at:.0f} s", flush=True)
        figures = [
            ("recovery time", [run.result() for run in runs], GOAL_SECONDS),
            ("lost seconds", [client.measure_loss() for client in clients], ARCHIVE_INTERVAL_SECONDS),
        ]
    for title, seconds, goal in figures:
        verdict = "met" if max(seconds) <= goal else f"missed by {max(seconds) - goal:.1f} s"
        print(f"{title}: {format_median(seconds, ' s')}; goal for every cluster {goal} s: {verdict}")
    print(f"goals met: {sum(max(seconds) <= goal for _, seconds, goal in figures)} of {len(figures)}")


if __name__ == "__main__":
    main()
