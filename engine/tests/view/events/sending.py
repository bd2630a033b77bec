"""Makes outside events, and delivers them to a running node or to a view without one."""

import asyncio
import json
import secrets
from functools import partial
from itertools import count

from flowplane_engine.node.view_host.event_intake import EventIntake
from flowplane_engine.protocol.event_log import Appended
from flowplane_engine.protocol.messages import ClientRequest
from flowplane_engine.view.dispatch import count_events

from tests.waiting import wait_until


def event(event_id, kind="order.placed", source="shop", **members):
    return {"specversion": "1.0", "id": str(event_id), "source": source, "type": kind, **members}


def address_of(client):
    return client.http.base_url.copy_with(path="/view/v1/events")


def post(client, body, headers=None):
    """Send bytes, or anything else as JSON."""
    content = body if isinstance(body, bytes) else json.dumps(body).encode()
    return client.http.post(address_of(client), content=content, headers=headers)


def send(client, body, headers=None):
    """Repeat a request while the view starts, and return how many events were accepted and repeated."""
    (response,) = wait_until(lambda: [it for it in [post(client, body, headers)] if it.status_code != 503])
    assert response.status_code == 200, response.text
    return counts_of(response.json())


def counts_of(result):
    return result["accepted_count"], result["repeated_count"]


def to_question(body, scopes=None, headers=()):
    return ClientRequest("POST", "events", json.dumps(body).encode(), scopes, event_headers=headers)


def connect_intake(scenario):
    """Return an intake whose records go straight to a scenario's view."""
    view = scenario.view
    view.follower.progress.now = scenario.now
    stream, positions = secrets.token_hex(4), count(1)

    async def append(record):
        return Appended(stream, next(positions), record)

    return EventIntake(append, partial(count_events, view))


def deliver(scenario, body, **options):
    """Return the answer of a scenario's view."""
    return asyncio.run(connect_intake(scenario).receive(to_question(body, **options), scenario.now))


def create_key(client, name, token=None):
    """Return a new sender key's path and secret."""
    wait_until(lambda: client.request("GET", "sender-keys", token=token).is_success)
    key = client.request("POST", "sender-keys", json={"name": name}, token=token).json()
    return f"sender-keys/{key['id']}", key["secret"]


def wait_for_status(client, key, status):
    """Send an empty batch with a sender key until it gets this status."""
    return wait_until(lambda: (it := post(client, [], {"authorization": key})).status_code == status and it)
