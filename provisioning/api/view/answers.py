"""The view's answers, for the OpenAPI document. They pass through unchanged, so nothing is serialized with these."""

from __future__ import annotations

from typing import Any

from rest_framework import serializers

Shape = type[serializers.Serializer[Any]]

_NUMBERS = frozenset({"version", "attempts", "retries", "size", "count", "total"})


def _field(member: str) -> Any:
    """Return the field for a member. The view's names tell their types, and a final `?` allows null."""
    name, allow_null = member.removesuffix("?"), member.endswith("?")
    if name.endswith("_at") or name == "as_of":
        return serializers.DateTimeField(allow_null=allow_null)
    if name.startswith("is_"):
        return serializers.BooleanField(allow_null=allow_null)
    if name.endswith(("_count", "_ms")) or name in _NUMBERS:
        return serializers.IntegerField(allow_null=allow_null)
    return serializers.CharField(allow_null=allow_null)


def _shape(title: str, members: str = "", /, *, base: Shape = serializers.Serializer, **nested: Any) -> Shape:
    fields = {member.removesuffix("?"): _field(member) for member in members.split()}
    return type(f"View{title}", (base,), fields | nested)


def _numbers() -> Any:
    return serializers.ListField(child=serializers.IntegerField())


def _answer(shape: Shape) -> Shape:
    """Return the shape with the member that every answer has."""
    return type(f"{shape.__name__}Answer", (shape,), {"view": _FRESHNESS()})


def _page(item: Shape) -> Shape:
    title = f"{item.__name__.removeprefix('View')}Page"
    return _shape(title, "next_cursor? total is_total_exact", items=item(many=True))


_FRESHNESS = _shape("Freshness", "state as_of? age_ms?")
_PLACE = "process_id process_name version element_id element_name"
_WAIT = f"key instance_key {_PLACE} since_at"

_STALL = _shape(
    "Stall",
    "id reason summary explanation advice subject count since_at process_id? process_name? element_id? element_name?",
)
_STALLS = _shape("Stalls", "total stuck_count", items=_STALL(many=True))
_PROCESS = _shape(
    "Process",
    "process_id name version definition_key deployed_at open_count incident_count typical_ms?",
    started_by_hour=_numbers(),
)
_PROCESSES = _shape("Processes", "total", items=_PROCESS(many=True))
_VERSION = _shape("Version", "definition_key version name deployed_at open_count")
_TOKEN = _shape(
    "Token",
    "key element_id element_name element_kind role started_at worker? attempts failure? called_instance_key? stall_id?",
    waits=_shape("Wait", "key kind name correlation_key? state? retries? due_at? element_id element_name")(many=True),
    incidents=_shape("TokenIncident", "key reason message raised_at")(many=True),
)
_INSTANCE = _shape(
    "Instance",
    "key process_id process_name version definition_key state started_at ended_at? is_partial parent_key? root_key? "
    "incident_count",
    tokens=_TOKEN(many=True),
)
_TIMELINE = _page(
    _shape(
        "Element",
        "key parent_key element_id element_name element_kind role state started_at ended_at? worker? attempts failure? "
        "is_blocked called_instance_key?",
    )
)
_VARIABLES = _page(
    _shape("Variable", "name value size is_cut_off changed_at scope_key is_local element_id element_name is_open")
)
_JOB_TYPE = _shape(
    "JobType",
    "type ready_count activated_count retrying_count blocked_count oldest_ready_at?",
    workers=_shape("Worker", "name seen_at is_connected")(many=True),
)
_REPAIR = _shape(
    "Repair",
    "type state requested_by created_at stopped_at? pending_count succeeded_count failed_count skipped_count",
    id=serializers.IntegerField(),
)

OVERVIEW = _answer(
    _shape(
        "Overview",
        "open_count incident_count worker_seen_at?",
        by_minute=_shape("Minutes", "first_at", started=_numbers(), open=_numbers(), incidents=_numbers())(),
        stalls=_STALLS(),
        processes=_PROCESSES(),
    )
)
STALLS = _answer(_STALLS)
PROCESSES = _answer(_PROCESSES)
PROCESS = _answer(
    _shape(
        "ProcessDetail",
        "process_id incident_count",
        base=_VERSION,
        started_by_hour=_numbers(),
        elements=serializers.DictField(child=_shape("ProcessElement", "name kind open_count incident_count")()),
        versions=_VERSION(many=True),
    )
)
DIAGRAM = _answer(
    _shape(
        "Diagram",
        "is_automatic",
        shapes=serializers.ListField(child=serializers.DictField()),
        edges=serializers.ListField(child=serializers.DictField()),
    )
)
INSTANCES = _answer(_page(_INSTANCE))
INSTANCE = _answer(
    _shape(
        "InstanceDetail",
        base=_INSTANCE,
        stalls=_STALL(many=True),
        timeline=_TIMELINE(),
        variables=_VARIABLES(allow_null=True, help_text="Null without `variables:read`."),
        elements=serializers.DictField(child=_shape("InstanceElement", "open_count completed_count incident_count")()),
        taken_flows=serializers.ListField(child=serializers.CharField()),
    )
)
TIMELINE = _answer(_TIMELINE)
VARIABLES = _answer(_VARIABLES)
INCIDENTS = _answer(_page(_shape("Incident", f"key instance_key element_key {_PLACE} reason message raised_at")))
JOBS = _answer(_page(_shape("Job", f"{_WAIT} type state retries due_at? worker? attempts failure?")))
JOB_TYPES = _answer(_shape("JobTypes", items=_JOB_TYPE(many=True)))
TIMERS = _answer(_page(_shape("Timer", f"key instance_key? {_PLACE} since_at due_at cycle?")))
SUBSCRIPTIONS = _answer(
    _page(_shape("Subscription", f"key instance_key? {_PLACE} since_at kind name correlation_key?"))
)
MESSAGES = _answer(_page(_shape("Message", "key name correlation_key state published_at expires_at? ended_at?")))
REPAIRS = _answer(_page(_REPAIR))
REPAIR = _answer(_REPAIR)
OUTCOMES = _answer(_page(_shape("Outcome", "instance_key state message?")))
DRY_RUN = _answer(_shape("DryRun", "instance_count"))
REBUILD = _answer(_shape("Rebuild"))

_WEBHOOK = _shape(
    "Webhook",
    "id name origin created_at pending_count failed_count",
    reasons=serializers.ListField(child=serializers.CharField()),
    processes=serializers.ListField(child=serializers.CharField()),
)
_DELIVERY = _shape(
    "Delivery",
    "webhook_id message_id type state created_at attempts attempted_at? next_attempt_at? error?",
    id=serializers.IntegerField(),
    alert_id=serializers.IntegerField(allow_null=True),
    status=serializers.IntegerField(allow_null=True, help_text="The HTTP status of the last attempt."),
)
ALERTS = _answer(_page(_shape("Alert", "state opened_at closed_at?", id=serializers.IntegerField(), stall=_STALL())))
WEBHOOKS = _answer(_shape("Webhooks", "total", items=_WEBHOOK(many=True)))
NEW_WEBHOOK = _answer(_shape("CreatedWebhook", "secret", base=_WEBHOOK))
DELIVERIES = _answer(_page(_DELIVERY))
DELIVERY = _answer(_DELIVERY)
DELIVERY_WITH_BODY = _answer(_shape("DeliveryWithBody", base=_DELIVERY, body=serializers.DictField()))


_KAFKA = _shape("Kafka", "bootstrap_servers sasl_mechanism?", tls=serializers.BooleanField())
_MESSAGE_RULE = _shape("MessageRule", "name correlation_key", time_to_live_seconds=serializers.IntegerField())
_SKIP = _shape("Skip", "topic reason", partition=serializers.IntegerField(), offset=serializers.IntegerField())
_SOURCE = _shape(
    "Source",
    "id kind start created_at state lag_ms pending_count taken_count repeated_count skipped_count lost_count "
    "error? error_at?",
    kafka=_KAFKA(),
    topics=serializers.ListField(child=serializers.CharField()),
    message=_MESSAGE_RULE(allow_null=True),
    skips=_SKIP(many=True),
)
SOURCES = _answer(_shape("Sources", "total", items=_SOURCE(many=True)))
SOURCE = _answer(_SOURCE)


def _only_for(kinds: str, field: Any = serializers.CharField, **options: Any) -> Any:
    return field(required=False, help_text=f"Only for {kinds}.", **options)


_DESTINATION = _shape(
    "Destination",
    origin=_only_for("a destination with a URL"),
    authentication=_only_for("search"),
    index_prefix=_only_for("search"),
    kafka=_only_for("events to Kafka", _KAFKA),
    topic=_only_for("events to Kafka"),
    format=_only_for("traces"),
    service_name=_only_for("traces"),
)
_EXPORT = _shape(
    "Export",
    "id kind created_at state lag_ms pending_count sent_count rejected_count lost_count error? error_at?",
    destination=_DESTINATION(),
    includes_variables=serializers.BooleanField(),
    includes_history=_only_for("events", serializers.BooleanField),
    types=_only_for("events", serializers.ListField, child=serializers.CharField()),
    processes=_only_for("events", serializers.ListField, child=serializers.CharField()),
    sampling=_only_for("traces", serializers.FloatField),
)
EXPORTS = _answer(_shape("Exports", "total", items=_EXPORT(many=True)))
NEW_EXPORT = _answer(_shape("CreatedExport", base=_EXPORT, secret=_only_for("events to a webhook")))
