"""Each webhook's queue, which is also its log. It is stored, so a restart continues it."""

from __future__ import annotations

import asyncio
import logging
import secrets
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple

from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.times import DAY, SECOND
from flowplane_engine.view.destinations.base.channel import Reporter
from flowplane_engine.view.outbound.errors import RemoteFailed
from flowplane_engine.view.outbound.rules import Outcome
from flowplane_shared.notices import TEST, TEST_ENDED
from flowplane_shared.webhooks import WEBHOOK_BACKOFF, should_give_up

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Awaitable, Callable, Collection, Sequence

    from flowplane_engine.view.destinations.base.channel import Channel
    from flowplane_engine.view.outbound.http_client import HttpClient
    from flowplane_engine.view.stalls.schemas import Alert

logger = logging.getLogger(__name__)

MAX_WEBHOOKS: Final = 10
MAX_PENDING: Final = 500
MAX_LOGGED: Final = 500
_KEPT_MS: Final = 30 * DAY
_PAUSE_SECONDS: Final = 0.1
# After this a message that may be about the log servers goes out anyway, ahead of those about instances.
_REPLICATION_SECONDS: Final = 30.0

# The log does not have these, so a rebuild keeps them. A delivery is pending, succeeded or failed. Its times are the
# machine's, by which a receiver checks the signature.
_TABLES: Final = """
CREATE TABLE IF NOT EXISTS deliveries (id INTEGER PRIMARY KEY AUTOINCREMENT, webhook TEXT, message_id TEXT, type TEXT,
    alert INT, created_at INT, due_at INT, state TEXT DEFAULT 'pending', attempts INT DEFAULT 0,
    rejections INT DEFAULT 0, attempted_at INT, status INT, error TEXT, body BLOB);
CREATE INDEX IF NOT EXISTS deliveries_by_webhook ON deliveries (webhook, state);
"""
_ADD: Final = """
INSERT INTO deliveries (webhook, message_id, type, alert, body, created_at, due_at) VALUES (?, ?, ?, ?, ?, ?, ?)"""
_DROP: Final = """
UPDATE deliveries SET state = 'failed', due_at = NULL, error = 'The queue was full, so this message was dropped.'
WHERE id IN (SELECT id FROM deliveries WHERE webhook = ? AND state = 'pending' ORDER BY id DESC LIMIT -1 OFFSET ?)"""
_FORGET: Final = """
DELETE FROM deliveries
WHERE id IN (SELECT id FROM deliveries WHERE webhook = ? AND state != 'pending' ORDER BY id DESC LIMIT -1 OFFSET ?)"""
# Somebody waits for a test, so it goes first. Its end is retried, and waits in line.
_PENDING: Final = f"""
SELECT id, due_at, alert FROM deliveries WHERE webhook = ? AND state = 'pending' ORDER BY type != '{TEST}', id"""
_NEXT: Final = f"{_PENDING} LIMIT 1"


class Attempt(NamedTuple):
    """The receiver's status, and what went wrong."""

    status: int | None
    error: str | None
    retry_after_seconds: float = 0
    is_last: bool = False


class Deliveries:
    """Sends each webhook's messages in order, at least once.

    Attributes:
        replicate: returns when the log servers have the queues, so that a successor repeats a message with its id.
        admit_unreplicated: gets the ids of a webhook and an alert, and returns whether its message goes without that.
    """

    def __init__(self, database: sqlite3.Connection, networks: Sequence[str], reporter: Reporter | None = None) -> None:
        """`networks` are allowed although they are not public."""
        database.executescript(_TABLES)
        self._database = database
        self._networks = networks
        self.reporter = reporter or Reporter()
        self.replicate: Callable[[], Awaitable[None]] | None = None
        self.admit_unreplicated: Callable[[str, int], bool] = lambda *_: True
        self._http_clients: dict[str, HttpClient] = {}
        self._has_work: dict[str, asyncio.Event] = {}

    def add(self, webhook: Channel, kind: str, time: int, alert: Alert | None = None) -> int:
        """Queue a message about something that happened at this time, and return the delivery's id."""
        body = webhook.encode(kind, time, alert, self.reporter)
        return self._queue(webhook.id, f"msg_{secrets.token_hex(16)}", kind, alert["id"] if alert else None, body)

    def add_test(self, webhook: Channel, time: int) -> int:
        """Queue a test, unless one is pending, and return its delivery. Tests must not push alerts out of the queue."""
        query = "SELECT id FROM deliveries WHERE webhook = ? AND state = 'pending' AND type = ?"
        if waiting := self._database.execute(query, (webhook.id, TEST)).fetchone():
            return int(waiting[0])
        delivery = self.add(webhook, TEST, time)
        # Even a test that times out may open an incident. An earlier end may be in flight, so it is replaced.
        if webhook.keeps_incidents:
            self._database.execute(f"DELETE FROM deliveries WHERE id IN ({query})", (webhook.id, TEST_ENDED))
            self.add(webhook, TEST_ENDED, time)
        return delivery

    def has_told(self, webhook_id: str, alert: int) -> bool:
        """Return whether a webhook's queue or log has a message about an alert."""
        query = "SELECT 1 FROM deliveries WHERE webhook = ? AND alert = ?"
        return bool(self._database.execute(query, (webhook_id, alert)).fetchone())

    def list_unconfirmed_ends(self, webhook_id: str) -> set[int | None]:
        """Return the alerts whose end a webhook has not confirmed. None stands for a test."""
        query = "SELECT alert FROM deliveries WHERE webhook = ? AND type IN ('alert.closed', ?) AND state != ?"
        return {alert for (alert,) in self._database.execute(query, (webhook_id, TEST_ENDED, "succeeded"))}

    def replay(self, delivery: int) -> int:
        """Queue a message again unless it is still pending, end the backoff, and return the pending delivery."""
        query = "SELECT state, webhook, message_id, type, alert, body FROM deliveries WHERE id = ?"
        state, webhook_id, *message = self._database.execute(query, (delivery,)).fetchone()
        self.end_backoff(webhook_id)
        return delivery if state == "pending" else self._queue(webhook_id, *message)

    def end_backoff(self, webhook_id: str) -> None:
        """Make a webhook's pending messages due now."""
        query = "UPDATE deliveries SET due_at = ? WHERE webhook = ? AND state = 'pending'"
        self._database.execute(query, (read_wall_ms(), webhook_id))
        self._wake(webhook_id)

    def list_webhooks(self) -> list[str]:
        """Return the ids of the webhooks that have deliveries."""
        return [webhook_id for (webhook_id,) in self._database.execute("SELECT DISTINCT webhook FROM deliveries")]

    def delete_old(self, webhook_ids: Collection[str]) -> None:
        """Delete old deliveries, and those of all other webhooks."""
        self._has_work = {key: event for key, event in self._has_work.items() if key in webhook_ids}
        others = f"webhook NOT IN ({', '.join('?' * len(webhook_ids))})"
        values = *webhook_ids, read_wall_ms() - _KEPT_MS
        self._database.execute(f"DELETE FROM deliveries WHERE {others} OR created_at < ?", values)

    async def run(self, webhook: Channel) -> None:
        """Work through a webhook's queue until this is cancelled."""
        has_work = self._has_work[webhook.id] = asyncio.Event()
        while True:
            has_work.clear()
            if (found := self._database.execute(_NEXT, (webhook.id,)).fetchone()) is None:
                await has_work.wait()
            # A longer wait means that the clock has jumped backwards.
            elif 0 < (wait_ms := found[1] - read_wall_ms()) <= WEBHOOK_BACKOFF.max_seconds * SECOND:
                with suppress(TimeoutError):
                    async with asyncio.timeout(wait_ms / SECOND):
                        await has_work.wait()
            else:
                if (delivery := await self._choose(webhook.id, found[0])) is not None:
                    await self._send(webhook, delivery)
                await asyncio.sleep(_PAUSE_SECONDS)

    def _queue(self, webhook_id: str, *message: object) -> int:
        now = read_wall_ms()
        delivery = self._database.execute(_ADD, (webhook_id, *message, now, now)).lastrowid
        if self._database.execute(_DROP, (webhook_id, MAX_PENDING)).rowcount:
            self._database.execute(_FORGET, (webhook_id, MAX_LOGGED))
        self._wake(webhook_id)
        assert delivery is not None
        return delivery

    def _wake(self, webhook_id: str) -> None:
        if webhook_id in self._has_work:
            self._has_work[webhook_id].set()

    async def _choose(self, webhook_id: str, first: int) -> int | None:
        """Return the first delivery once it is replicated, or else the first that may go out without that, if due."""
        with suppress(TimeoutError):
            if self.replicate is not None:
                await asyncio.wait_for(self.replicate(), _REPLICATION_SECONDS)
            return first
        for delivery, due_at, alert in self._database.execute(_PENDING, (webhook_id,)).fetchall():
            if alert is None or self.admit_unreplicated(webhook_id, alert):
                return int(delivery) if delivery == first or due_at <= read_wall_ms() else None
        return None

    async def _send(self, webhook: Channel, delivery: int) -> None:
        query = "SELECT message_id, body FROM deliveries WHERE id = ?"
        if message := self._database.execute(query, (delivery,)).fetchone():
            self._record(webhook, delivery, await self.post(webhook, *message))

    async def post(self, webhook: Channel, message_id: str, message: bytes) -> Attempt:
        """Send a message once."""
        try:
            body = webhook.render(message, self.reporter)
        except ValueError:
            return Attempt(None, "The stored message is damaged, so it was not sent.", is_last=True)
        headers = webhook.make_headers(message_id, read_wall_ms() // SECOND, body)
        try:
            response = await webhook.post(self._find_http_client(webhook), body, headers)
        except RemoteFailed as error:
            return Attempt(None, str(error))
        return Attempt(response.status, webhook.describe_refusal(response), response.retry_after_seconds)

    async def probe(self, webhook: Channel) -> str:
        """Try a webhook for `run_probe`, in a way that nobody notices."""
        return await webhook.probe(self._find_http_client(webhook))

    def _find_http_client(self, webhook: Channel) -> HttpClient:
        # Only views that send something pay for HTTP and the trusted certificates.
        from flowplane_engine.view.outbound.http_client import HttpClient  # noqa: PLC0415

        if webhook.kind not in self._http_clients:
            self._http_clients[webhook.kind] = HttpClient(webhook.rules, self._networks, lookups=MAX_WEBHOOKS)
        return self._http_clients[webhook.kind]

    def _record(self, webhook: Channel, delivery: int, attempt: Attempt) -> None:
        status, error = attempt.status, attempt.error
        query = "SELECT type, created_at, attempts + 1, rejections, state FROM deliveries WHERE id = ?"
        # It may have been dropped from a full queue meanwhile.
        if (found := self._database.execute(query, (delivery,)).fetchone()) is None:
            return
        (kind, created_at, attempts, rejections, state), now = found, read_wall_ms()
        rejections += status is not None and webhook.rules.classify(status) in (Outcome.REDIRECTED, Outcome.REJECTED)
        if error is None:
            state = "succeeded"
        elif kind == TEST or attempt.is_last or should_give_up(rejections, (now - created_at) / SECOND):
            state = "failed"
            logger.warning("delivery_failed webhook=%s status=%s attempts=%d", webhook.id, status, attempts)
        pause_seconds = max(WEBHOOK_BACKOFF.after(attempts), attempt.retry_after_seconds)
        due_at = now + round(pause_seconds * SECOND) if state == "pending" else None
        self._database.execute(
            "UPDATE deliveries SET (state, due_at, attempts, rejections, attempted_at, status, error) "
            "= (?, ?, ?, ?, ?, ?, ?) WHERE id = ?",
            (state, due_at, attempts, rejections, now, status, error, delivery),
        )
        self._database.execute(_FORGET, (webhook.id, MAX_LOGGED))
