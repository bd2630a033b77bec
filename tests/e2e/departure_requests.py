"""Sends canaries through a rename, the reuse of an address, and a departure."""

from uuid import uuid4

import requests

from embedded.http_client import wait_for
from tests.views import TASK_MODEL


def rename_and_leave(stack, customer, cluster_id, shop, text):
    """The task ends, because a running instance would change what the test counts."""
    view, me = f"/clusters/{cluster_id}/view", customer.api("GET", "/me")
    leaver = stack.customer()
    address = leaver.api("GET", "/me")["label"]
    send = _connect_directory(stack, customer, me["organization_id"])
    entry = f"/{send('POST', '', address).json()['id']}"
    leaver.post_form("/organizations/switch", organization=me["organization_id"])
    key = leaver.api("POST", f"{view}/sender-keys", {"name": text})["id"]
    shop.deploy(TASK_MODEL.format(process_id="marked-task", name=text, kind="").encode())
    instance = shop.start("marked-task", assignee=address, groups=[text], users=[address, text])

    def find():
        return next(
            (it for it in customer.api("GET", f"{view}/tasks")["items"] if it["instance_key"] == instance), None
        )

    task = f"{view}/tasks/{wait_for(find, seconds=60, what='The task')['key']}"
    send("PUT", entry, f"new-{address}")
    send("POST", "", address)
    send("DELETE", entry, address)
    departure = f"/departures/{customer.api('GET', '/departures')['items'][0]['id']}"
    assert key in customer.page(departure)
    (own,) = (it["id"] for it in customer.api("GET", "/members")["items"] if it["role"] == "owner")
    # The response to a request with a key is stored.
    body, headers = {"successor_id": own, "keeps_credentials": False}, {"Idempotency-Key": uuid4().hex}
    assert customer.request("POST", f"{departure}/settlement", body, headers).json() == {"leftovers": []}
    assert customer.api("GET", task)["candidate_users"] == [me["label"], text]
    customer.api("POST", f"{task}/completion", {})


def _connect_directory(stack, customer, organization_id):
    with stack.superuser() as database:
        database.execute(
            "INSERT INTO tenants_domain (id, organization_id, name, verified_at) VALUES (%s, %s, 'example.com', now())",
            [uuid4(), organization_id],
        )
    token = customer.api("POST", "/scim-tokens", {"name": "Directory", "role": "admin"})["token"]

    def send(method, path, name):
        body = {"schemas": ["urn:ietf:params:scim:schemas:core:2.0:User"], "userName": name}
        url, headers = f"{stack.public_url}/scim/v2/Users{path}", {"Authorization": f"Bearer {token}"}
        response = requests.request(method, url, json=body, headers=headers, timeout=60)
        assert response.ok, response.text
        return response

    return send
