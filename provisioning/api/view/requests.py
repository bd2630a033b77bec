"""The parameters and bodies that the view's routes take. The view judges whatever depends on its data."""

from __future__ import annotations

from typing import Any

from rest_framework import serializers

from provisioning.api.times import InstantField
from provisioning.workflows import REPAIR_TYPES
from tenants.api.base import StrictSerializer
from tenants.api.queries import ChoiceParameter, Flag, Query

KEY_PATTERN = r"^[0-9]{1,18}$"


def _text(help_text: str) -> Any:
    return serializers.CharField(required=False, help_text=help_text)


def _key(help_text: str | None = None, *, required: bool = False) -> Any:
    messages: Any = {"invalid": "Give a key, which is a number."}
    return serializers.RegexField(KEY_PATTERN, required=required, help_text=help_text, error_messages=messages)


def _keys(help_text: str) -> Any:
    return serializers.ListField(child=_key(required=True), max_length=1000, required=False, help_text=help_text)


class ListQuery(Query):
    """One page of a list."""

    limit = serializers.IntegerField(min_value=1, max_value=1000, required=False, help_text="50 by default.")
    cursor = serializers.RegexField(
        r"^[0-9_-]*$",
        required=False,
        allow_blank=True,
        help_text="`next_cursor` of the previous page.",
        error_messages={"invalid": "Use the next_cursor of the previous page."},
    )
    order = ChoiceParameter(["asc", "desc"])


class ProcessQuery(Query):
    """Parameters for reading a process."""

    version = serializers.IntegerField(min_value=1, required=False, help_text="The latest one by default.")


class InstanceFilter(StrictSerializer):
    """Which instances are meant. All conditions have to match."""

    state = ChoiceParameter(["active", "incident", "stuck", "ended", "completed", "canceled", "unknown"])
    process = _text("A process id.")
    definition = _key("The key of one version of a process.")
    element = _text("The id of an element at which the instance has a token.")
    stall = _text("The id of a stall that holds the instance.")
    message = _text("A part of the message of an open incident, in any case.")
    key = _keys("The instance is one of these.")
    incident = _keys("The instance has one of these open incidents.")
    root = _key("An instance. It matches, and so does every instance that it calls.")
    started_after = InstantField("The earliest start.", required=False)
    started_before = InstantField("The instance started before this time.", required=False)
    variable = serializers.ListField(
        child=serializers.CharField(),
        max_length=10,
        required=False,
        help_text="Conditions such as `orderId = 10482` or `customer.city ~ bonn`. They need `variables:read`.",
    )


class InstanceQuery(ListQuery):
    """Filters for listing instances."""

    def get_fields(self) -> dict[str, Any]:
        """Add the conditions that a repair's filter has."""
        return super().get_fields() | InstanceFilter().get_fields()


class PlaceQuery(ListQuery):
    """Filters for things that are at an element of an instance."""

    process = _text("A process id.")
    element = _text("An element id.")
    instance = _key("An instance's key.")


class FailureQuery(PlaceQuery):
    """Filters for things that have an error message."""

    message = _text("A part of the incident's message or of the job's last failure, in any case.")


class JobQuery(FailureQuery):
    """Filters for listing jobs."""

    type = _text("A job type.")
    state = ChoiceParameter(["ready", "activated", "retrying", "blocked"])
    worker = _text("The name of the worker that last activated the job.")


class SubscriptionQuery(PlaceQuery):
    """Filters for listing subscriptions."""

    kind = ChoiceParameter(["message", "signal", "condition"], help_text="`message` by default.")
    name = _text("The name of the message or signal.")
    correlation_key = _text("The exact correlation key.")


class MessageQuery(ListQuery):
    """Filters for listing messages."""

    state = ChoiceParameter(["buffered", "received", "late", "unmatched"])
    name = _text("The message's name.")
    correlation_key = _text("The exact correlation key.")


class OutcomeQuery(ListQuery):
    """Filters for listing the instances of a repair."""

    state = ChoiceParameter(["pending", "succeeded", "failed", "skipped"])


class RepairQuery(Query):
    """Parameters for starting a repair."""

    dry_run = Flag("If true, only return the count, the parsed conditions and sample instances.")


class RepairAction(StrictSerializer):
    """What a repair does to each instance. A member that its type does not use is refused."""

    type = serializers.ChoiceField(
        REPAIR_TYPES, error_messages={"invalid_choice": f"Choose one of: {', '.join(REPAIR_TYPES)}."}
    )
    element = _text("For `retry`: only the incidents at this element.")
    incidents = _keys("For `retry`: only the incidents with these keys.")
    retries = serializers.IntegerField(min_value=1, required=False, help_text="For `retry`: 1 by default.")
    variables = serializers.DictField(required=False, help_text="For `set_variables`, and to set before a `retry`.")
    scope_key = _key("For `set_variables`: an open element of the instance. By default the instance itself.")
    source = _text("For `move`: the id of the element that the tokens leave.")
    target = _text("For `move`: the id of the element that they go to.")
    definition_key = _key("For `migrate`: the version to migrate to.")
    elements = serializers.DictField(
        child=serializers.CharField(), required=False, help_text="For `migrate`: old id to new id, where they differ."
    )


class NewRepair(StrictSerializer):
    """A repair of either the listed instances, or the running ones that match a filter."""

    action = RepairAction()
    instances = serializers.ListField(child=_key(required=True), min_length=1, required=False)
    filter = InstanceFilter(required=False)
    preview_id = serializers.CharField(
        required=False,
        allow_null=True,
        help_text="From a dry run. The repair takes only instances that it has counted.",
    )
    max_instances = serializers.IntegerField(
        min_value=1, required=False, help_text="If more instances match, nothing is repaired. Use a dry run's count."
    )
