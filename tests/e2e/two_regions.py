"""The whole product with the local regions `local` and `second`, each with its own bucket."""

import json
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Any

import pytest
import requests

from embedded import store
from embedded.http_client import wait_for
from embedded.keyring import secret_file
from embedded.machine import Machine, running
from embedded.supervision import Supervisor
from provisioning.backends.engine.stores.store import BackupStore, StoreClient
from tests.e2e.stack import POLL_SECONDS, TIMEOUT_SECONDS, Stack, temporary_machine
from tools.scratch import reserve_ports

SECOND_BUCKET = "second-backups"
MAKE_TOKEN = """
from billing.models import Plan
from tenants.actor import Actor, PrincipalKind
from tenants.models import User
from tenants.roles import OperatorRole
from tenants.services.operator.operator_tokens import create_token
Plan.objects.update(max_clusters=100, max_memory_mib=None)
user = User.objects.get(is_staff=True)
actor = Actor(PrincipalKind.OPERATOR, str(user.pk), user.email, operator_roles=frozenset(OperatorRole))
print(create_token(actor=actor, name="regions", roles=["fleet"], days=1))
"""


class TwoRegions(Stack):
    """`team` is a customer who is also an operator."""

    def __init__(self, machine: Machine, supervisor: Supervisor) -> None:
        super().__init__(machine, supervisor)
        self.manage("owner", "bootstrap", "--local-region", "second")
        self.team = self.operator()
        self._token = self.manage("owner", "shell", "-c", MAKE_TOKEN).split()[-1]

    def operate(self, path: str, **body: str) -> Any:
        """Call the operator API."""
        url, headers = f"{self.public_url}/api/v1/operator/{path}", {"Authorization": f"Bearer {self._token}"}
        response = requests.request("POST" if body else "GET", url, json=body or None, headers=headers, timeout=60)
        assert response.ok, response.text
        return response.json()

    def declare_lost(self, slug: str) -> None:
        """Declare a region lost as soon as Flowplane has noticed its silence."""
        wait_for(
            lambda: self.operate(f"regions/{slug}")["unreachable_since"],
            seconds=TIMEOUT_SECONDS,
            what="Silence",
            min_pause=POLL_SECONDS,
        )
        self.operate(f"regions/{slug}/declare-lost", reason="A drill.")


@contextmanager
def two_regions(
    port_blocks: int = 1, configure: Callable[[Machine], AbstractContextManager[object]] = nullcontext
) -> Iterator[TwoRegions]:
    """Run the product. `configure` surrounds that run, and may change the environment for it."""
    with temporary_machine() as machine, pytest.MonkeyPatch.context() as patch:
        second: dict[str, Any] = {
            "endpoint": f"http://127.0.0.1:{machine.ports.store}",
            "region": store.REGION,
            "bucket": SECOND_BUCKET,
            "access_key": store.ACCESS_KEY,
            "secret_key": secret_file(machine.home, "backup_s3_secret_key").read_text(),
        }
        patch.setenv("FLOWPLANE_REGION_STORES", json.dumps({"second": second}))
        patch.setenv("FLOWPLANE_ENGINE_MEMORY_MB", "16384")
        blocks = [reserve_ports() for _ in range(port_blocks)]
        patch.setenv("FLOWPLANE_ENGINE_PORTS", f"{blocks[0][0]}-{blocks[-1][-1]}")
        with configure(machine), running(machine, lambda _title: nullcontext()) as supervisor:
            StoreClient(BackupStore(**second)).ensure_bucket()
            yield TwoRegions(machine, supervisor)
