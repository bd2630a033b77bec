"""The homes that a command can have in a cluster with several partitions."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, NamedTuple

from flowplane_engine.core.flow.business_ids import find_required_home
from flowplane_engine.core.partitioning import FIRST_PARTITION, partition_of_key
from flowplane_engine.core.state.formats import BUSINESS_ID_FORMAT, check_format
from flowplane_engine.core.waits.delayed import may_hide_subscription
from flowplane_engine.node.errors import KeyPassedOn
from flowplane_engine.node.gateway.homes import Homes
from flowplane_engine.node.gateway.missed_changes import MissedChanges
from flowplane_engine.node.gateway.placement import Placement
from flowplane_engine.node.partitions.defects import SETTINGS_KEY, list_deferred
from flowplane_engine.node.server.trace_context import IDEMPOTENCY_KEY
from flowplane_engine.protocol.refusals import Refused, RpcStatus

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.node.partitions.node import Node

_CONFIRMATION_SECONDS: Final = 10.0


class Router:
    """What a node knows when it chooses a partition."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self.homes = Homes(node)
        self.placement = Placement(node)
        self.missed = MissedChanges(node)


class Arrival(NamedTuple):
    """A request that has reached the leader of a partition.

    Attributes:
        run: runs its handler here.
        pass_on: sends it to the leader of another partition instead.
    """

    router: Router
    partition: int
    request: Any
    run: Callable[[], Awaitable[Any]]
    pass_on: Callable[[int], Awaitable[Any]]


class Home:
    """Chooses a command's partition, and says what its leader does about the other partitions."""

    def choose(self, router: Router, request: Any) -> int:
        """Return the partition. Raises `Refused`."""
        raise NotImplementedError

    def is_direct(self, router: Router, partition: int, request: Any) -> bool:
        """Return whether the partition's leader only runs the handler. Otherwise it calls `serve`."""
        return True

    async def serve(self, arrival: Arrival) -> Any:
        """Return the response."""
        return await arrival.run()


class FirstPartition(Home):
    """The partition that keeps what belongs to the whole cluster."""

    def choose(self, router: Router, request: Any) -> int:
        """See `Home`."""
        return FIRST_PARTITION


class NamedPartition(Home):
    """The partition that the request names in its member `partition`."""

    def choose(self, router: Router, request: Any) -> int:
        """See `Home`."""
        return int(request.partition)


class AnyPartition(Home):
    """The partition that would get the next instance."""

    def choose(self, router: Router, request: Any) -> int:
        """See `Home`."""
        return router.placement.choose()


class ByKey(Home):
    """The partition of the key in one of the request's members."""

    def __init__(self, member: str = "key") -> None:
        self._member = member

    def choose(self, router: Router, request: Any) -> int:
        """See `Home`."""
        node = router.node
        partition = partition_of_key(getattr(request, self._member))
        if FIRST_PARTITION <= partition <= node.layout.partitions and partition not in node.postponed_partitions:
            return partition
        # Any partition can say that it does not know a key.
        own = node.first_replica
        # A cell that is being added has neither the decisions nor the cluster variables that an evaluation reads.
        return own.id if own.id <= node.growth.count_open() else FIRST_PARTITION


class OfJobCompletion(ByKey):
    """The partition of a job."""

    def choose(self, router: Router, request: Any) -> int:
        """See `Home`."""
        if request.business_id:
            _check_upgraded(router.node, "Late business ids")
        return ByKey.choose(self, router, request)


class OfInnerRequest(Home):
    """The home of the request that another one has in its member `request`."""

    def __init__(self, inner: ByKey) -> None:
        self._inner = inner

    def choose(self, router: Router, request: Any) -> int:
        """See `Home`."""
        return self._inner.choose(router, request.request)


def _check_upgraded(node: Node, feature: str) -> None:
    """Raise `CommandRejected` if a leader may run a release that would ignore a request's business id."""
    # A missing node hides the common format, but a partition that has reached it proves it too.
    newest = max(node.list_states(), key=lambda state: state.format)
    check_format(newest, BUSINESS_ID_FORMAT, node.find_common_format(), feature)


class OfBusinessId(Home):
    """The home of a start's business id while the cluster keeps those unique, and otherwise any partition."""

    def read_id(self, request: Any) -> str:
        """Return the business id of the instance that a request starts, or ""."""
        business_id: str = request.business_id
        return business_id

    def choose_freely(self, router: Router, request: Any) -> int:
        """Return the partition of a start that needs no lock."""
        return router.placement.choose()

    def choose(self, router: Router, request: Any) -> int:
        """See `Home`."""
        business_id = self.read_id(request)
        if business_id and (home := find_required_home(router.node.first_replica.state, business_id)):
            return home
        return self.choose_freely(router, request)

    def is_direct(self, router: Router, partition: int, request: Any) -> bool:
        """See `Home`."""
        return not self._find_other_home(router, partition, request)

    async def serve(self, arrival: Arrival) -> Any:
        """See `Home`."""
        if home := self._find_other_home(arrival.router, arrival.partition, arrival.request):
            return await arrival.pass_on(home)
        return await arrival.run()

    def _find_other_home(self, router: Router, partition: int, request: Any) -> int:
        """The node that has chosen this partition may not have known of the setting yet."""
        business_id = self.read_id(request)
        if not business_id:
            return 0
        home = find_required_home(router.node.replicas[partition].partition.engine.state, business_id)
        return 0 if home == partition else home


class OfStart(OfBusinessId):
    """The home of a start's idempotency key, or that of `OfBusinessId` if it has none.

    A key is not refused during an upgrade: that would stop clients that have always sent one, and protect nobody,
    because the nodes of an earlier release accept and ignore it.
    """

    def choose(self, router: Router, request: Any) -> int:
        """See `Home`."""
        if key := IDEMPOTENCY_KEY.get():
            return router.homes.find_for_key(key)
        if request.business_id:
            return super().choose(router, request)
        return router.placement.choose()

    def is_direct(self, router: Router, partition: int, request: Any) -> bool:
        """See `Home`. Only a growth or a business id moves a key to further homes."""
        if not IDEMPOTENCY_KEY.get():
            return not request.business_id or super().is_direct(router, partition, request)
        if request.business_id:
            return False
        state = router.node.replicas[partition].partition.engine.state
        return max(state.partitions, partition) <= router.node.layout.message_partitions

    async def serve(self, arrival: Arrival) -> Any:
        """See `Home`. This node calls the key's next home itself, so the client's node may run any release."""
        if not IDEMPOTENCY_KEY.get():
            return await super().serve(arrival)
        arrival.router.homes.prepare_for_key(arrival.partition)
        try:
            return await arrival.run()
        except KeyPassedOn as passed:
            next_home = passed.home
            arrival.request.is_key_new = passed.is_last
        return await arrival.pass_on(next_home)


class OfCamunda7Start(OfBusinessId):
    """A business key is a business id. A start that is part of a message with receivers has the key of the first."""

    def read_id(self, request: Any) -> str:
        """See `OfBusinessId`."""
        business_key: str = request.command.business_key
        return business_key

    def choose_freely(self, router: Router, request: Any) -> int:
        """See `OfBusinessId`."""
        if request.key:
            return ByKey().choose(router, request)
        return router.placement.choose()


class OfMessage(Home):
    """The home of a message's correlation key, or any partition if the message can only start instances."""

    def choose(self, router: Router, request: Any) -> int:
        """See `Home`."""
        if request.business_id:
            _check_upgraded(router.node, "Messages with a business id")
        return router.homes.find_for_message(request, router.node.first_replica.state) or router.placement.choose()

    def is_direct(self, router: Router, partition: int, request: Any) -> bool:
        """See `Home`."""
        relay = router.node.relay
        if relay and relay.receivers and not relay.receivers[partition].is_current():
            return False
        return _find_other_home(router, partition, request) is None

    async def serve(self, arrival: Arrival) -> Any:
        """See `Home`."""
        if home := _find_other_home(arrival.router, arrival.partition, arrival.request):
            return await arrival.pass_on(home)
        relay = arrival.router.node.relay
        if not (relay and relay.receivers):
            return await arrival.run()
        await relay.receivers[arrival.partition].wait_until_current()
        return await self.serve_among_cells(arrival)

    async def serve_among_cells(self, arrival: Arrival) -> Any:
        """Return the response, once the partition has the requests that have piled up in other cells."""
        return await arrival.run()


class OfCorrelation(OfMessage):
    """The message is not kept, so it must not pass over a subscription that is held up in another cell."""

    def is_direct(self, router: Router, partition: int, request: Any) -> bool:
        """See `Home`."""
        relay = router.node.relay
        return not (relay and relay.receivers) and super().is_direct(router, partition, request)

    async def serve_among_cells(self, arrival: Arrival) -> Any:
        """See `OfMessage`."""
        node = arrival.router.node
        assert node.relay is not None
        if not may_hide_subscription(node.replicas[arrival.partition].state, arrival.request.name):
            response = await arrival.run()
            if response.message_key:
                return response
        if silent := await node.relay.receivers[arrival.partition].fetch_requests():
            cell = node.layout.find_cell(silent[0])
            message = f"An instance in cell {cell} may wait for this message, but that cell does not answer."
            raise Refused(f"{message} Nothing was done. Try again, or publish the message.", RpcStatus.UNAVAILABLE)
        return await arrival.run()


def _find_other_home(router: Router, partition: int, request: Any) -> int | None:
    """The node that has chosen this partition may have lacked a process that waits for the message."""
    home = router.homes.find_for_message(request, router.node.replicas[partition].state)
    return None if home == partition else home


def _list_settings(_response: Any) -> set[int]:
    return {SETTINGS_KEY}


class AllPartitions(FirstPartition):
    """The first partition makes a change, and the response waits until all others have it.

    The client's next instance may start on any of them. Sending the same change again does no harm.
    """

    def __init__(
        self,
        list_keys: Callable[[Any], set[int]] = _list_settings,
        unconfirmed: str = "The change is stored, but has not reached all partitions yet.",
    ) -> None:
        """`list_keys` returns the versions that a response has deployed or deleted, or the key for settings."""
        self._list_keys = list_keys
        self._unconfirmed = unconfirmed

    def is_direct(self, router: Router, partition: int, request: Any) -> bool:
        """See `Home`."""
        return False

    async def serve(self, arrival: Arrival) -> Any:
        """See `Home`."""
        response = await arrival.run()
        router = arrival.router
        if not await self.wait_for_others(router.node, arrival.partition):
            raise Refused(self._unconfirmed, RpcStatus.UNAVAILABLE)
        failed = await router.missed.list_keys() | list_deferred(router.node)
        if failed and failed & self._list_keys(response):
            reason = "The change is stored, but a partition has failed to apply it. See the cluster's problems."
            raise Refused(reason, RpcStatus.INTERNAL)
        return response

    async def wait_for_others(self, node: Node, partition: int) -> bool:
        """Return whether the change has reached the other partitions in time."""
        return not node.relay or await node.relay.wait_for_all(partition, _CONFIRMATION_SECONDS)


class AllCells(AllPartitions):
    """A change for an emergency, which waits for no link. A cell that is cut off runs on, so the client must know."""

    def __init__(self) -> None:
        super().__init__(unconfirmed="The change is stored, but has not reached all cells yet.")

    async def wait_for_others(self, node: Node, partition: int) -> bool:
        """See `AllPartitions`."""
        if not (node.relay and node.relay.senders):
            return True
        return await node.relay.wait_for_all(partition, _CONFIRMATION_SECONDS, waits_for_link=False)
