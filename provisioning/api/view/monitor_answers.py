"""The view's answers about outside events and monitors, for the OpenAPI document."""

from __future__ import annotations

from typing import Any

from rest_framework import serializers

from provisioning.api.view.answers import _answer, _page, _shape


def _texts() -> Any:
    return serializers.ListField(child=serializers.CharField())


_EVENT = _shape(
    "Event",
    "id source type subject? received_at",
    number=serializers.IntegerField(),
    time=serializers.DateTimeField(),
    data=serializers.JSONField(allow_null=True),
    data_base64=serializers.CharField(required=False, help_text="Only for binary data."),
)
EVENTS = _answer(_page(_EVENT))
EVENT_TYPES = _answer(_shape("EventTypes", items=_shape("EventType", "source type count last_at")(many=True)))

_PROGRESS = _shape("MonitorProgress", "is_caught_up pending_count")
_LEFT_OUT = _shape("LeftOut", "keyless_event_count keyless_instance_count excess_event_count truncated_case_count")
_MONITOR = _shape(
    "Monitor",
    "id name event_key variable_key created_at case_count step_count stuck_count last_at?",
    event_types=_texts(),
    event_sources=_texts(),
    processes=_texts(),
    end_activities=_texts(),
    includes_own_events=serializers.BooleanField(),
    progress=_PROGRESS(),
    left_out=_LEFT_OUT(),
)
MONITORS = _answer(_shape("Monitors", "total", items=_MONITOR(many=True)))
MONITOR = _answer(_MONITOR)

_NAMED = _shape("NamedActivity", "id name")
_ACTIVITY = _shape("Activity", "kind system count start_count end_count is_end stuck_count", base=_NAMED)
_VARIANT = _shape("Variant", "id case_count mean_ms", activities=_NAMED(many=True))
_CASE = _shape(
    "Case", "key variant step_count return_count first_at last_at is_stuck is_truncated", last_activity=_NAMED()
)
_STEP = _shape(
    "CaseStep",
    "system wait_ms? instance_key?",
    activity=_shape("StepActivity", "kind", base=_NAMED)(),
    time=serializers.DateTimeField(),
    event_number=serializers.IntegerField(allow_null=True),
)
GRAPH = _answer(
    _shape(
        "Graph",
        "case_count step_count stuck_count last_at? variant_count edge_count",
        activities=_ACTIVITY(many=True),
        edges=_shape("GraphEdge", "source target count mean_ms typical_ms")(many=True),
        returns=_shape("Return", "system via count case_count")(many=True),
        left_out=_LEFT_OUT(),
        progress=_PROGRESS(),
    )
)
VARIANTS = _answer(_shape("Variants", "case_count", base=_page(_VARIANT), progress=_PROGRESS()))
CASES = _answer(_shape("Cases", base=_page(_CASE), progress=_PROGRESS()))
STEPS = _answer(_shape("CaseSteps", "total", case=_CASE(), items=_STEP(many=True), progress=_PROGRESS()))

_MODEL = _shape("Model", "name file_name element_count stored_at")
_DEVIATION = _shape(
    "Deviation",
    "kind name element? activity? sentence case_count",
    variants=_shape("DeviatingVariant", "id case_count", activities=_texts())(many=True),
)
_RESULT = _shape(
    "ComparisonResult",
    "computed_at is_current case_count compared_count running_count fitting_count",
    fitting_share=serializers.FloatField(allow_null=True),
    fitness=serializers.FloatField(allow_null=True),
    deviations=_DEVIATION(many=True),
    unknown_activities=_shape("UnknownActivity", "activity name case_count")(many=True),
    unseen_elements=_shape("UnseenElement", "element name")(many=True),
    matches=_shape("Match", "activity name element element_name")(many=True),
)
STORED_MODEL = _answer(_shape("StoredModel", model=_MODEL()))
COMPARISON = _answer(
    _shape("Comparison", "state detail?", model=_MODEL(allow_null=True), result=_RESULT(allow_null=True))
)
