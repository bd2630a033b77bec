"""The view's answers, for the OpenAPI document. They pass through unchanged, so nothing is serialized with these."""

from __future__ import annotations

from typing import Any

from rest_framework import serializers

from provisioning.api.view.shapes import answer, numbers, page, shape, texts

_PLACE = "process_id process_name version element_id element_name"
_WAIT = f"key instance_key {_PLACE} since_at"

_STALL = shape(
    "Stall",
    "id reason summary explanation advice subject count since_at process_id? process_name? element_id? element_name?",
    is_mixed=serializers.BooleanField(required=False, help_text="It holds incidents with different errors."),
)
_STALLS = shape("Stalls", "total stuck_count", items=_STALL(many=True))
_PROCESS = shape(
    "Process",
    "process_id name version definition_key deployed_at open_count incident_count typical_ms?",
    is_paused=serializers.BooleanField(required=False),
    started_by_hour=numbers(),
)
_PROCESSES = shape("Processes", "total", items=_PROCESS(many=True))
_VERSION = shape("Version", "definition_key version name deployed_at open_count")
_TOKEN = shape(
    "Token",
    "key element_id element_name element_kind role started_at worker? attempts failure? called_instance_key? stall_id?",
    waits=shape("Wait", "key kind name correlation_key? state? retries? due_at? element_id element_name")(many=True),
    incidents=shape("TokenIncident", "key reason message raised_at")(many=True),
    is_held=serializers.BooleanField(required=False),
)
_INSTANCE = shape(
    "Instance",
    "key process_id process_name version definition_key state started_at ended_at? is_partial parent_key? root_key? "
    "incident_count",
    tokens=_TOKEN(many=True),
)
_TIMELINE = page(
    shape(
        "Element",
        "key parent_key element_id element_name element_kind role state started_at ended_at? worker? attempts failure? "
        "is_blocked called_instance_key?",
    )
)
_VARIABLES = page(
    shape("Variable", "name value size is_cut_off changed_at scope_key is_local element_id element_name is_open")
)
_JOB_TYPE = shape(
    "JobType",
    "type ready_count activated_count retrying_count blocked_count oldest_ready_at?",
    workers=shape("Worker", "name seen_at is_connected")(many=True),
)
_REPAIR = shape(
    "Repair",
    "type state requested_by created_at stopped_at? pending_count succeeded_count failed_count skipped_count",
    id=serializers.IntegerField(),
)

OVERVIEW = answer(
    shape(
        "Overview",
        "open_count incident_count worker_seen_at?",
        by_minute=shape("Minutes", "first_at", started=numbers(), open=numbers(), incidents=numbers())(),
        stalls=_STALLS(),
        processes=_PROCESSES(),
    )
)
STALLS = answer(_STALLS)
PROCESSES = answer(_PROCESSES)
PROCESS = answer(
    shape(
        "ProcessDetail",
        "process_id incident_count",
        base=_VERSION,
        is_paused=serializers.BooleanField(required=False),
        started_by_hour=numbers(),
        elements=serializers.DictField(child=shape("ProcessElement", "name kind open_count incident_count")()),
        versions=_VERSION(many=True),
    )
)
DIAGRAM = answer(
    shape(
        "Diagram",
        "is_automatic",
        shapes=serializers.ListField(child=serializers.DictField()),
        edges=serializers.ListField(child=serializers.DictField()),
    )
)
INSTANCES = answer(page(_INSTANCE))
INSTANCE = answer(
    shape(
        "InstanceDetail",
        base=_INSTANCE,
        stalls=_STALL(many=True),
        timeline=_TIMELINE(),
        variables=_VARIABLES(allow_null=True, help_text="Null without `variables:read`."),
        elements=serializers.DictField(child=shape("InstanceElement", "open_count completed_count incident_count")()),
        taken_flows=texts(),
    )
)
TIMELINE = answer(_TIMELINE)
VARIABLES = answer(_VARIABLES)
INCIDENTS = answer(page(shape("Incident", f"key instance_key element_key {_PLACE} reason message raised_at")))
JOBS = answer(page(shape("Job", f"{_WAIT} type state retries due_at? worker? attempts failure?")))
JOB_TYPES = answer(shape("JobTypes", items=_JOB_TYPE(many=True)))
TIMERS = answer(page(shape("Timer", f"key instance_key? {_PLACE} since_at due_at cycle?")))
SUBSCRIPTIONS = answer(page(shape("Subscription", f"key instance_key? {_PLACE} since_at kind name correlation_key?")))
MESSAGES = answer(page(shape("Message", "key name correlation_key state published_at expires_at? ended_at?")))
REPAIRS = answer(page(_REPAIR))
REPAIR = answer(_REPAIR)
OUTCOMES = answer(page(shape("Outcome", "instance_key state message?")))
DRY_RUN = answer(
    shape(
        "DryRun",
        "instance_count preview_id?",
        conditions=shape("Condition", "name operator value", types=texts())(many=True),
        warnings=serializers.ListField(child=serializers.CharField(), required=False),
        samples=shape("Sample", base=_INSTANCE, variables=shape("SampleVariable", "name value")(many=True))(many=True),
    )
)
REBUILD = answer(shape("Rebuild"))

_WEBHOOK = shape(
    "Webhook",
    "id name origin created_at pending_count failed_count",
    reasons=texts(),
    processes=texts(),
)
_DELIVERY = shape(
    "Delivery",
    "webhook_id message_id type state created_at attempts attempted_at? next_attempt_at? error?",
    id=serializers.IntegerField(),
    alert_id=serializers.IntegerField(allow_null=True),
    status=serializers.IntegerField(allow_null=True, help_text="The HTTP status of the last attempt."),
)
ALERTS = answer(page(shape("Alert", "state opened_at closed_at?", id=serializers.IntegerField(), stall=_STALL())))
WEBHOOKS = answer(shape("Webhooks", "total", items=_WEBHOOK(many=True)))
NEW_WEBHOOK = answer(shape("CreatedWebhook", "secret", base=_WEBHOOK))
DELIVERIES = answer(page(_DELIVERY))
DELIVERY = answer(_DELIVERY)
DELIVERY_WITH_BODY = answer(shape("DeliveryWithBody", base=_DELIVERY, body=serializers.DictField()))


_KAFKA = shape("Kafka", "bootstrap_servers sasl_mechanism?", tls=serializers.BooleanField())
_MESSAGE_RULE = shape("MessageRule", "name correlation_key", time_to_live_seconds=serializers.IntegerField())
_SKIP = shape("Skip", "topic reason", partition=serializers.IntegerField(), offset=serializers.IntegerField())
_SOURCE = shape(
    "Source",
    "id kind start created_at state lag_ms pending_count taken_count repeated_count skipped_count lost_count "
    "error? error_at?",
    kafka=_KAFKA(),
    topics=texts(),
    message=_MESSAGE_RULE(allow_null=True),
    skips=_SKIP(many=True),
    warnings=serializers.ListField(child=serializers.CharField(), required=False),
)
SOURCES = answer(shape("Sources", "total", items=_SOURCE(many=True)))
SOURCE = answer(_SOURCE)


def _only_for(kinds: str, field: Any = serializers.CharField, **options: Any) -> Any:
    return field(required=False, help_text=f"Only for {kinds}.", **options)


_DESTINATION = shape(
    "Destination",
    origin=_only_for("a destination with a URL"),
    authentication=_only_for("search"),
    index_prefix=_only_for("search"),
    kafka=_only_for("events to Kafka", _KAFKA),
    topic=_only_for("events to Kafka"),
    format=_only_for("traces"),
    service_name=_only_for("traces"),
)
_EXPORT = shape(
    "Export",
    "id kind created_at state lag_ms pending_count sent_count rejected_count lost_count error? error_at?",
    destination=_DESTINATION(),
    includes_variables=serializers.BooleanField(),
    includes_history=_only_for("events", serializers.BooleanField),
    types=_only_for("events", serializers.ListField, child=serializers.CharField()),
    processes=_only_for("events", serializers.ListField, child=serializers.CharField()),
    sampling=_only_for("traces", serializers.FloatField),
)
EXPORTS = answer(shape("Exports", "total", items=_EXPORT(many=True)))
NEW_EXPORT = answer(shape("CreatedExport", base=_EXPORT, secret=_only_for("events to a webhook")))
