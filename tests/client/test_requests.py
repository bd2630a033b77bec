"""Retries never repeat a change, and paging and waiting end where they should."""

import pytest

from flowplane_client import Client, FixedToken, errors
from flowplane_client.transport import clean_url
from tools.scratch import free_port

OK = (200, {})
ACCEPTED = (202, {}, {"Location": "/api/v1/operations/1"})
RUNNING = (200, {"state": "running"}, {"Retry-After": "3"})


def test_a_change_is_repeated_with_one_key_after_the_time_asked_for(api, server, pauses):
    server.answers += [(429, {}, {"Retry-After": "7"}), "lost", (502, "Bad Gateway"), OK, OK]
    api.create_cluster(body={})
    api.create_cluster(body={})
    *first, second = (it.headers["Idempotency-Key"] for it in server.seen)
    assert (len(set(first)), pauses[0]) == (1, 7)
    assert second not in first


def test_a_start_is_repeated_with_the_callers_key(api, server):
    server.answers += ["lost", OK]
    api.start_instance(cluster_id="c", body={}, idempotency_key="mine")
    assert [it.headers["Idempotency-Key"] for it in server.seen] == ["mine"] * 2


@pytest.mark.parametrize("answer", ["lost", (503, "a proxy"), (504, {"code": "outcome_unknown"})])
def test_a_change_without_a_key_is_only_repeated_if_it_had_no_effect(api, server, answer):
    server.answers += [(503, {"code": "view_unreachable"}), answer]
    with pytest.raises(errors.OutcomeUnknown):
        api.start_repair(cluster_id="c", body={})
    assert len(server.seen) == 2


def test_a_refused_connection_leaves_no_doubt(pauses):
    with Client(f"http://127.0.0.1:{free_port()}", FixedToken("t")) as api, pytest.raises(errors.Unavailable):
        api.start_repair(cluster_id="c", body={})
    assert len(pauses) == 4


@pytest.mark.parametrize(
    ("answer", "kind"),
    [
        ((412, {}), errors.Conflict),
        ((401, {}), errors.NotAuthenticated),
        ((429, {}, {"Retry-After": "Fri, 31 Dec 2100 00:00:00 GMT"}), errors.Unavailable),
        ((307, {}, {"Location": "/elsewhere"}), errors.FlowplaneError),
    ],
)
def test_these_answers_are_final(api, server, answer, kind):
    server.answers.append(answer)
    with pytest.raises(kind):
        api.get_me()
    assert len(server.seen) == 1


@pytest.mark.parametrize("value", [None, "", "..", "1/variables"])
def test_a_parameter_cannot_select_another_route(api, value):
    with pytest.raises(errors.InvalidRequest, match="instance_key"):
        api.get_instance(cluster_id="c", instance_key=value)


def test_the_pager_keeps_the_filters(api, server):
    server.answers += [(200, {"items": [1], "next_cursor": "n"}), (200, {"items": [2], "next_cursor": None})]
    assert list(api.iterate("list_clusters", tag=["a", "b"])) == [1, 2]
    assert server.seen[1].path == "/api/v1/clusters?tag=a&tag=b&cursor=n"


def test_the_waiter_outlasts_an_outage_and_reports_a_failure(api, server):
    failed = {"id": 1, "state": "failed", "error": {"message": "No disk."}}
    server.answers += [ACCEPTED, RUNNING, *["lost"] * 6, (200, failed)]
    with pytest.raises(errors.OperationFailed, match="No disk"):
        api.wait(api.send("create_cluster"))


def test_the_waiter_names_what_goes_on(api, server):
    server.answers += [ACCEPTED, RUNNING]
    with pytest.raises(errors.WaitEnded, match="operations/1"):
        api.wait(api.send("create_cluster"), timeout=0)


@pytest.mark.parametrize("text", [" Flow.example\n", "https://flow.example/", "https://flow.example/api/v1"])
def test_a_pasted_address_works(text):
    assert clean_url(text) == "https://flow.example"


@pytest.mark.parametrize("text", ["", "http://flow.example", "https://a:b@flow.example", "flow.example:x", "ftp://a"])
def test_an_unsafe_or_invalid_address_is_refused(text):
    with pytest.raises(errors.InvalidRequest):
        clean_url(text)
