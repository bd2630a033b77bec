"""Tells the instances that depend on a request from another partition that it has failed, and was skipped."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.flow.savepoints import block_receiver
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.core.records import requests
from flowplane_engine.core.state.formats import OUTAGES_FORMAT, require_format
from flowplane_engine.core.tables.instances import MessageSubscription

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens


def report_failed_request(tokens: Tokens, sender: int, request: requests.PartitionRequest) -> None:
    """Raise an incident for each instance that would otherwise wait in vain."""
    match request:
        case requests.DeliverMessage():
            fail_subscription(tokens, request.subscription_key)
            tokens.send(sender, requests.ReturnMessage(request))
        case requests.DeliverSignal():
            for subscription in list(tokens.state.signal_subscriptions.get(request.name, {}).values()):
                block_receiver(tokens, subscription)
        case requests.Subscribe():
            fail_subscription(tokens, request.key)


def fail_subscription(tokens: Tokens, key: int) -> None:
    """Raise an incident for a subscription to a message, on any partition. Resolving it subscribes again."""
    partition = partition_of_key(key)
    if partition == tokens.state.partition:
        subscription = tokens.state.find_wait(key)
        if isinstance(subscription, MessageSubscription):
            block_receiver(tokens, subscription)
    elif tokens.can_use_format(OUTAGES_FORMAT):
        require_format(tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
        tokens.send(partition, requests.FailSubscription(key))
