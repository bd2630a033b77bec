"""One installation for all pairs. Each pair has its own regions and stores, and so its own faults and alerts."""

from __future__ import annotations

import json
import os
import subprocess
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
import requests

from embedded.machine import Machine
from engine.tests.servers.relay import Relay
from provisioning.backends.engine.stores.store import BackupStore, StoreClient
from tests.e2e.clusters import LATER_RELEASES
from tests.e2e.conftest import later_releases
from tests.e2e.two_regions import TwoRegions, two_regions
from tests.pairs.alerts import find_alerts
from tests.pairs.evidence import LASTING_FAULT
from tools.scratch import free_port

SCRAPE_SECONDS = 5
# Larger than a region reserves for three nodes. Only the files on it take memory.
DISK_SIZE = "8g"
_SET_UP = """
from django.core.management import call_command
from provisioning.models import Size
for slug in regions:
    call_command("bootstrap", local_region=slug)
Size.objects.create(
    slug="resilient-768", name="More memory", nodes=3, partitions=3, replication_factor=3, memory_mib=768, disk_mib=1024
)
"""
# A cluster that is older than the first look at its region's settings counts as not compared with them.
_AWAIT_SETTINGS = """
from embedded.http_client import wait_for
from provisioning.models import Region
unseen = Region.objects.filter(slug__in=regions, settings_changed_at=None)
wait_for(lambda unseen=unseen: not unseen.exists(), seconds=180, what="The regions' settings")
"""


@dataclass(frozen=True)
class Pair:
    """A cell of the table."""

    operation: str
    fault: str

    def __str__(self) -> str:
        return f"{self.operation}-{self.fault}"

    @property
    def regions(self) -> list[str]:
        """The cluster's first region, and the target if it moves."""
        slug = str(self).replace("_", "-")
        return [slug, f"{slug}-target"] if self.operation == "move" else [slug]

    @property
    def has_fault_first(self) -> bool:
        """A deletion, and any use of the store outside a move, is over too soon to be hit after the request."""
        if self.fault == "store_down":
            return self.operation != "move"
        return self.operation == "deletion" and self.fault != "killed_worker"

    @property
    def size(self) -> str:
        """A single node has its own way to upgrade and to back up, so it gets the faults that need no replicas."""
        needs_replicas = self.fault in ("one_folder", "two_folders", "hung_node", LASTING_FAULT)
        is_single = self.operation in ("upgrade", "backup", "deletion") and not needs_replicas
        return "small" if is_single or self.operation == "growth" else "resilient"


class StoreRoute:
    """A region's own address for the backup store, which refuses connections while it is closed."""

    def __init__(self, store_port: int) -> None:
        self.address = f"127.0.0.1:{free_port()}"
        self._target = f"127.0.0.1:{store_port}"
        self._relay = ExitStack()

    def open(self) -> None:
        self._relay.enter_context(Relay(self.address, self._target))

    def close(self) -> None:
        self._relay.close()


class Installation:
    """The running product, with a scraper that all pairs share."""

    def __init__(self, stack: TwoRegions, routes: dict[str, StoreRoute]) -> None:
        self.stack = stack
        self.routes = routes
        self.worker_lock = threading.Lock()
        self._scrape_lock = threading.Lock()
        self._next_scrape_at = 0.0
        self._alerts = find_alerts("")

    def read_alerts(self, pair: Pair) -> frozenset[str]:
        with self._scrape_lock:
            if time.monotonic() >= self._next_scrape_at:
                response = requests.get(f"{self.stack.public_url}/metrics", timeout=60)
                response.raise_for_status()
                self._alerts = find_alerts(response.text)
                self._next_scrape_at = time.monotonic() + SCRAPE_SECONDS
            return frozenset(alert for region in pair.regions for alert in self._alerts[region])


@contextmanager
def _own_disk(folder: Path) -> Iterator[None]:
    assert os.geteuid() == 0, "A full disk needs root. Leave it out with ARGS='-k \"not disk_full\"'."
    folder.mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_SIZE},mode=755", "flowplane-test", folder], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", folder], check=True)


@contextmanager
def installation_for(pairs: Sequence[Pair]) -> Iterator[Installation]:
    regions = [region for pair in pairs for region in pair.regions]
    routes: dict[str, StoreRoute] = {}
    stores: dict[str, dict[str, str]] = {}

    @contextmanager
    def configure(machine: Machine) -> Iterator[None]:
        stores.update(json.loads(os.environ["FLOWPLANE_REGION_STORES"]))
        with later_releases(machine), pytest.MonkeyPatch.context() as patch, ExitStack() as cleanup:
            for pair in pairs:
                if pair.fault == "disk_full":
                    cleanup.enter_context(_own_disk(machine.home.region / pair.regions[0]))
            for region in regions:
                stores[region] = stores["second"] | {"bucket": region}
            for region in (pair.regions[0] for pair in pairs if pair.fault == "store_down"):
                routes[region] = StoreRoute(machine.ports.store)
                routes[region].open()
                cleanup.callback(routes[region].close)
                stores[region]["endpoint"] = f"http://{routes[region].address}"
            patch.setenv("FLOWPLANE_REGION_STORES", json.dumps(stores))
            yield

    with two_regions(port_blocks=3, configure=configure) as stack:
        for region in regions:
            StoreClient(BackupStore(**stores[region])).ensure_bucket()
        stack.manage("owner", "shell", "-c", f"regions = {regions!r}{_SET_UP}{LATER_RELEASES}")
        stack.manage("owner", "shell", "-c", f"regions = {regions!r}{_AWAIT_SETTINGS}")
        yield Installation(stack, routes)
