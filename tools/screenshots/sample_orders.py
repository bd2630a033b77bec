"""Fills a cluster with orders of the example in every state, for the screenshots and the console's tests."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any
from uuid import uuid4

import requests

from embedded.errors import SetupError
from embedded.http_client import TIMEOUT_SECONDS, wait_for
from embedded.setup import CHECKOUT

if TYPE_CHECKING:
    from collections.abc import Mapping

MODELS = CHECKOUT / "examples" / "order_fulfilment"
PROVIDER_ERROR = "The payment provider answers 503"
CARRIER_ERROR = "The carrier has sent no tracking number"


class SampleShop:
    """Plays the shop and its workers step by step, through the engine's REST interface."""

    def __init__(self, variables: Mapping[str, str]) -> None:
        """Connect with the variables of a credential's environment file."""
        self._url = variables["ZEEBE_REST_ADDRESS"].rstrip("/")
        self._session = requests.Session()
        self._session.trust_env = False
        self._session.verify = variables["REQUESTS_CA_BUNDLE"]
        token = self._session.post(
            variables["ZEEBE_AUTHORIZATION_SERVER_URL"],
            data={"grant_type": "client_credentials", "audience": variables["ZEEBE_TOKEN_AUDIENCE"]},
            auth=(variables["ZEEBE_CLIENT_ID"], variables["ZEEBE_CLIENT_SECRET"]),
            timeout=TIMEOUT_SECONDS,
        ).json()["access_token"]
        self._session.headers["Authorization"] = f"Bearer {token}"
        topology = f"{self._url}/v2/topology"
        wait_for(lambda: self._session.get(topology).ok or None, seconds=60, what="The engine's answer")

    def fill(self) -> None:
        """Deploy the example, and leave its orders fulfilled, waiting, and with incidents."""
        self.deploy(*(path.read_bytes() for path in sorted(MODELS.glob("*.bpmn"))))
        for number in range(10_460, 10_490):
            self.place_order(str(number))
        self.work("retrieve-payment", "payments-1", 26)
        self.work("retrieve-payment", "payments-1", 4, failure=PROVIDER_ERROR)
        self.work("reserve-stock", "stock-1", 21)
        for number in range(10_460, 10_468):
            self.publish("order-shipped", str(number), {})
        self.work("issue-invoice", "billing-1", 6)
        self.work("issue-invoice", "billing-1", 2, failure=CARRIER_ERROR)
        self.work("notify-customer", "mail-1", 7)

    def deploy(self, *models: bytes, suffix: str = "bpmn") -> None:
        """Deploy files of one kind."""
        self._post("deployments", files=[("resources", (f"{i}.{suffix}", xml)) for i, xml in enumerate(models)])

    def start(self, process_id: str, **variables: Any) -> str:
        """Start an instance and return its key."""
        body = {"processDefinitionId": process_id, "variables": variables}
        return str(self._post("process-instances", json=body)["processInstanceKey"])

    def place_order(self, order_id: str) -> None:
        """Publish the message that starts an order."""
        order = {"id": order_id, "sku": "notebook", "quantity": 2, "currency": "EUR", "remindAfter": "PT4H"}
        self.publish("order-placed", order_id, {"order": order, "customer": "lea@example.com", "total": 24.8})

    def publish(self, name: str, key: str, variables: Mapping[str, Any]) -> None:
        """Publish a message that waits an hour for an instance."""
        message = {"name": name, "correlationKey": key, "variables": variables, "messageId": uuid4().hex}
        self._post("messages/publication", json={**message, "timeToLive": 3_600_000})

    def work(self, job_type: str, worker: str, count: int, failure: str = "") -> None:
        """Complete this many jobs, or with `failure` give each an incident."""
        poll = {"type": job_type, "worker": worker, "timeout": 60_000, "requestTimeout": 20_000}
        while count:
            jobs = self._post("jobs/activation", json={**poll, "maxJobsToActivate": count})["jobs"]
            if not jobs:
                raise SetupError(f"The engine has no job of the type {job_type}.")
            for job in jobs:
                outcome, body = ("failure", {"retries": 0, "errorMessage": failure}) if failure else ("completion", {})
                self._post(f"jobs/{job['jobKey']}/{outcome}", json=body)
            count -= len(jobs)

    def upload(self, file_name: str, content: bytes) -> None:
        """Store a document."""
        self._post("documents", files={"file": (file_name, content)})

    def send_events(self, events: list[dict[str, Any]]) -> None:
        """Send a batch of CloudEvents."""
        self._post("events", api="view/v1", json=events, headers={"Content-Type": "application/cloudevents-batch+json"})

    def _post(self, path: str, *, api: str = "v2", **content: Any) -> Any:
        response = self._session.post(f"{self._url}/{api}/{path}", timeout=TIMEOUT_SECONDS, **content)
        if not response.ok:
            raise SetupError(f"The engine refused {path}: {response.text}")
        return response.json() if response.content else None
