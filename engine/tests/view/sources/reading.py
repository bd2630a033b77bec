"""Creates sources in a running node, and records for them."""

import asyncio
import json

from tests.node.rest.client import result_of
from tests.view.client import ViewClient

from tests.waiting import wait_until

OPTIONS = "--view", "yes", "--alert-delay", "1", "--webhook-networks", "127.0.0.0/8"


def event(event_id, source="shop", kind="order.placed", **members):
    """Return a record's value in structured mode."""
    return json.dumps({"specversion": "1.0", "id": str(event_id), "source": source, "type": kind, **members}).encode()


class SourceClient(ViewClient):
    def __init__(self, node, kafka):
        super().__init__(node.port, retries=True)
        self._node, self._kafka = node, {"bootstrap_servers": kafka.address, "tls": False}

    def try_to_add(self, *topics, **members):
        self.ask("sources")
        body = {"kind": "messages" if "message" in members else "events", "kafka": self._kafka, "topics": topics}
        return self.request("POST", "sources", json=body | members)

    def add(self, *topics, **members):
        """Create a source, and return its id."""
        return result_of(self.try_to_add(*topics, **members))["id"]

    def wait_for(self, source_id, **expected):
        """Return a source as soon as it has these members."""

        def find():
            return next(it for it in self.ask("sources")["items"] if it["id"] == source_id)

        def has_members():
            source = find()
            return expected.items() <= source.items() and source

        return wait_until(has_members, lambda: (find(), self._node.errors), seconds=100)

    def delete_all(self):
        for source in self.ask("sources")["items"]:
            result_of(self.request("DELETE", f"sources/{source['id']}"))


def administer(kafka, method, argument):
    async def call():
        async with kafka.admin() as admin:
            await getattr(admin, method)(argument)

    asyncio.run(call())
