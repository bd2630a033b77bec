"""Deals with a request from another partition that fails unexpectedly, so that the requests behind it go on.

If an instance depends on it, that instance gets an incident. A definition, a setting or a returned message is kept and
tried again, and shows as a problem meanwhile. `core.commands.missed_changes` covers the time before data format 7.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, TypeAlias

from flowplane_engine.core.flow.savepoints import block_receiver, contain_run, take_savepoint
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.core.records import requests
from flowplane_engine.core.records.events import DeferralEnded, RequestDeferred
from flowplane_engine.core.state.formats import OUTAGES_FORMAT, require_format
from flowplane_engine.core.tables.instances import MessageSubscription

if TYPE_CHECKING:
    from collections.abc import Callable
    from collections.abc import Set as AbstractSet

    from flowplane_engine.core.flow.tokens import Tokens

    _Handler: TypeAlias = Callable[[int, requests.PartitionRequest], None]


class DeferredRequests:
    """Keeps the requests about one subject in their order, even if one of them fails."""

    def __init__(self, tokens: Tokens, fulfil: _Handler) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._fulfil = fulfil

    def receive(self, sender: int, request: requests.PartitionRequest) -> None:
        """Fulfil a request now if possible. An error that cannot be rolled back is raised."""
        if self._state.deferred_requests and (subjects := list_subjects(request)):
            request = self._replace_earlier(request)
            if any(subjects & list_subjects(it.request) for it in self._state.deferred_requests):
                self._defer(sender, request)
                return
        if not self.attempt(self._fulfil, sender, request):
            self.attempt(self.set_aside, sender, request)
        elif self._state.skipped_requests:
            self._forget_skipped(request)

    def set_aside(self, sender: int, request: requests.PartitionRequest) -> None:
        """Raise an incident for each instance that would otherwise wait in vain, or else defer the request."""
        tokens = self._tokens
        match request:
            case requests.DeliverMessage():
                fail_subscription(tokens, request.subscription_key)
                tokens.send(sender, requests.ReturnMessage(request))
            case requests.DeliverSignal():
                for subscription in list(tokens.state.signal_subscriptions.get(request.name, {}).values()):
                    block_receiver(tokens, subscription)
            case requests.DeliverToInstance():
                for key in request.subscription_keys:
                    fail_subscription(tokens, key)
            case requests.Subscribe():
                fail_subscription(tokens, request.key)
            case _ if list_subjects(request):
                self._defer(sender, request)

    def retry(self) -> None:
        """Try the deferred requests again."""
        failed: set[object] = set()
        index = 0
        for deferred in list(self._state.deferred_requests):
            subjects = list_subjects(deferred.request)
            if failed.isdisjoint(subjects) and self.attempt(self._fulfil, deferred.sender, deferred.request):
                self._tokens.emit(DeferralEnded(index))
            else:
                failed |= subjects
                index += 1

    def drop(self, subjects: AbstractSet[object]) -> list[requests.PartitionRequest]:
        """Give up the requests about some subjects, such as the keys of deleted messages, and return them."""
        dropped = []
        for index, deferred in reversed(list(enumerate(self._state.deferred_requests))):
            if not subjects.isdisjoint(list_subjects(deferred.request)):
                self._tokens.emit(DeferralEnded(index))
                dropped.append(deferred.request)
        return dropped

    def attempt(self, handle: _Handler, sender: int, request: requests.PartitionRequest) -> bool:
        """Return whether a handler has succeeded. It is rolled back otherwise."""
        savepoint = take_savepoint(self._tokens)
        try:
            handle(sender, request)
        except Exception as error:
            if not contain_run(self._tokens, error, savepoint, "request"):
                raise
            return False
        return True

    def _defer(self, sender: int, request: requests.PartitionRequest) -> None:
        deferred = RequestDeferred(sender, request, self._forget_skipped(request))
        if self._tokens.can_use_format(OUTAGES_FORMAT):
            require_format(self._tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
            self._tokens.emit(deferred)
        elif not isinstance(request, requests.ReturnMessage):
            self._state.skipped_requests.append(deferred)

    def _forget_skipped(self, request: requests.PartitionRequest) -> int:
        """Forget the skipped requests that this one replaces, and return since when they have failed, or now."""
        skipped = self._state.skipped_requests
        since = min((it.time for it in skipped if _makes_up_for(request, it.request)), default=self._state.now)
        skipped[:] = [it for it in skipped if not _makes_up_for(request, it.request)]
        return since

    def _replace_earlier(self, request: requests.PartitionRequest) -> requests.PartitionRequest:
        """Drop what a request outdates, so that a person can end a failure by deleting or changing its cause."""
        match request:
            case requests.DeleteResource() | requests.Controls() | requests.GrantShare() | requests.ReportShare():
                self.drop(list_subjects(request))
            case requests.SetClusterVariables():
                for earlier in self.drop(list_subjects(request)):
                    if isinstance(earlier, requests.SetClusterVariables) and not request.is_complete:
                        latest = {(it.name, it.is_of_tenant): it for it in (*earlier.variables, *request.variables)}
                        request = requests.SetClusterVariables(list(latest.values()), earlier.is_complete)
        return request


def _makes_up_for(request: requests.PartitionRequest, skipped: requests.PartitionRequest) -> bool:
    if isinstance(request, requests.SetClusterVariables) and isinstance(skipped, requests.SetClusterVariables):
        names = {(it.name, it.is_of_tenant) for it in request.variables}
        return request.is_complete or all((it.name, it.is_of_tenant) in names for it in skipped.variables)
    if isinstance(skipped, requests.AddProcess | requests.AddResource):
        return skipped.key in list_subjects(request)
    return not list_subjects(request).isdisjoint(list_subjects(skipped))


def list_subjects(request: requests.PartitionRequest) -> set[object]:
    """Return what a request changes, or nothing if it is never deferred. A question is repeated by its sender."""
    match request:
        case requests.AddProcess():
            return {request.key, ("process", request.process_id)}
        case requests.AddDecisions():
            return {request.key, *(("decision", decision_id) for decision_id in request.decisions)}
        case requests.AddForm():
            return {request.key, ("form", request.form_id)}
        case requests.DeleteResource():
            return {request.key}
        case requests.ReturnMessage():
            return {request.delivery.message_key}
        case requests.EraseCopies():
            return {("copies", key) for key in request.message_keys}
        case requests.GrantShare():
            return {("grant", request.job_type)}
        case requests.ReportShare():
            return {("report", request.job_type, request.partition)}
        case requests.Controls() | requests.SetClusterVariables() | requests.AddPartition():
            return {type(request)}
    return set()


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
