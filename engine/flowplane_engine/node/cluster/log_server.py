"""This node's log server, as one of the cluster's: keeps it running, and tells whether it has caught up."""

from __future__ import annotations

import errno
import logging
import socket
import time
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.node.option_values import is_ip_address
from flowplane_engine.storage.log.client import LogClient, RequestFailed
from flowplane_engine.storage.log.damage_reports import DamageReports
from flowplane_engine.storage.log.errors import LogUnavailable, StorageDisabled
from flowplane_engine.storage.log.server import SYSTEM_USER, LogServer, check_durability
from flowplane_engine.storage.log.stream import stream_name
from flowplane_engine.support.exit_codes import CannotRun, Problem

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.node.cluster.identity import ClusterIdentity
    from flowplane_engine.node.option_values import Address
    from flowplane_engine.node.settings import ClusterSettings
    from flowplane_engine.storage.folder import DataFolder
    from flowplane_engine.storage.log.replicated import ReplicatedLog
    from flowplane_engine.support.idling import Idling

logger = logging.getLogger(__name__)

_POLL_SECONDS: Final = 0.25
# After this many exits without having caught up, the node reports its log server as failed.
_MAX_EXITS: Final = 3
_RETRY_SECONDS: Final = 2.0
# A server notices damage only when it reads the block.
_SEARCH_SECONDS: Final = 30.0
# A server writes this file only at its start. It would recreate other files in a folder that was emptied while it runs.
_FIRST_FILE: Final = "jetstream/SYSTEM/_js_/_meta_/meta.inf"

# A restarted server is refused as a duplicate until the others notice that its old routes are dead, hence the pings.
# The servers know each other by `routes` alone: an advertised address might be a pod's previous one.
_CONFIGURATION: Final = """\
listen: "{listen}"
max_connections: 256
tls {{ cert_file: "{file}", key_file: "{file}", ca_file: "{file}", verify: true, timeout: 10, handshake_first: true }}
cluster {{
  name: "log"
  listen: "{route}"
  routes: [{routes}]
  tls {{ cert_file: "{file}", key_file: "{file}", ca_file: "{file}", timeout: 10 }}
  no_advertise: true
  pool_size: 1
  ping_interval: "2s"
  ping_max: 3
}}
"""


class ClusterLogServer(LogServer):
    """A log server of a cluster. It has no safety copy: going back to one would undo its votes.

    Attributes:
        address: where this node reaches it.
        is_current: it has caught up with every log and keeps up, so another log server may stop.
        is_damaged: it has given up on a damaged file, and has not caught up since.
        holes: for each log of which this server lacks records, the log's end at the time when that was found.
    """

    def __init__(self, folder: DataFolder, settings: ClusterSettings, identity: ClusterIdentity) -> None:
        node_id = folder.layout.node_id
        super().__init__(folder.log, name_server(node_id))
        own = settings.log_servers[node_id]
        if is_ip_address(own.host):
            self.address = own
        else:
            self.address = replace(own, host="127.0.0.1")
        self.is_current = False
        self.is_damaged = False
        self._damage_reports = DamageReports(self.folder / "server.log")
        self._identity = identity
        self.holes: dict[int, int] = {}
        self._next_check = 0.0
        self._exits = 0
        self._had_full_disk = False
        self.listens_on = own.for_listening
        self._route = settings.log_routes[node_id].for_listening
        routes = (f'"nats://{route}"' for other, route in enumerate(settings.log_routes) if other != node_id)
        self._settings = _CONFIGURATION.format(
            listen=self.listens_on, route=self._route, routes=", ".join(routes), file=identity.file
        )

    @property
    def has_failed(self) -> bool:
        """Whether the server keeps exiting."""
        return self._exits >= _MAX_EXITS

    @property
    def has_files(self) -> bool:
        """Whether the server has run on this folder before."""
        return (self.folder / _FIRST_FILE).exists()

    def check_addresses(self) -> None:
        """Raise `CannotRun` if the server could not listen."""
        for address in (self.listens_on, self._route):
            _check_available(address)

    def start(self) -> None:
        """Start the server for the first time.

        Raises:
            CannotRun: it cannot run.
        """
        self.check_addresses()
        try:
            self.launch(self._settings, self._identity.password)
        except OSError as error:
            if error.errno == errno.ENOSPC:
                problem = Problem.DISK_FULL
            else:
                problem = Problem.LOG_SERVER_FAILED
            raise CannotRun(problem, f"The log server cannot be started: {error}") from error

    async def keep_running(self, idling: Idling) -> None:
        """Start the server again whenever it exits. Return if it has lost its files, and must not simply start."""
        while True:
            await idling.pause(_RETRY_SECONDS if self.has_failed else _POLL_SECONDS)
            if self.is_running:
                continue
            self.is_current = False
            self._exits += 1
            logger.error("log_server_exited details=%s", self.folder / "server.log")
            if not self.has_files:
                return
            try:
                self.launch(self._settings, self._identity.password)
            except OSError as error:
                logger.error("log_server_not_started reason=%s", error.strerror)

    def look_for_damage(self) -> None:
        """Update `is_damaged`."""
        if not self.is_current and self._damage_reports.has_new() and not self.is_damaged:
            logger.error("log_server_damaged details=%s", self.folder / "server.log")
            self.is_damaged = True

    def watch_disk(self, *, is_full: bool) -> None:
        """Restart a lagging server when its disk has space again: after a failed write, it never writes again."""
        if is_full:
            self._had_full_disk = True
            self._next_check = 0.0
        elif self._had_full_disk and not self.is_current:
            logger.warning("log_server_restarted reason=disk_was_full")
            self._had_full_disk = False
            self.kill()

    async def check(self, logs: Sequence[ReplicatedLog]) -> None:
        """Find out whether the server has caught up. Both it and each log's leading server must say so."""
        if self.is_current and any(self.name in log.missing_servers for log in logs):
            logger.warning("log_server_lags details=%s", self.folder / "server.log")
            self.is_current = False
        has_caught_up = not self.is_current and all(self.name in log.current_servers for log in logs)
        # The periodic check does not wait for the leading servers. If a majority has stopped storing, no server leads.
        if not (has_caught_up or time.monotonic() >= self._next_check) or not self.is_running:
            return
        self._next_check = time.monotonic() + _SEARCH_SECONDS
        try:
            async with LogClient() as observer:
                await observer.connect(
                    f"tls://{self.address}", SYSTEM_USER, self._identity.password, self._identity.tls
                )
                await check_durability(observer, self.name)
                if not (has_caught_up or self.is_current):
                    return
                await self._find_holes(observer, logs)
                health = await observer.request("$SYS.REQ.SERVER.PING.HEALTHZ", {"server_name": self.name})
        except RequestFailed:
            return
        except StorageDisabled:
            self.is_current = False
            self._had_full_disk = True
            return
        except LogUnavailable as error:
            logger.error("log_server_unusable reason=%s", error)
            return
        if has_caught_up and health["data"]["status"] == "ok":
            self.is_current = True
            self.is_damaged = False
            self._exits = 0

    async def _find_holes(self, observer: LogClient, logs: Sequence[ReplicatedLog]) -> None:
        """Find the logs of which this server lacks records.

        A server drops damaged records and still counts as current. While it leads, a replay may find those records
        nowhere.
        """
        streams = await describe_own_streams(observer, self.name)
        for log in logs:
            state = streams.get(stream_name(log.partition), {}).get("state", {})
            if state.get("first_seq", 0) > log.first_position:
                # The log may just have been truncated. Otherwise this server has lost its oldest files.
                await log.refresh()
            missing = state.get("num_deleted", 0) + max(state.get("first_seq", 0) - log.first_position, 0)
            if not missing:
                self.holes.pop(log.partition, None)
            elif log.partition not in self.holes:
                logger.error("log_replica_damaged partition=%d records=%d", log.partition, missing)
                self.holes[log.partition] = state["last_seq"]


def name_server(node_id: int) -> str:
    """Return the name by which the other log servers know a node's."""
    return f"log-{node_id}"


async def describe_own_streams(observer: LogClient, server: str) -> dict[str, dict[str, Any]]:
    """Return what one server knows of each stream, whether or not it leads it. Raises `RequestFailed`."""
    wanted = {"server_name": server, "accounts": True, "streams": True}
    accounts = (await observer.request("$SYS.REQ.SERVER.PING.JSZ", wanted))["data"].get("account_details", ())
    return {stream["name"]: stream for account in accounts for stream in account.get("stream_detail", ())}


def _check_available(address: Address) -> None:
    """Raise `CannotRun` if the server could not listen there. It would only say so in its own log file."""
    if ":" in address.host:
        family = socket.AF_INET6
    else:
        family = socket.AF_INET
    try:
        socket.create_server((address.host, address.port), family=family).close()
    except OSError as error:
        message = f"The log server cannot listen on {address}: {error.strerror}."
        raise CannotRun(Problem.ADDRESS_NOT_AVAILABLE, message) from error
