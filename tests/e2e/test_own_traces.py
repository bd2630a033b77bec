"""Flowplane's own processes send traces, which stay apart from those of their callers."""

from uuid import uuid4

import pytest
import requests

from embedded.http_client import wait_for
from tests.collector import attributes

pytestmark = pytest.mark.product


def test_a_request_begins_a_trace_of_its_own_that_names_its_route(stack, collector):
    request_id, trace_id, cluster_id = uuid4().hex, uuid4().hex, uuid4()
    headers = {"X-Request-Id": request_id, "traceparent": f"00-{trace_id}-00f067aa0ba902b7-01"}
    route = "/api/v1/clusters/<uuid:cluster_id>/view/instances/<str:instance_key>"

    requests.get(f"{stack.public_url}/api/v1/clusters/{cluster_id}/view/instances/17?a=b", headers=headers, timeout=60)

    def find():
        return next((it for it in collector.spans(f"GET {route}") if request_id in attributes(it).values()), None)

    span = wait_for(find, seconds=60, what="The request's span")
    assert (span.trace_id.hex() == trace_id, span.parent_span_id) == (False, b"")
    assert attributes(span) == {
        "http.request.method": "GET",
        "http.route": route,
        "http.response.status_code": 401,
        "flowplane.request_id": request_id,
    }
