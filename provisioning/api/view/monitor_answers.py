"""The view's answers about outside events and monitors, for the OpenAPI document."""

from __future__ import annotations

from rest_framework import serializers

from provisioning.api.view.shapes import answer, page, shape, texts

_EVENT = shape(
    "Event",
    "id source type subject? received_at",
    number=serializers.IntegerField(),
    time=serializers.DateTimeField(),
    data=serializers.JSONField(allow_null=True),
    data_base64=serializers.CharField(required=False, help_text="Only for binary data."),
)
EVENTS = answer(page(_EVENT))
EVENT_TYPES = answer(shape("EventTypes", items=shape("EventType", "source type count last_at")(many=True)))

_PROGRESS = shape("MonitorProgress", "is_caught_up pending_count")
_LEFT_OUT = shape("LeftOut", "keyless_event_count keyless_instance_count excess_event_count truncated_case_count")
_MONITOR = shape(
    "Monitor",
    "id name event_key variable_key created_at case_count step_count stuck_count last_at?",
    event_types=texts(),
    event_sources=texts(),
    processes=texts(),
    end_activities=texts(),
    includes_own_events=serializers.BooleanField(),
    progress=_PROGRESS(),
    left_out=_LEFT_OUT(),
)
MONITORS = answer(shape("Monitors", "total", items=_MONITOR(many=True)))
MONITOR = answer(_MONITOR)

_NAMED = shape("NamedActivity", "id name")
_ACTIVITY = shape("Activity", "kind system count start_count end_count is_end stuck_count", base=_NAMED)
_VARIANT = shape("Variant", "id case_count mean_ms", activities=_NAMED(many=True))
_CASE = shape(
    "Case", "key variant step_count return_count first_at last_at is_stuck is_truncated", last_activity=_NAMED()
)
_STEP = shape(
    "CaseStep",
    "system wait_ms? instance_key?",
    activity=shape("StepActivity", "kind", base=_NAMED)(),
    time=serializers.DateTimeField(),
    event_number=serializers.IntegerField(allow_null=True),
)
GRAPH = answer(
    shape(
        "Graph",
        "case_count step_count stuck_count last_at? variant_count edge_count",
        activities=_ACTIVITY(many=True),
        edges=shape("GraphEdge", "source target count mean_ms typical_ms")(many=True),
        returns=shape("Return", "system via count case_count")(many=True),
        left_out=_LEFT_OUT(),
        progress=_PROGRESS(),
    )
)
VARIANTS = answer(shape("Variants", "case_count", base=page(_VARIANT), progress=_PROGRESS()))
CASES = answer(shape("Cases", base=page(_CASE), progress=_PROGRESS()))
STEPS = answer(shape("CaseSteps", "total", case=_CASE(), items=_STEP(many=True), progress=_PROGRESS()))

_MODEL = shape("Model", "name file_name element_count stored_at")
_DEVIATION = shape(
    "Deviation",
    "kind name element? activity? sentence case_count",
    variants=shape("DeviatingVariant", "id case_count", activities=texts())(many=True),
)
_RESULT = shape(
    "ComparisonResult",
    "computed_at is_current case_count compared_count running_count fitting_count",
    fitting_share=serializers.FloatField(allow_null=True),
    fitness=serializers.FloatField(allow_null=True),
    deviations=_DEVIATION(many=True),
    unknown_activities=shape("UnknownActivity", "activity name case_count")(many=True),
    unseen_elements=shape("UnseenElement", "element name")(many=True),
    matches=shape("Match", "activity name element element_name")(many=True),
)
STORED_MODEL = answer(shape("StoredModel", model=_MODEL()))
COMPARISON = answer(
    shape("Comparison", "state detail?", model=_MODEL(allow_null=True), result=_RESULT(allow_null=True))
)
