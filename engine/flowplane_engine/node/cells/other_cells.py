"""The other cells as one node sees them: which nodes it reaches, what they lead, and requests to them."""

from __future__ import annotations

import asyncio
import logging
from functools import partial
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.node.cells.reports import NodeReport, PartitionReport
from flowplane_engine.node.errors import NotLeader, Unavailable
from flowplane_engine.support.channel import Channel, ChannelClosed, read_first_message
from flowplane_engine.support.redaction import describe_failure
from flowplane_engine.support.replies import Reply, begin_reply

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterable

    from flowplane_engine.storage.layout import Layout

logger = logging.getLogger(__name__)

# A link is closed after this many of the observer's own ticks without a message, as with heartbeats within a cell.
_DEAD_TICKS: Final = 3
# A node shares this if requests to it can be withdrawn. A release before 1.9.0 would close the link.
WITHDRAWAL_FACT: Final = "takes withdrawals"
_REPORT_TOPIC: Final = "report"
# Tells the nodes of a cell that the link with another of them has ended.
LOST_LINK_TOPIC: Final = "lost link"
# The first byte of a response.
_ANSWERED: Final = b"+"
_NOT_DONE: Final = b"-"
_FAILED: Final = b"?"
_UNKNOWN_OUTCOME: Final = "A node of another cell did not respond. The call may have taken effect."

_encode = msgspec.msgpack.Encoder().encode
_decode_message = msgspec.msgpack.Decoder(tuple[str, bytes]).decode
_decode_report = msgspec.msgpack.Decoder(NodeReport).decode


async def read_report(reader: asyncio.StreamReader) -> NodeReport:
    """Return the report with which a node begins each connection. Raises `OSError` or `EOFError`."""
    _, content = _decode_message(await read_first_message(reader))
    return _decode_report(content)


class _CellLink:
    """A connection with a node of another cell. That node's first report tells which one it is."""

    channel: Channel
    node_id: int | None = None
    silent_ticks = 0


class OtherCells:
    """Asks and answers the nodes of other cells. In a cluster of one cell, it stays empty.

    Attributes:
        own_id: this node's id in the cluster.
        reports: the latest report of each node that has a link with this one, by its id in the cluster.
        leaders: the node that leads each partition of another cell, as far as this node reaches one.
        partitions: what those leaders report.
        listeners: called when a report has changed, or a link has ended.
        describe: returns this node's report, without its facts.
    """

    describe: Callable[[], NodeReport]

    def __init__(self, layout: Layout) -> None:
        self.own_id = layout.cluster_node_id
        self.reports: dict[int, NodeReport] = {}
        self.leaders: dict[int, int] = {}
        self.partitions: dict[int, PartitionReport] = {}
        self.listeners: list[Callable[[], None]] = []
        self._layout = layout
        self._links: list[_CellLink] = []
        self._by_node: dict[int, _CellLink] = {}
        self._handlers: dict[str, Callable[[bytes], Awaitable[bytes]]] = {}
        self._facts: dict[str, Callable[[], bytes]] = {}

    @property
    def reaches_all_nodes(self) -> bool:
        """Whether this node has a link with every node of every other cell."""
        return len(self.reports) == (self._layout.cells - 1) * self._layout.replicas

    @property
    def linked_nodes(self) -> set[int | None]:
        """The nodes that get this node's reports. None stands for one whose first report has not come yet."""
        return {link.node_id for link in self._links}

    def reaches(self, cell: int) -> bool:
        """Return whether this node has a link with a ready node of a cell. A cell without its majority has none."""
        return any(report.cell == cell and report.is_ready for report in self.reports.values())

    def list_unreachable(self) -> list[int]:
        """Return the other cells that have a partition whose leader this node does not reach."""
        layout = self._layout
        cells = {layout.find_cell(partition) for partition in layout.all_partition_ids if partition not in self.leaders}
        return sorted(cells - {layout.cell})

    # Requests ---------------------------------------------------------------------------------------------------------

    def serve(self, topic: str, handler: Callable[[bytes], Awaitable[bytes]]) -> None:
        """Answer the requests on a topic. A handler raises `NotLeader` if it has done nothing."""
        self._handlers[topic] = handler

    async def ask_node(
        self, node_id: int, topic: str, content: bytes, seconds: float, *, may_withdraw: bool = False
    ) -> bytes:
        """Return the response of a node in another cell.

        Raises:
            NotLeader: nothing was done.
            Unavailable: there is no response, and the outcome is not known.
        """
        link = self._by_node.get(node_id)
        if link is None or link.channel.receiving.done():
            raise NotLeader
        try:
            async with asyncio.timeout(seconds):
                response = await link.channel.request(_encode((topic, content)), may_withdraw=may_withdraw)
        except ChannelClosed, TimeoutError:
            raise Unavailable(_UNKNOWN_OUTCOME) from None
        if response == _NOT_DONE:
            raise NotLeader
        if response == _FAILED:
            raise Unavailable(_UNKNOWN_OUTCOME)
        return response[1:]

    async def ask_leader(self, partition: int, topic: str, content: bytes, seconds: float) -> bytes:
        """Ask the leader of a partition in another cell. Raises as `ask_node`."""
        if partition not in self.leaders:
            raise NotLeader
        return await self.ask_node(self.leaders[partition], topic, content, seconds)

    async def ask_cell(
        self, cell: int, topic: str, content: bytes, seconds: float, *, may_withdraw: bool = False
    ) -> bytes:
        """Ask a ready node of another cell. Raises as `ask_node`."""
        ready = sorted(node_id for node_id, report in self.reports.items() if report.cell == cell and report.is_ready)
        # A node that hangs loses its partitions sooner than its links.
        leading = [node_id for node_id in ready if node_id in self.leaders.values()]
        nodes = leading or ready
        if not nodes:
            raise NotLeader
        chosen = nodes[self._layout.node_id % len(nodes)]
        may_withdraw &= WITHDRAWAL_FACT in self.reports[chosen].facts
        return await self.ask_node(chosen, topic, content, seconds, may_withdraw=may_withdraw)

    def tell_all(self, topic: str, content: bytes) -> None:
        """Send a message that needs no response over every link."""
        message = _encode((topic, content))
        for link in self._links:
            link.channel.tell(message)

    def tell_nodes(self, node_ids: Iterable[int], topic: str, content: bytes) -> None:
        """Like `tell_all`, for those of these nodes that have a link."""
        message = _encode((topic, content))
        for node_id in self._by_node.keys() & node_ids:
            self._by_node[node_id].channel.tell(message)

    # Reports ----------------------------------------------------------------------------------------------------------

    def share(self, name: str, read: Callable[[], bytes]) -> None:
        """Add a small fact to each of this node's reports."""
        self._facts[name] = read

    def announce(self) -> None:
        """Send this node's report now. It arrives before every later request or response."""
        if self._links:
            self.tell_all(_REPORT_TOPIC, self._encode_report())

    def _encode_report(self) -> bytes:
        facts = {name: read() for name, read in self._facts.items()}
        return _encode(msgspec.structs.replace(self.describe(), facts=facts))

    def _hear(self, link: _CellLink, report: NodeReport) -> None:
        if link not in self._links:
            return
        node_id = report.member.node_id
        if link.node_id is None:
            # A cell that is being added calls before this node has been restarted with it.
            if report.cell > self._layout.cells or report.cell == self._layout.cell:
                self._drop(link)
                return
            if previous := self._by_node.get(node_id):
                self._drop(previous)
            link.node_id = node_id
            self._by_node[node_id] = link
            logger.info("cell_link_opened cell=%d node=%d", report.cell, node_id)
        if report != self.reports.get(node_id):
            self.reports[node_id] = report
            self._follow_reports()

    def _follow_reports(self) -> None:
        self.leaders = {}
        self.partitions = {}
        for node_id, report in self.reports.items():
            for partition, claim in report.leads.items():
                if partition not in self.partitions or claim.term > self.partitions[partition].term:
                    self.leaders[partition] = node_id
                    self.partitions[partition] = claim
        for listener in self.listeners:
            listener()

    # Links ------------------------------------------------------------------------------------------------------------

    def attach(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> asyncio.Task[None]:
        """Use an authenticated connection as a link, and return a task that ends with it."""
        link = _CellLink()
        link.channel = Channel(reader, writer, lambda message: self._answer(link, message))
        link.channel.receiving.add_done_callback(lambda _: self._drop(link))
        self._links.append(link)
        link.channel.tell(_encode((_REPORT_TOPIC, self._encode_report())))
        return link.channel.receiving

    def tick(self) -> None:
        """Close the links that have been silent for too long, and send this node's report over the others."""
        for link in list(self._links):
            link.silent_ticks += 1
            if link.silent_ticks > _DEAD_TICKS:
                self._drop(link)
        self.announce()

    async def close(self, seconds: float) -> None:
        """Wait for the responses that are being prepared, and close all links."""
        await asyncio.gather(*(link.channel.finish(seconds) for link in self._links))
        for link in list(self._links):
            self._drop(link)

    def _drop(self, link: _CellLink) -> None:
        if link not in self._links:
            return
        self._links.remove(link)
        link.channel.receiving.cancel()
        if link.node_id is not None:
            del self._by_node[link.node_id]
            report = self.reports.pop(link.node_id)
            logger.info("cell_link_closed cell=%d node=%d", report.cell, link.node_id)
            self._follow_reports()
            for node_id, other in self.reports.items():
                if other.cell == report.cell:
                    self._by_node[node_id].channel.tell(_encode((LOST_LINK_TOPIC, b"")))

    def _answer(self, link: _CellLink, message: bytes) -> Reply[bytes]:
        link.silent_ticks = 0
        topic, content = _decode_message(message)
        return begin_reply(partial(self._handle, link, topic, content)).then(partial(_mark_outcome, topic))

    def _handle(self, link: _CellLink, topic: str, content: bytes) -> Awaitable[bytes]:
        if topic == _REPORT_TOPIC:
            self._hear(link, _decode_report(content))
            return Reply(None, b"")
        if topic not in self._handlers or link.node_id is None:
            raise NotLeader
        return self._handlers[topic](content)


def _mark_outcome(topic: str, read: Callable[[], bytes]) -> bytes:
    try:
        return _ANSWERED + read()
    except NotLeader:
        return _NOT_DONE
    except Unavailable:
        return _FAILED
    except Exception as error:  # noqa: BLE001 - the link carries other requests too
        logger.error("cell_request_failed topic=%s reason=%s", topic, describe_failure(error))
        return _FAILED
