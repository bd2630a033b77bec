"""The Kubernetes client: error translation, throttling, watches and token key publishing."""

from __future__ import annotations

import json
import math
import queue
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from uuid import NAMESPACE_OID, UUID, uuid4, uuid5

import pytest

from common.errors import ControlPlaneError, Permanent, Temporary
from provisioning.backends.engine.client import RequestTimeouts
from provisioning.backends.kubernetes.client import api as api_module
from provisioning.backends.kubernetes.client import watch as watch_module
from provisioning.backends.kubernetes.client.errors import (
    ObjectChanged,
    ObjectInvalid,
    ObjectMissing,
    VersionExpired,
    error_from_response,
)
from provisioning.backends.kubernetes.client.throttle import FAILURES_TO_OPEN, OPEN_SECONDS, Throttle
from provisioning.backends.kubernetes.client.watch import KubernetesWatch, Reflector
from provisioning.backends.kubernetes.objects.kinds import CONFIG_MAP, DISRUPTION_BUDGET, NAMESPACE, POD, Kind
from provisioning.backends.kubernetes.repair_limit import MAX_REPAIRS, RETRY_SECONDS, WINDOW_SECONDS, RepairLimit
from provisioning.backends.kubernetes.settings import RequestBudget
from provisioning.backends.kubernetes.system import TokenKeys
from provisioning.errors import NoCapacity, RegionUnreachable
from tests.provisioning.backends.apiserver import HANG_SECONDS, Reply, ScriptedServer, client_of, kubeconfig, scripted

UNAUTHORIZED = Reply(401, {"kind": "Status", "message": "Unauthorized"})
TERMINATING = {"reason": "Forbidden", "details": {"causes": [{"reason": "NamespaceTerminating"}]}}


@pytest.mark.parametrize(
    ("status", "body", "headers", "error", "message"),
    [
        (401, {}, {}, RegionUnreachable, "rejected Flowplane's credentials"),
        (403, {"message": 'pods "a" is forbidden: User "us" cannot'}, {}, Permanent, "is not allowed to access"),
        (403, {"message": "exceeded quota: engine, requested: pods=1"}, {}, NoCapacity, "quota does not allow"),
        (403, {"message": "violates PodSecurity"}, {}, Permanent, "A policy in the region rejected"),
        (403, TERMINATING, {}, Temporary, "is being deleted"),
        (404, {}, {}, ObjectMissing, "has no ConfigMap x"),
        (409, {}, {}, ObjectChanged, "modified concurrently"),
        (410, {}, {}, VersionExpired, "history has expired"),
        (422, {"message": "spec.x: Invalid value"}, {}, ObjectInvalid, "rejected the ConfigMap x"),
        (429, {}, {"Retry-After": "7"}, Temporary, "is busy"),
        (503, {}, {"Retry-After": "nonsense"}, Temporary, "is busy"),
        (500, b"not even JSON", {}, Temporary, "returned an error"),
    ],
)
def test_error_responses_are_translated(
    status: int, body: Any, headers: dict[str, str], error: type[ControlPlaneError], message: str
) -> None:
    content = body if isinstance(body, bytes) else json.dumps(body).encode()
    translated = error_from_response(status, content, headers, "ConfigMap x")

    assert type(translated) is error
    assert message in translated.message
    assert translated.message.endswith(".")
    # The server's message may contain anything, so it only goes to the logs.
    assert "Invalid value" not in translated.message


def test_retry_after_is_respected(tmp_path: Path) -> None:
    with scripted(Reply(429, headers={"Retry-After": "7"})) as server:
        api = client_of(kubeconfig(tmp_path, server.port))
        with pytest.raises(Temporary) as first:
            api.get(CONFIG_MAP, "a", "x")
        with pytest.raises(Temporary, match="to slow down") as second:
            api.get(CONFIG_MAP, "a", "x")

        assert first.value.retry_after_seconds == 7
        assert 0 < second.value.retry_after_seconds <= 7
        assert len(server.requests) == 1


def test_rejected_credentials_are_reloaded_once(tmp_path: Path) -> None:
    with scripted(Reply(), UNAUTHORIZED, Reply(), UNAUTHORIZED) as server:
        path = kubeconfig(tmp_path, server.port)
        api = client_of(path)
        api.get(CONFIG_MAP, "a", "x")
        kubeconfig(tmp_path, server.port, token="second")
        assert api.get(CONFIG_MAP, "a", "x") == {}
        with pytest.raises(RegionUnreachable, match="rejected Flowplane's credentials"):
            api.get(CONFIG_MAP, "a", "x")

    tokens = [request.authorization for request in server.requests]
    assert tokens == ["Bearer first", "Bearer first", "Bearer second", "Bearer second", "Bearer second"]


def test_missing_credentials_make_the_region_unreachable(tmp_path: Path) -> None:
    with pytest.raises(RegionUnreachable, match="cannot be read"):
        client_of(tmp_path / "nothing.yaml").get(CONFIG_MAP, "a", "x")


def test_circuit_breaker_opens_only_for_the_unreachable_region(tmp_path: Path) -> None:
    now = [0.0]
    throttle = Throttle(RequestBudget(), clock=lambda: now[0])
    down = client_of(kubeconfig(tmp_path, 1), throttle)
    for _ in range(FAILURES_TO_OPEN):
        with pytest.raises(RegionUnreachable):
            down.get(CONFIG_MAP, "a", "x")
    sent = down.requests
    with pytest.raises(RegionUnreachable) as refused:
        down.get(CONFIG_MAP, "a", "x")
    assert down.requests == sent
    assert refused.value.retry_after_seconds == OPEN_SECONDS

    now[0] += OPEN_SECONDS + 1
    with pytest.raises(RegionUnreachable):
        down.get(CONFIG_MAP, "a", "x")
    assert down.requests == sent + 1
    with scripted(Reply()) as server:
        other = tmp_path / "other"
        other.mkdir()
        assert client_of(kubeconfig(other, server.port)).get(CONFIG_MAP, "a", "x") == {}


def test_requests_are_rate_limited() -> None:
    now, slept = [0.0], [0.0]

    def sleep(seconds: float) -> None:
        slept[0] += seconds
        now[0] += seconds

    throttle = Throttle(RequestBudget(per_second=10, burst=5), clock=lambda: now[0], sleep=sleep)
    for _ in range(25):
        throttle.take_token()

    assert 1.9 <= slept[0] <= 2.1


def test_deleting_a_missing_or_replaced_object_succeeds(tmp_path: Path) -> None:
    gone = Reply(404, {"reason": "NotFound"})
    another = Reply(409, {"reason": "Conflict", "message": "Precondition failed: UID in precondition: a, in object: b"})
    with scripted(gone, another) as server:
        api = client_of(kubeconfig(tmp_path, server.port))
        for _ in range(2):
            api.delete(CONFIG_MAP, "a", "x", uid="a")

    assert b'"preconditions": {"uid": "a"}' in server.requests[1].body


def test_object_modified_since_it_was_read_is_not_deleted(tmp_path: Path) -> None:
    """It may have lost its ownership labels. A replaced object still counts as deleted."""
    template = "Precondition failed: {0} in precondition: a, {0} in object meta: b"
    changed, another = (
        Reply(409, {"reason": "Conflict", "message": template.format(which)}) for which in ("ResourceVersion", "UID")
    )
    with scripted(changed, another) as server:
        api = client_of(kubeconfig(tmp_path, server.port))
        with pytest.raises(ObjectChanged):
            api.delete(CONFIG_MAP, "a", "x", uid="a", version="7")
        api.delete(CONFIG_MAP, "a", "x", uid="a", version="7")

    assert b'"preconditions": {"uid": "a", "resourceVersion": "7"}' in server.requests[0].body


def test_list_reads_all_pages(tmp_path: Path) -> None:
    pages = (
        Reply(body={"metadata": {"resourceVersion": "5", "continue": "c"}, "items": [{"metadata": {"name": "a"}}]}),
        Reply(body={"metadata": {"resourceVersion": "5"}, "items": [{"metadata": {"name": "b"}}]}),
    )
    with scripted(*pages) as server:
        listing = client_of(kubeconfig(tmp_path, server.port)).find(POD, selector="x=y", is_metadata_only=True)

    assert [item["metadata"]["name"] for item in listing.items] == ["a", "b"]
    assert listing.resource_version == "5"
    assert "continue=c" in server.requests[1].path


def test_unreachable_pod_is_distinguished_from_an_engine_error(tmp_path: Path) -> None:
    timeouts = RequestTimeouts(connect=8, read=8)
    unreachable = Reply(503, {"kind": "Status", "message": "error trying to reach service"})
    with scripted(unreachable, Reply(503, {"status": "DOWN"}), Reply(body={"1": {}})) as server:
        api = client_of(kubeconfig(tmp_path, server.port))
        responses = [api.request_pod("ns", "engine-0", 9600, "GET", "status", timeouts) for _ in range(3)]

    assert responses[0] is None
    assert responses[1] is not None
    assert responses[1].status == 503
    assert responses[2] is not None
    assert responses[2].content == {"1": {}}
    assert server.requests[0].path == "/api/v1/namespaces/ns/pods/engine-0:9600/proxy/status"


def test_a_pod_without_an_address_has_only_not_responded(tmp_path: Path) -> None:
    with scripted(Reply(400, {"kind": "Status", "reason": "BadRequest", "message": "address not allowed"})) as server:
        api = client_of(kubeconfig(tmp_path, server.port))
        assert api.request_pod("ns", "engine-0", 9600, "GET", "status", RequestTimeouts(8, 8)) is None


def test_engine_timeout_does_not_open_the_circuit_breaker(tmp_path: Path) -> None:
    timeouts = RequestTimeouts(connect=0.2, read=0.2)
    with scripted(Reply(lines=(), hangs=True)) as server:
        api = client_of(kubeconfig(tmp_path, server.port))
        for _ in range(FAILURES_TO_OPEN + 1):
            assert api.request_pod("ns", "engine-0", 9600, "GET", "status", timeouts) is None
        server.script = [Reply()]
        assert api.get(CONFIG_MAP, "a", "x") == {}


def test_api_server_error_is_not_mistaken_for_an_engine_response(tmp_path: Path) -> None:
    forbidden = Reply(403, {"kind": "Status", "message": 'pods "a" is forbidden: User "us" cannot create'})
    with scripted(UNAUTHORIZED, Reply(409, {"message": "engine"}), forbidden) as server:
        api = client_of(kubeconfig(tmp_path, server.port))
        response = api.request_pod("ns", "engine-0", 9600, "POST", "status", RequestTimeouts(8, 8))
        with pytest.raises(Permanent, match="is not allowed to access"):
            api.request_pod("ns", "engine-0", 9600, "POST", "status", RequestTimeouts(8, 8))

    assert response is not None
    assert response.status == 409


# --- Watch ------------------------------------------------------------------------------------------------------------


def cluster(name: str) -> str:
    """Return the cluster id for the object with this name."""
    return str(uuid5(NAMESPACE_OID, name))


def make_object(name: str, version: str) -> dict[str, Any]:
    labels = {"flowplane.dev/cluster": cluster(name)}
    return {"metadata": {"name": name, "uid": name, "resourceVersion": version, "labels": labels}}


def list_reply(version: str, *names: str) -> Reply:
    return Reply(body={"metadata": {"resourceVersion": version}, "items": [make_object(name, "1") for name in names]})


def take(api: Any, count: int) -> list[str]:
    """Return the first ids that a namespace watch yields."""
    changes = KubernetesWatch(api, (NAMESPACE,), lambda _: None).run()
    found = [str(next(changes)) for _ in range(count)]
    changes.close()
    return found


@contextmanager
def running_reflector(
    folder: Path, kind: Kind, start: Reply, *events: tuple[str, dict[str, Any]], terminating: set[UUID] | None = None
) -> Iterator[queue.SimpleQueue[Any]]:
    """Run a reflector on this list and these events, and yield its queue."""
    lines = tuple({"type": event, "object": found} for event, found in events)
    with (
        scripted(start, Reply(lines=lines, hangs=True)) as server,
        reflector_of(server, folder, kind, terminating) as reported,
    ):
        yield reported


@contextmanager
def reflector_of(
    server: ScriptedServer, folder: Path, kind: Kind, terminating: set[UUID] | None = None
) -> Iterator[queue.SimpleQueue[Any]]:
    """Run a reflector against a server and yield its queue. Unlike a watch, the queue keeps repeated ids."""
    reported: queue.SimpleQueue[Any] = queue.SimpleQueue()
    stopped = threading.Event()
    client = client_of(kubeconfig(folder, server.port))
    reflector = Reflector(client, kind, reported, set() if terminating is None else terminating)
    threading.Thread(target=reflector.run, args=[stopped], daemon=True).start()
    try:
        yield reported
    finally:
        stopped.set()


def test_watch_reports_existing_and_changed_clusters(tmp_path: Path) -> None:
    change = {"type": "MODIFIED", "object": make_object("b", "7")}
    with scripted(list_reply("5", "a"), Reply(lines=(change,), hangs=True)) as server:
        assert take(client_of(kubeconfig(tmp_path, server.port)), 2) == [cluster("a"), cluster("b")]
        assert "resourceVersion=5" in server.requests[1].path
        assert "allowWatchBookmarks=true" in server.requests[1].path


def test_idle_watch_reconnects_at_its_last_version(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(api_module, "WATCH_IDLE_SECONDS", 0.5)
    bookmark = {"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": "9"}}}
    missed = {"type": "DELETED", "object": make_object("b", "10")}
    # If the watch times out before reading the bookmark, it reconnects at the initial version.
    watches = {
        "resourceVersion=5": Reply(lines=(bookmark,), hangs=True),
        "resourceVersion=9": Reply(lines=(missed,), hangs=True),
    }
    with scripted(list_reply("5", "a"), by_path=watches) as server:
        started_at = time.monotonic()
        assert take(client_of(kubeconfig(tmp_path, server.port)), 2) == [cluster("a"), cluster("b")]
        assert time.monotonic() - started_at < HANG_SECONDS
        assert any("resourceVersion=9" in request.path for request in server.requests)


def test_watch_reloads_rejected_credentials(tmp_path: Path) -> None:
    """A watch lists only once, so no other request would reload them."""
    change = {"type": "MODIFIED", "object": make_object("b", "7")}
    with scripted(Reply(), list_reply("5", "a"), UNAUTHORIZED, Reply(lines=(change,), hangs=True)) as server:
        api = client_of(kubeconfig(tmp_path, server.port))
        api.get(CONFIG_MAP, "a", "x")
        kubeconfig(tmp_path, server.port, token="second")
        assert take(api, 2) == [cluster("a"), cluster("b")]

    tokens = [request.authorization for request in server.requests]
    assert tokens == ["Bearer first", "Bearer first", "Bearer first", "Bearer second"]
    assert all("resourceVersion=5" in request.path for request in server.requests[2:])


class ContactLost(Exception):
    """The watch has reported an infinite age."""


def test_watch_age_becomes_infinite_when_the_region_stops_responding(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(watch_module, "REPORT_AGE_SECONDS", 0.05)
    monkeypatch.setattr(api_module, "WATCH_IDLE_SECONDS", 0.5)
    ages: list[float] = []

    def report_age(age_seconds: float) -> None:
        ages.append(age_seconds)
        if len(ages) > 1 and ages[-2] < ages[-1] == math.inf:
            raise ContactLost

    idle, change = Reply(lines=(), hangs=True), {"type": "MODIFIED", "object": make_object("b", "7")}
    with scripted(list_reply("5", "a"), idle, Reply(lines=(change,), hangs=True)) as server:
        watch = KubernetesWatch(client_of(kubeconfig(tmp_path, server.port)), (NAMESPACE,), report_age)
        assert watch.age_seconds == math.inf
        changes = watch.run()
        assert str(next(changes)) == cluster("a")
        assert str(next(changes)) == cluster("b")
        assert 0 <= ages[-1] < 5
        monkeypatch.setattr(watch_module, "WATCH_IDLE_SECONDS", 0.5)
        with pytest.raises(ContactLost):
            next(changes)


@pytest.mark.parametrize(
    ("watch_seconds", "has_contact"), [(0, True), (math.inf, False)], ids=["timed out", "closed early"]
)
def test_watch_without_bookmarks_counts_as_contact_if_it_runs_until_its_timeout(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, watch_seconds: float, has_contact: bool
) -> None:
    monkeypatch.setattr(watch_module, "WATCH_SECONDS", watch_seconds)
    with scripted(Reply(lines=())) as server:
        reflector = Reflector(client_of(kubeconfig(tmp_path, server.port)), NAMESPACE, queue.SimpleQueue(), set())
        reflector._watch(threading.Event())

    assert math.isfinite(reflector.last_contact_at) is has_contact
    assert int(server.requests[0].path.rpartition("timeoutSeconds=")[2]) < api_module.WATCH_IDLE_SECONDS


def test_a_watch_that_is_closed_at_once_is_reopened_with_backoff(tmp_path):
    pauses = []

    class Stopped(threading.Event):
        def wait(self, timeout=None):
            pauses.append(timeout)
            if len(pauses) == 3:
                self.set()

    with scripted(list_reply("5", "a"), *[Reply(lines=())] * 3) as server:
        Reflector(client_of(kubeconfig(tmp_path, server.port)), NAMESPACE, queue.SimpleQueue(), set()).run(Stopped())
        assert (pauses, len(server.requests)) == ([watch_module.RETRY_SECONDS * factor for factor in (1, 2, 4)], 4)


def test_watch_age_is_infinite_until_every_kind_is_listed(tmp_path: Path) -> None:
    with scripted(list_reply("5", "a"), Reply(lines=(), hangs=True)) as server:
        watch = KubernetesWatch(client_of(kubeconfig(tmp_path, server.port)), (NAMESPACE, POD), lambda _: None)
        changes = watch.run()
        assert str(next(changes)) == cluster("a")
        while min(watch.ages_seconds.values()) == math.inf:
            time.sleep(0.01)
        assert watch.age_seconds == math.inf
        changes.close()


def test_expired_watch_relists_once_and_reports_the_differences(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("provisioning.backends.kubernetes.client.watch.JITTER_SECONDS", 0.0)
    gone = {"type": "ERROR", "object": {"code": 410, "reason": "Expired"}}
    last = {"type": "ADDED", "object": make_object("d", "51")}
    script = (
        list_reply("5", "a", "b"),
        Reply(lines=(gone,)),
        list_reply("50", "b", "c"),
        Reply(lines=(last,), hangs=True),
    )
    with scripted(*script) as server, reflector_of(server, tmp_path, NAMESPACE) as reported:
        assert [str(reported.get()) for _ in range(2)] == [cluster("a"), cluster("b")]
        # The second list shows that `a` was deleted, `b` is unchanged and `c` was added.
        differences = iter(lambda: str(reported.get()), cluster("d"))
        assert sorted(differences) == sorted([cluster("a"), cluster("c")])
        lists = [request for request in server.requests if "watch=true" not in request.path]
        assert len(lists) == 2


def test_a_list_that_breaks_off_between_its_pages_misses_no_deletion(tmp_path, monkeypatch):
    monkeypatch.setattr(watch_module, "JITTER_SECONDS", 0.0)
    expired = {"code": 410, "reason": "Expired"}
    first_page = {"metadata": {"resourceVersion": "40", "continue": "next"}, "items": [make_object("c", "1")]}
    script = (
        list_reply("5", "a", "b"),
        Reply(lines=({"type": "ERROR", "object": expired},)),
        Reply(200, first_page),
        Reply(410, expired),
        list_reply("50", "b"),
        Reply(lines=({"type": "ADDED", "object": make_object("d", "51")},), hangs=True),
    )

    with scripted(*script) as server, reflector_of(server, tmp_path, NAMESPACE) as reported:
        changes = list(iter(lambda: str(reported.get()), cluster("d")))

    assert changes[:3] == [cluster("a"), cluster("b"), cluster("c")]
    assert sorted(changes[3:]) == sorted([cluster("a"), cluster("c")])


def test_reflector_failure_stops_the_watch(tmp_path: Path) -> None:
    refused, threads = Reply(403, {"message": 'is forbidden: User "us" cannot list'}), threading.active_count()
    with scripted(refused) as server, pytest.raises(Permanent, match="is not allowed to access"):
        take(client_of(kubeconfig(tmp_path, server.port)), 1)
    with scripted(list_reply("5", "a"), Reply(lines=({"no": "event"},), hangs=True)) as server:
        changes = KubernetesWatch(client_of(kubeconfig(tmp_path, server.port)), (NAMESPACE,), lambda _: None).run()
        next(changes)
        with pytest.raises(RuntimeError, match="reflector"):
            next(changes)
    assert threading.active_count() < threads + 50


def test_a_role_that_may_not_watch_budgets_does_not_stop_the_watch(tmp_path: Path) -> None:
    with scripted(list_reply("5"), Reply(403, {"message": 'is forbidden: User "us" cannot watch'})) as server:
        watch = KubernetesWatch(client_of(kubeconfig(tmp_path, server.port)), (DISRUPTION_BUDGET,), lambda _: None)
        (reflector,) = watch._reflectors
        reflector.run(threading.Event())

    assert reflector.changes.empty()
    assert watch.ages_seconds == {}


def test_objects_in_a_terminating_namespace_are_not_reported(tmp_path: Path) -> None:
    """Otherwise a deletion would trigger about twenty reconciliations that can only check whether it has finished."""
    terminating: set[UUID] = set()
    deleting = make_object("a", "6")
    deleting["metadata"]["deletionTimestamp"] = "2026-11-29T12:00:00Z"

    def collect(kind: Kind, *events: tuple[str, dict[str, Any]]) -> list[str]:
        """Return the ids that a reflector reports after its list, up to that of `b`."""
        last = ("MODIFIED", make_object("b", "9"))
        with running_reflector(
            tmp_path, kind, list_reply("5", "a"), *events, last, terminating=terminating
        ) as reported:
            assert str(reported.get()) == cluster("a")
            found = [str(reported.get())]
            while found[-1] != cluster("b"):
                found.append(str(reported.get()))
        return found

    assert collect(NAMESPACE, ("MODIFIED", deleting)) == [cluster("a"), cluster("b")]
    assert collect(POD, ("MODIFIED", make_object("a", "7")), ("DELETED", make_object("a", "8"))) == [cluster("b")]
    assert collect(NAMESPACE, ("DELETED", deleting)) == [cluster("a"), cluster("b")]
    assert collect(POD, ("MODIFIED", make_object("a", "7"))) == [cluster("a"), cluster("b")]


def test_requested_namespace_deletion_is_only_reported_when_complete(tmp_path: Path) -> None:
    live, deleting = make_object("a", "6"), make_object("a", "7")
    deletion_marker = {"annotations": {"flowplane.dev/epoch": "2", "flowplane.dev/removing": "true"}}
    live["metadata"]["annotations"] = {"flowplane.dev/epoch": "1"}
    deleting["metadata"] |= deletion_marker | {"deletionTimestamp": "2026-11-29T12:00:00Z"}
    marked = deleting | {"metadata": {**live["metadata"], **deletion_marker}}
    start = Reply(body={"metadata": {"resourceVersion": "6"}, "items": [live]})
    steps = (("MODIFIED", marked), ("MODIFIED", deleting), ("MODIFIED", make_object("b", "8")), ("DELETED", deleting))
    terminating = set[UUID]()
    with running_reflector(tmp_path, NAMESPACE, start, *steps[:3], terminating=terminating) as reported:
        assert [str(reported.get()) for _ in range(2)] == [cluster("a"), cluster("b")]
        assert terminating == {UUID(cluster("a"))}, "the namespace's objects would still be reported"
    with running_reflector(tmp_path, NAMESPACE, start, *steps, terminating=terminating) as reported:
        assert [str(reported.get()) for _ in range(3)] == [cluster("a"), cluster("b"), cluster("a")]


def test_terminating_namespace_is_reported_again_only_when_its_finalizers_change(tmp_path: Path) -> None:
    def deleting(version: str, *finalizers: str) -> dict[str, Any]:
        metadata = {"annotations": {"flowplane.dev/epoch": "1"}, "deletionTimestamp": "2026-11-29T12:00:00Z"}
        found = make_object("a", version)
        found["metadata"] |= {**metadata, "finalizers": list(finalizers)}
        return found

    steps = (
        deleting("6", "theirs"),
        deleting("7", "theirs"),
        deleting("8", "theirs"),
        deleting("9"),
        make_object("b", "10"),
    )
    with running_reflector(
        tmp_path, NAMESPACE, list_reply("5", "a"), *(("MODIFIED", step) for step in steps)
    ) as reported:
        assert [str(reported.get()) for _ in range(4)] == [*[cluster("a")] * 3, cluster("b")]


def test_fencing_token_change_is_not_reported(tmp_path: Path) -> None:
    def fenced(token: str, version: str, **annotations: str) -> dict[str, Any]:
        found = make_object("a", version)
        found["metadata"]["annotations"] = {"flowplane.dev/epoch": token, **annotations}
        return found

    start = Reply(body={"metadata": {"resourceVersion": "5"}, "items": [fenced("1", "5")]})
    raised, last = ("MODIFIED", fenced("2", "6")), ("MODIFIED", make_object("b", "7"))
    with running_reflector(tmp_path, NAMESPACE, start, raised, last) as reported:
        assert [str(reported.get()) for _ in range(2)] == [cluster("a"), cluster("b")]
    annotated = ("MODIFIED", fenced("2", "6", note="x"))
    with running_reflector(tmp_path, NAMESPACE, start, annotated, last) as reported:
        assert [str(reported.get()) for _ in range(2)] == [cluster("a"), cluster("a")]


def test_repair_limit_pauses_repairs_for_a_while() -> None:
    now = [0.0]
    limit = RepairLimit(clock=lambda: now[0])
    one_cluster, other = uuid4(), uuid4()
    for _ in range(MAX_REPAIRS):
        limit.run(one_cluster, lambda: None)
    with pytest.raises(Temporary, match="keeps changing") as refused:
        limit.run(one_cluster, lambda: None)
    limit.run(other, lambda: None)
    assert refused.value.retry_after_seconds == RETRY_SECONDS, "other problems must be noticed sooner"
    now[0] += WINDOW_SECONDS + 1
    limit.run(one_cluster, lambda: None)


def test_repair_limit_forgets_clusters_without_a_recent_repair() -> None:
    now = [0.0]
    limit = RepairLimit(clock=lambda: now[0])
    repaired_again, deleted, new = uuid4(), uuid4(), uuid4()
    limit.run(repaired_again, lambda: None)
    limit.run(deleted, lambda: None)
    now[0] += WINDOW_SECONDS
    limit.run(repaired_again, lambda: None)
    now[0] += 1
    limit.run(new, lambda: None)
    assert set(limit._times) == {repaired_again, new}


@pytest.mark.product
def test_token_keys_are_compared_for_a_minute_after_a_change_and_every_five_minutes(tmp_path: Path) -> None:
    """Each comparison lists every cluster's copy, which is expensive with thousands of clusters."""
    jwks, now = {"keys": ["a"]}, 0.0
    regional_copy = Reply(body={"data": {"certs": json.dumps(jwks)}})
    with scripted(Reply(body={"items": []}), by_path={"configmaps/token-keys": regional_copy}) as server:
        keys = TokenKeys(client_of(kubeconfig(tmp_path, server.port)), lambda: now)
        compared = []
        for second in range(0, 1400, 10):
            now, before = float(second), len(server.requests)
            keys.publish(jwks)
            requests = server.requests[before:]
            assert "token-keys" in requests[0].path
            compared += [second] * (len(requests) - 1)
    assert compared == [0, 10, 20, 30, 40, 50, 60, 360, 660, 960, 1260]


def test_token_keys_are_published_immediately_and_again_after_a_revert(tmp_path: Path) -> None:
    outdated = {"metadata": {"name": "token-keys", "namespace": "fp-1"}}
    regional_copy, cluster_copies = Reply(body={"data": {"certs": "{}"}}), Reply(body={"items": [outdated]})
    times = [0.0, 1000.0]
    with scripted(cluster_copies, by_path={"flowplane-system/configmaps/token-keys": regional_copy}) as server:
        keys = TokenKeys(client_of(kubeconfig(tmp_path, server.port)), lambda: times.pop(0))
        for _ in range(2):
            server.requests.clear()
            keys.publish({"keys": ["b"]})
            written = [request.path.split("?")[0] for request in server.requests if request.method == "PATCH"]
            targets = [tuple(path.split("/")[-3:-1]) for path in written]
            assert targets == [("flowplane-system", "configmaps"), ("fp-1", "configmaps"), ("fp-1", "pods")]


def test_token_keys_reach_every_cluster_without_the_right_to_patch_pods(tmp_path: Path) -> None:
    copies = [{"metadata": {"name": "token-keys", "namespace": name}} for name in ("fp-1", "fp-2")]
    with scripted(Reply(body={"items": copies}), by_path={"pods/token-keys": Reply(403)}) as server:
        TokenKeys(client_of(kubeconfig(tmp_path, server.port))).publish({"keys": ["b"]})

    assert "/fp-2/configmaps/token-keys" in server.requests[-1].path


@pytest.mark.product
def test_token_keys_are_compared_until_a_comparison_completes_after_the_first_minute(tmp_path: Path) -> None:
    """A comparison that fails, or that started within the minute, may have missed some writes."""
    jwks = {"keys": ["a"]}
    regional_copy = Reply(body={"data": {"certs": json.dumps(jwks)}})
    times = [0.0, 90.0, 100.0, 200.0]
    busy, cluster_copies = Reply(429, headers={"Retry-After": "0"}), Reply(body={"items": []})
    with scripted(busy, cluster_copies, cluster_copies, by_path={"configmaps/token-keys": regional_copy}) as server:
        keys = TokenKeys(client_of(kubeconfig(tmp_path, server.port)), lambda: times.pop(0))
        with pytest.raises(Temporary):
            keys.publish(jwks)
        compared = []
        for _ in range(3):
            before = len(server.requests)
            keys.publish(jwks)
            compared.append(len(server.requests) - before - 1)
    assert compared == [1, 0, 0]


def test_a_scan_reads_a_page_only_when_its_objects_are_needed(tmp_path: Path) -> None:
    first = Reply(body={"metadata": {"continue": "c"}, "items": [{"metadata": {"name": "a"}}]})
    second = Reply(body={"items": [{"metadata": {"name": "b"}}]})
    with scripted(first, second) as server:
        objects = client_of(kubeconfig(tmp_path, server.port)).scan(NAMESPACE)

        requests_by_name = {obj["metadata"]["name"]: len(server.requests) for obj in objects}

    assert requests_by_name == {"a": 1, "b": 2}
