"""Lets a source read marked records from a real Kafka, and go back to a time by REST and in the console."""

import asyncio
import json
import re

from embedded.http_client import wait_for
from tests.e2e.stack import POLL_SECONDS
from tests.kafka import send_records

CANARIES = ("topic", "record name", "record key", "record data", "record header", "condition", "unusable record")
_TIME = "2020-01-01T10:00"


def read_and_rewind(cluster, address, canaries):
    """Read one record that is taken, one that the condition leaves out and one that is unusable, three times."""
    customer, sources = cluster.customer, f"{cluster.path}/view/sources"
    topic, name, key = canaries["topic"], canaries["record name"], canaries["record key"]
    values = [json.dumps({"type": it, "note": canaries["record data"]}) for it in (name, canaries["condition"])]
    headers = [("note", canaries["record header"].encode())]
    asyncio.run(send_records(address, topic, [*values, canaries["unusable record"]], key=key, headers=headers))
    rule = {"name_from": "data.type", "correlation_key": "key", "condition": f'data.type != "{canaries["condition"]}"'}
    settings = {"kafka": {"bootstrap_servers": address, "tls": False}, "topics": [topic], "start": "earliest"}

    def repeat(method, path, body=None, until=lambda _: True):
        """The view does not answer while it starts or rewrites its files, and does not erase while it lags."""

        def send():
            response = customer.request(method, path, body)
            assert response.ok or response.status_code == 503, response.text
            return response.json() if response.ok and until(response.json()) else None

        return wait_for(send, seconds=180, what=path, min_pause=POLL_SECONDS)

    def wait_until_read(times):
        repeat("GET", source, until=lambda it: it["filtered_count"] == it["skipped_count"] == times)

    repeat("GET", sources)
    source = f"{sources}/{customer.api('POST', sources, {'kind': 'messages', 'message': rule, **settings})['id']}"
    wait_until_read(1)
    repeat("POST", f"{cluster.path}/view/erasures", {"business_key": key})
    rewind, target = f"{source}/rewind", {"to_time": f"{_TIME}:00Z"}

    preview = repeat("POST", f"{rewind}?dry_run=true", target, until=lambda it: it["is_complete"])
    assert preview["names"] == [{"name": name, "count": 1}]
    assert (preview["filtered_count"], preview["skipped_count"], preview["erased_count"]) == (1, 1, 1)
    assert customer.request("POST", rewind, target | {"preview_id": name}).status_code == 409
    customer.api("POST", rewind, target | {"preview_id": preview["preview_id"]})
    wait_until_read(2)

    page = customer.page(f"{rewind}?to_time={_TIME}")
    assert name in page
    assert "Erased data comes back" in page
    (preview_id,) = re.findall(r'name="preview_id" value="(.+?)"', page)
    assert customer.post_form(f"{rewind}?to_time={_TIME}", preview_id=preview_id)
    wait_until_read(3)
    assert topic in customer.page(sources)
