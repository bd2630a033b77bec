"""Completed instances and outside events, which only the view keeps, to be carried across a change of release."""

import threading
import uuid
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

import requests
from pyzeebe.proto import gateway_pb2

from embedded.http_client import wait_for
from tests.e2e.clusters import connect
from tests.provisioning.backends.ledger import retried

MODEL = b"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL">
  <process id="brief" isExecutable="true"><startEvent id="start"/></process>
</definitions>"""


class Past:
    def __init__(self, stack, cluster):
        self._stack, self._cluster = stack, cluster
        self._instances, self._events = set(), set()
        self._listed = set()

    def add(self):
        """Complete some instances, and send an event."""
        with connect(self._stack, self._cluster) as engine:
            model = gateway_pb2.Resource(name="brief.bpmn", content=MODEL)
            retried(lambda: engine.call("DeployResource", resources=[model]))
            for _ in range(6):
                started = retried(lambda: engine.call("CreateProcessInstance", bpmnProcessId="brief", version=-1))
                self._instances.add(str(started.processInstanceKey))
        with self._open_session() as session:
            wait_for(lambda: self._send_event(session), seconds=120, what="The intake")

    @contextmanager
    def under_load(self):
        """Send events while the block runs."""
        is_over = threading.Event()

        def send_events():
            while not is_over.wait(0.2):
                self._send_event(session)

        with self._open_session() as session, ThreadPoolExecutor(1) as pool:
            sending = pool.submit(send_events)
            try:
                yield
            finally:
                is_over.set()
            sending.result()

    def check(self, *, lacks_event_log=False):
        """Assert that all that was acknowledged is listed once and as before.

        A release without an event log lacks the events that arrived while node 0 went back to it, until an upgrade.
        """
        with self._open_session() as session:
            instances, events = self._list(session, "instances", process="brief"), self._list(session, "events")
        items = [(it["key"], it["state"], it["started_at"], it["ended_at"], it["is_partial"]) for it in instances]
        items += [(it["id"], it["received_at"], it["data"]) for it in events]
        counts = Counter(name for name, *_ in items)
        expected = self._instances if lacks_event_log else self._instances | self._events
        wrong = {name: counts[name] for name in expected if counts[name] != 1}
        assert not wrong, f"These are not listed once: {wrong}"
        assert self._listed <= set(items), f"These have changed or are gone: {self._listed - set(items)}"
        self._listed = set(items)

    def _open_session(self):
        session = requests.Session()
        session.trust_env, session.verify = False, self._cluster.variables["GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"]
        session.headers["Authorization"] = f"Bearer {self._stack.access_token(self._cluster.variables)}"
        return session

    def _request(self, session, method, path, **options):
        """Return the answer, or None while a node or its view restarts."""
        url = f"https://{self._cluster.variables['ZEEBE_ADDRESS']}/view/v1/{path}"
        with suppress(requests.ConnectionError, requests.Timeout):
            response = session.request(method, url, timeout=30, **options)
            assert response.status_code in (200, 503), response.text
            return response.json() if response.ok else None
        return None

    def _send_event(self, session):
        event = {"specversion": "1.0", "id": uuid.uuid4().hex, "source": "shop", "type": "order.placed", "data": 7}
        if answer := self._request(session, "POST", "events", json=event):
            self._events.add(event["id"])
        return answer

    def _list(self, session, path, **query):
        def read_current_page():
            page = self._request(session, "GET", path, params=query)
            return page if page and page["view"]["age_ms"] == 0 else None

        # The first request tells the view how far the logs go.
        wait_for(read_current_page, seconds=120, what="The view")
        items = []
        while True:
            page = wait_for(read_current_page, seconds=120, what="The view")
            items += page["items"]
            if not page["next_cursor"]:
                return items
            query["cursor"] = page["next_cursor"]
