"""A refusal that only the release of a view causes asks the client to retry after the upgrade."""

import pytest
from flowplane_engine.protocol.cancellations import REPORT_ROUTE
from flowplane_engine.protocol.earlier_releases import read_any_response, set_precondition
from flowplane_engine.protocol.messages import ClientRequest, Response, encode


def read_refusals(call, status):
    """Return the statuses that a client gets if a view of release 1.6.0 refuses, and if one of this release does."""
    fields = {"status": status, "body": b"", "detail": "Any sentence.", "title": "ANY"}
    return [read_any_response(call, encode(response)).status for response in (fields, Response(**fields))]


@pytest.mark.parametrize(("route", "status"), [("GET /incidents/{key}", 503), (REPORT_ROUTE, 404), ("", 404)])
def test_an_earlier_view_has_no_searches(route, status):
    assert read_refusals(ClientRequest("GET", "v2/1", b"", None, rest_route=route), 404) == [status, 404]


@pytest.mark.parametrize(("method", "status"), [("DELETE", 503), ("PUT", 405), ("PATCH", 405)])
def test_an_earlier_view_refuses_a_precondition_on_a_route_that_it_has(method, status):
    call = ClientRequest(method, "webhooks/1", b"", None)
    set_precondition(call, '"a"')
    assert read_refusals(call, 405) == [status, 405]
