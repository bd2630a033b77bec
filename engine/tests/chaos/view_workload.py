"""Clients that send outside events, complete instances, raise incidents, change settings and read lists."""

import json
import random
import time
from itertools import count

import httpx
from tests.chaos.history import Outcome
from tests.chaos.view_history import Change, ViewHistory
from tests.languages.bpmn.build import end, process, service_task, start
from tests.view.events.sending import event

BRIEF = process(start(), end(), process_id="brief")
FAILING = process(start(), service_task("fail"), end(), process_id="failing")
_VIEW = "/view/v1"
# The path, the query, and the member that identifies an item.
_LISTS = {
    "events": ("events", {}, "id"),
    "completed": ("instances", {"process": "brief"}, "key"),
    "failing": ("instances", {"process": "failing"}, "key"),
    "orders": ("instances", {"process": "process"}, "key"),
    "incidents": ("incidents", {}, "key"),
}
_UNKNOWN = 429, 503, 504, 507
_CALL_SECONDS = 5
# Incidents share an alert if their messages differ only in digits, or if an element has more than ten messages.
_LETTERS = str.maketrans("0123456789", "ghijklmnop")
_MAX_OPEN_INCIDENTS = 2


def _write_name(section, name):
    """Exports and sources have no name, so the end of a list stands for one."""
    return {
        "webhooks": {"name": name},
        "monitors": {"name": name, "event_types": ["order.*"]},
        "exports": {"processes": ["brief", name]},
        "sources": {"topics": [name]},
    }[section]


def _read_name(setting):
    return (setting.get("topics") or setting.get("processes") or [setting["name"]])[-1]


def _describe(item):
    """A token's locks expire, and its stalls come and go, without any client."""
    return json.dumps(
        item | {"tokens": [(it["key"], it["element_id"], it["started_at"]) for it in item.get("tokens", ())]}
    )


class ViewWorkload:
    """Any status that a client does not expect ends the run.

    Attributes:
        clients: what each client repeats, and its pause in seconds.
        answered_at: when the `lists` and the `intake` have answered.
    """

    def __init__(self, cluster, seed):
        self.history = ViewHistory()
        self.clients = [(self._send, 0.2), (self._read, 0.3), (self._complete, 0.5), (self._fail, 2), (self._rename, 3)]
        self.answered_at = {"lists": [], "intake": []}
        self._cluster = cluster
        self._random = random.Random(seed)
        self._numbers = count()
        self._open_incidents = {}
        cluster.deploy(BRIEF)
        cluster.deploy(FAILING)
        cluster.wait_for_views()
        self._settings = self._create_settings(cluster.receiver)

    def _create_settings(self, receiver):
        export = {"kind": "events", "types": ["instance.completed"], "destination": {"url": receiver.url("/export")}}
        kafka = {"bootstrap_servers": "{}:{}".format(*receiver.server_address), "username": "ann", "password": "secret"}
        bodies = {
            "webhooks": {"url": receiver.url("/hook"), "reasons": ["incident"]},
            "exports": export,
            "monitors": {},
            "sources": {"kind": "messages", "kafka": kafka},
        }
        http, paths = self._cluster.http_clients[0], []
        for section, body in bodies.items():
            self._ask(section)
            response = http.post(f"{_VIEW}/{section}", json=body | _write_name(section, "first"), timeout=60)
            assert response.is_success, response.text
            paths.append(f"{section}/{response.json()['id']}")
            self.history.changes.append(Change(paths[-1], "", "first", Outcome.DONE))
        # There is no Kafka to read.
        http.patch(f"{_VIEW}/{paths[-1]}", json={"is_paused": True}, timeout=60).raise_for_status()
        return paths

    def expect_progress(self):
        """Return a condition: each client has been served again, and a new incident and completion are delivered."""
        acknowledged = self.history.acknowledged
        began, counts = time.monotonic(), {kind: len(acknowledged[kind]) for kind in ("incidents", "completed")}
        changes = len(self.history.changes)

        def has_progressed():
            return (
                all(times and times[-1] > began for times in self.answered_at.values())
                and any(it.outcome is Outcome.DONE for it in self.history.changes[changes:])
                and dict(self.history.alerts).keys() & acknowledged["incidents"][counts["incidents"] :]
                and dict(self.history.exported).keys() & acknowledged["completed"][counts["completed"] :]
            )

        return has_progressed

    # Clients ----------------------------------------------------------------------------------------------------------

    def _call(self, method, path, *, refusals=(), **options):
        """Call any node once, and return the outcome and the answer."""
        http = self._random.choice(self._cluster.http_clients)
        try:
            response = http.request(method, path, timeout=_CALL_SECONDS, **options)
        except httpx.TransportError:
            return Outcome.UNKNOWN, None
        if response.is_success:
            return Outcome.DONE, response.json() if response.content else None
        assert response.status_code in (*_UNKNOWN, *refusals), f"{method} {path}: {response.text}"
        return Outcome.REFUSED if response.status_code in refusals else Outcome.UNKNOWN, None

    def _send(self):
        names = [f"event-{next(self._numbers)}" for _ in range(self._random.choice((1, 1, 3)))]
        events = [event(name, subject=names[0], data={"name": name}) for name in names]
        # A retry must be recognized, even if the first attempt was acknowledged.
        for _ in range(self._random.choice((1, 1, 2))):
            if self._call("POST", f"{_VIEW}/events", json=events)[0] is Outcome.DONE:
                self.history.acknowledged["events"] += names
                self.answered_at["intake"].append(time.monotonic())

    def _read(self):
        path, query, key = _LISTS[name := self._random.choice(("events", "completed"))]
        if page := self._call("GET", f"{_VIEW}/{path}", params=query | {"limit": 20})[1]:
            self.history.seen.update((name, it[key], _describe(it)) for it in page["items"])
            self.answered_at["lists"].append(time.monotonic())

    def _start(self, process_id):
        return self._call("POST", "/v2/process-instances", json={"processDefinitionId": process_id})[1]

    def _complete(self):
        if started := self._start("brief"):
            self.history.acknowledged["completed"].append(started["processInstanceKey"])

    def _fail(self):
        """Raise an incident. It stays open until its alert has arrived."""
        self._take_deliveries()
        for message in self._open_incidents.keys() & dict(self.history.alerts):
            path = f"/v2/process-instances/{self._open_incidents[message]}/cancellation"
            if self._call("POST", path, refusals=[404])[0] is not Outcome.UNKNOWN:
                del self._open_incidents[message]
        poll = {"type": "fail", "timeout": 5000, "maxJobsToActivate": 1, "requestTimeout": -1}
        if (activated := self._call("POST", "/v2/jobs/activation", json=poll)[1]) is None:
            return
        for job in activated["jobs"]:
            message = f"Declined by {job['jobKey'].translate(_LETTERS)}"
            self._open_incidents[message] = job["processInstanceKey"]
            path, failure = f"/v2/jobs/{job['jobKey']}/failure", {"retries": 0, "errorMessage": message}
            if self._call("POST", path, json=failure, refusals=[404, 409])[0] is Outcome.DONE:
                self.history.acknowledged["incidents"].append(message)
        if not activated["jobs"] and len(self._open_incidents) < _MAX_OPEN_INCIDENTS:
            self._start("failing")

    def _rename(self):
        setting, name = self._random.choice(self._settings), f"name-{next(self._numbers)}"
        if old := self._call("GET", path := f"{_VIEW}/{setting}")[1]:
            section = setting.partition("/")[0]
            method, body = "PUT" if section == "monitors" else "PATCH", _write_name(section, name)
            headers = {"if-match": old["etag"]}
            outcome, _ = self._call(method, path, json=body, headers=headers, refusals=[412])
            self.history.changes.append(Change(setting, _read_name(old), name, outcome))

    def _take_deliveries(self):
        requests = self._cluster.receiver.requests
        while requests:
            path, headers, body = requests.pop(0)
            # Its sender was killed.
            if len(body) < int(httpx.Headers(headers)["content-length"]):
                continue
            content = json.loads(body)
            if path == "/export":
                self.history.exported += [(it["subject"], (it["source"], it["id"])) for it in content]
            elif content["type"] == "alert.opened" and not (alert := content["data"]["alert"])["stall"]["is_mixed"]:
                self.history.alerts.append((alert["stall"]["summary"], (alert["id"], headers["webhook-id"])))

    # The end ----------------------------------------------------------------------------------------------------------

    def finish(self):
        """Return how many instances these clients have started. A delivery that takes two minutes is missing."""
        self._cluster.wait_for_views(is_idle=True)
        completed, deadline = dict(self._list("completed")), time.monotonic() + 120
        while time.monotonic() < deadline:
            self._take_deliveries()
            delivered = dict(self.history.alerts + self.history.exported)
            if delivered.keys() >= {*completed, *self.history.acknowledged["incidents"]}:
                break
            time.sleep(0.5)
        return len(completed) + len(self._list("failing"))

    def read_lists(self):
        """Return the id and the content of each item, by its list."""
        self._cluster.wait_for_views(is_idle=True)
        sections = [path.partition("/")[0] for path in self._settings]
        settings = [
            (f"{section}/{it['id']}", _read_name(it)) for section in sections for it in self._ask(section)["items"]
        ]
        return {"settings": settings} | {name: self._list(name) for name in _LISTS}

    def _list(self, name):
        path, query, key = _LISTS[name]
        pages = [self._ask(path, **query, limit=500)]
        while cursor := pages[-1]["next_cursor"]:
            pages.append(self._ask(path, **query, limit=500, cursor=cursor))
        return [(it[key], _describe(it)) for page in pages for it in page["items"]]

    def _ask(self, path, **query):
        def read_current():
            answer = self._call("GET", f"{_VIEW}/{path}", params=query)[1]
            return answer and answer["view"]["age_ms"] == 0 and answer

        return self._cluster.wait_until(read_current)
