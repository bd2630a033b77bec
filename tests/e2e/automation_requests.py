"""A webhook and a trust rule against the running product."""

import json
from contextlib import contextmanager

from embedded.http_client import wait_for
from tenants.services.webhooks.outbox import Event
from tests.automation import RULE, outside_token
from tests.e2e.stack import topology
from tests.receiver import serve


@contextmanager
def receive_events(customer):
    """Yield a list that gets the verified messages after the block, in which a backup must complete."""
    with serve() as receiver:
        webhook = customer.api("POST", "/webhooks", {"name": "all", "url": receiver.url, "events": list(Event)})
        chunks = []

        def verify(_handler):
            # At once, because a signature expires.
            chunks.append(("a webhook", json.dumps(receiver.messages(webhook["secret"])).encode()))
            receiver.requests.clear()

        receiver.answers["/"] = verify
        yield chunks
        wait_for(lambda: "backup.completed" in str(chunks) or None, seconds=60, what="The backup's event")
        customer.api("PATCH", f"/webhooks/{webhook['id']}", {"is_paused": True})


def connect_without_secret(stack, customer, cluster_id, variables):
    """Reach the engine with another issuer's token, and return that."""
    path = f"/clusters/{cluster_id}/credentials"
    (credential,) = customer.api("GET", path)["items"]
    rule = customer.api("POST", f"{path}/{credential['id']}/trust-rules", RULE)
    token = outside_token(aud=rule["audience"])
    assert topology(variables, stack.access_token({**variables, "ZEEBE_CLIENT_SECRET": token})).brokers
    return token
