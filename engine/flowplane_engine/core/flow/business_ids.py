"""Business ids: which instance may start with one, and on which partition.

While the cluster keeps ids unique, a top-level instance locks its id within its process. All such instances of an id
run on that id's partition, whatever their process, so neither a start nor a migration has to ask another partition.

Design: docs/design/node.md#unique-business-ids
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.partitioning import partition_of_message
from flowplane_engine.core.rejections import CommandRejected, RejectionCode

if TYPE_CHECKING:
    from flowplane_engine.core.state.state import State
    from flowplane_engine.languages.bpmn.graph import Process


def find_id_home(state: State, business_id: str) -> int:
    """Return the partition that locks an id. It is the same after any growth."""
    return partition_of_message(business_id, state.message_partitions)


def find_required_home(state: State, business_id: str) -> int:
    """Return the partition on which an instance with this id must start now, or 0 if any will do."""
    if business_id and state.controls.unique_business_ids:
        return find_id_home(state, business_id)
    return 0


def find_refusal(state: State, process_id: str, business_id: str) -> CommandRejected | None:
    """Return why a top-level instance cannot start on this partition now, or None if it can."""
    home = find_required_home(state, business_id)
    if not home:
        return None
    if home != state.partition:
        # The setting has arrived after the node had chosen this partition.
        reason = "Business ids have just been made unique. Nothing was started. Try again."
        return CommandRejected(RejectionCode.NO_ROOM, reason)
    if holder := state.find_id_holder(process_id, business_id):
        return CommandRejected(
            RejectionCode.ALREADY_EXISTS,
            f"The instance {holder} of {process_id!r} has the business id {business_id!r}, and is still running. "
            "This cluster keeps business ids unique, so nothing was started.",
        )
    return None


def choose_for_message(process: Process, correlation_key: str, business_id: str) -> str:
    """Return the business id of the instance that a message starts."""
    # In Camunda 7, the business key is the correlation key of the instance's later messages.
    if not business_id and process.adopts_correlation_key:
        return correlation_key
    return business_id


def may_start(state: State, process_id: str, correlation_key: str, business_id: str) -> bool:
    """Return whether neither of a message's keys keeps it from starting the latest version of a process."""
    if state.find_holder(process_id, correlation_key):
        return False
    if not state.controls.unique_business_ids:
        return True
    own_id = choose_for_message(state.latest[process_id], correlation_key, business_id)
    return find_refusal(state, process_id, own_id) is None


def check_one_home(state: State, name: str, correlation_key: str, business_id: str) -> None:
    """Refuse a start message whose two keys may be locked on different partitions.

    Two keys that happen to share a partition are refused too, or a client would work for some orders only.
    """
    has_two_keys = correlation_key not in ("", business_id)
    may_be_apart = state.message_partitions > 1
    if has_two_keys and may_be_apart and state.controls.unique_business_ids and state.message_starts.get(name):
        raise CommandRejected(
            RejectionCode.INVALID_ARGUMENT,
            f"The message {name!r} can start an instance, and this cluster keeps business ids unique across several "
            "partitions. Send it without a correlation key, or with the business id as its correlation key.",
        )
