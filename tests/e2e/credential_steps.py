"""What a cluster's credential can do at its engine: settings, open calls, and the end of both."""

import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import pytest
import requests
from pyzeebe.proto import gateway_pb2, gateway_pb2_grpc

from embedded.http_client import wait_for


def ask_engine(variables, token, method, path, body=None):
    url, headers = f"https://{variables['ZEEBE_ADDRESS']}/{path}", {"Authorization": f"Bearer {token}"}
    return requests.request(
        method, url, json=body, headers=headers, verify=variables["REQUESTS_CA_BUNDLE"], timeout=150
    )


def await_events(customer, client_name, count):
    """Return a credential's audit events, once there are this many."""

    def find():
        events = [it for it in customer.api("GET", "/audit-events")["items"] if client_name in str(it["actor"])]
        return events if len(events) >= count else None

    return wait_for(find, seconds=120, what="The audit events")


def check_open_calls_end(variables, token, revoke):
    """Revoke while a job stream and both kinds of long poll wait, and print how long they went on."""
    trust = grpc.ssl_channel_credentials(Path(variables["GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"]).read_bytes())
    job = {"type": "never", "worker": "waiting", "timeout": 1000}
    poll, options = {**job, "maxJobsToActivate": 1, "requestTimeout": 120_000}, {"timeout": 120}
    options["metadata"] = [("authorization", f"Bearer {token}")]
    with grpc.secure_channel(variables["ZEEBE_ADDRESS"], trust) as channel, ThreadPoolExecutor() as pool:
        by_rest = pool.submit(ask_engine, variables, token, "POST", "v2/jobs/activation", poll)
        stub = gateway_pb2_grpc.GatewayStub(channel)
        calls = (
            stub.StreamActivatedJobs(gateway_pb2.StreamActivatedJobsRequest(**job), **options),
            stub.ActivateJobs(gateway_pb2.ActivateJobsRequest(**poll), **options),
        )
        assert stub.Topology(gateway_pb2.TopologyRequest(), **options).brokers
        assert not any(it.done() for it in (*calls, by_rest))
        began = time.monotonic()
        revoke()
        for call in calls:
            with pytest.raises(grpc.RpcError, match="was revoked"):
                next(call)
        assert by_rest.result().status_code == 401
    print(f"Open calls ended {time.monotonic() - began:.1f} s after the revocation.")
