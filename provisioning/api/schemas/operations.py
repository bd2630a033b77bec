"""Responses about operations and their previews."""

from __future__ import annotations

from typing import Any

from rest_framework import serializers

from billing.api.prices import PriceRuleSchema
from provisioning.api.schemas.fields import SecondsField
from provisioning.domain.enums import (
    OperationKind,
    OperationState,
    StepKind,
    StepState,
)
from provisioning.domain.steps import declaration_of_step
from provisioning.domain.verdicts import Verdict
from provisioning.selectors import OperationDetail
from provisioning.services import Preview
from tenants.actor import PrincipalKind
from tenants.api.response_schema import ResponseSchema


class ChangesField(serializers.DictField):
    """Field -> [before, after]."""

    def __init__(self) -> None:
        pair = serializers.ListField(child=serializers.JSONField(allow_null=True), min_length=2, max_length=2)
        super().__init__(child=pair, help_text="Field -> [before, after].")


class OperationActorSchema(ResponseSchema):
    """The actor that requested the operation."""

    kind = serializers.ChoiceField(
        source="actor_kind",
        choices=[item.value for item in PrincipalKind],
        help_text="Whether a person, a credential, an operator or Flowplane itself has acted.",
    )
    label = serializers.CharField(source="actor_label", help_text="The actor's address or name, for people.")  # type: ignore[assignment]  # a field of that name, not the field's label


class OperationErrorSchema(ResponseSchema):
    """The error that failed the operation, or the last error of its current step."""

    code = serializers.CharField(source="error_code", help_text="What is wrong, as a stable word for programs.")
    message = serializers.CharField(source="error_message", help_text="What is wrong and what to do, for people.")


class StepSchema(ResponseSchema):
    """One step of an operation."""

    kind = serializers.ChoiceField(
        choices=[item.value for item in StepKind], help_text="What the step does, for programs."
    )
    title = serializers.CharField(help_text="What the step does, for people.")
    state = serializers.ChoiceField(
        choices=[item.value for item in StepState],
        help_text="How far the step is. A step that was not needed is skipped.",
    )
    waits_for = serializers.CharField(allow_blank=True, help_text="What it is waiting for, for people. Usually empty.")
    started_at = serializers.DateTimeField(allow_null=True, help_text="When the step began. Null if it has not.")
    finished_at = serializers.DateTimeField(allow_null=True, help_text="When the step ended. Null if it has not.")
    seconds = SecondsField(allow_null=True, help_text="How long the step has taken so far. Null if it has not begun.")
    attempts = serializers.IntegerField(help_text="How often Flowplane has acted for this step.")


class ReceiptSchema(serializers.Serializer[Any]):
    """The deletion report. It is written before the removal, and accurate once that has succeeded without an error."""

    removed = serializers.ListField(child=serializers.CharField(), help_text="The kind and name of each resource.")
    kept = serializers.ListField(
        child=serializers.CharField(),
        help_text="The backups, log archive and volumes that are still kept. "
        "An entry moves to `removed` when it is gone.",
    )
    archive_kept_until = serializers.DateTimeField(
        allow_null=True, help_text="When the log archive expires. Null if none is kept."
    )
    store_emptied_at = serializers.DateTimeField(
        allow_null=True,
        help_text="When the last backup was gone: the store was seen to hold nothing of the cluster, old versions of "
        "objects included. Null until then.",
    )
    store_error = serializers.CharField(allow_blank=True, help_text="Why the store refuses to delete. Usually empty.")


class OperationSchema(ResponseSchema):
    """An accepted change and its progress."""

    id = serializers.UUIDField(help_text="Identifies the operation in the routes that follow, cancel or retry it.")
    cluster_id = serializers.UUIDField(help_text="The cluster that the operation changes.")
    drill_of = serializers.UUIDField(
        allow_null=True,
        help_text="For a restore test, the backup being tested. `cluster_id` is then the temporary copy.",
    )
    kind = serializers.ChoiceField(
        choices=[item.value for item in OperationKind],
        help_text="What was requested. The manual's reference describes each kind.",
    )
    changes = ChangesField()
    receipt = ReceiptSchema(
        allow_null=True, help_text="A deletion's report of what is removed and kept. Null for other operations."
    )
    state = serializers.ChoiceField(
        choices=[item.value for item in OperationState],
        help_text="Whether the operation is still open, or how it has ended.",
    )
    is_settled = serializers.BooleanField(
        help_text="Stop waiting: it has ended, or it is a deletion that only waits for its undo window to close."
    )
    verdict = serializers.ChoiceField(
        choices=[item.value for item in Verdict],
        allow_null=True,
        help_text="Whether an open or failed operation goes well, or who must act. Otherwise null.",
    )
    percent = serializers.IntegerField(
        min_value=0, max_value=100, help_text="An estimate of the progress, from the usual durations of its steps."
    )
    waits_for = serializers.CharField(allow_blank=True, help_text="What it is waiting for, for people. Usually empty.")
    spec_generation = serializers.IntegerField(
        help_text="The cluster's `spec_generation` that this operation works towards."
    )
    actor = OperationActorSchema(source="*", help_text="Who has requested the operation.")
    created_at = serializers.DateTimeField(help_text="When Flowplane accepted the request.")
    started_at = serializers.DateTimeField(
        allow_null=True, help_text="When the work began. Null while the operation is queued."
    )
    finished_at = serializers.DateTimeField(
        allow_null=True, help_text="When the operation ended. Null while it is open."
    )
    deadline_at = serializers.DateTimeField(
        allow_null=True,
        help_text="When the current step must end. The operation then fails, or alerts if it cannot be undone.",
    )
    error = OperationErrorSchema(
        allow_null=True, help_text="Why it has failed, or the last error of its current step. Null without one."
    )
    steps = StepSchema(many=True, help_text="What the operation does, in order, with each step's progress.")
    can_cancel = serializers.BooleanField(help_text="Whether Flowplane would accept a request to cancel it now.")
    can_retry = serializers.BooleanField(help_text="Whether Flowplane would accept a request to retry it now.")
    can_force = serializers.BooleanField(help_text="True for a stuck or failed deletion that can be forced.")
    attempts = serializers.IntegerField(help_text="1 at first. A retry raises it.")

    @staticmethod
    def read_error(detail: OperationDetail) -> dict[str, Any] | None:
        return OperationErrorSchema.build(detail) if detail.error_code else None

    @staticmethod
    def read_receipt(detail: OperationDetail) -> dict[str, Any] | None:
        if not (report := detail.deletion_report):
            return None
        # The reports of earlier releases say nothing about the store.
        return {
            "removed": report["removed"],
            "kept": report["kept"],
            "archive_kept_until": report.get("archive_kept_until"),
            "store_emptied_at": report.get("store_emptied_at"),
            "store_error": report.get("store_error", ""),
        }


class ForeseenStepSchema(serializers.Serializer[Any]):
    """A step that the change is expected to take."""

    kind = serializers.ChoiceField(
        choices=[item.value for item in StepKind], help_text="What the step does, for programs."
    )
    title = serializers.CharField(help_text="What the step does, for people.")


class CostSchema(ResponseSchema):
    """What a cluster adds to a month of 730 hours, in the currency's minor unit and without tax."""

    currency = serializers.CharField(source="prices.currency", help_text="The ISO 4217 code of the amounts' currency.")
    monthly_before = serializers.IntegerField(
        source="before", help_text="What the cluster adds to a month without the change."
    )
    monthly_after = serializers.IntegerField(
        source="after", help_text="What the cluster adds to a month with the change."
    )
    monthly_highest = serializers.IntegerField(
        source="highest", allow_null=True, help_text="Once it has grown to its ceilings. Null if it has none."
    )
    monthly_asleep = serializers.IntegerField(
        source="asleep", allow_null=True, help_text="If it sleeps all month. Null unless it sleeps when it is unused."
    )
    on_top = PriceRuleSchema(many=True, help_text="What is billed by use, in addition.")


class PreviewSchema(ResponseSchema):
    """A preview of a change, returned for `?dry_run=true`."""

    steps = ForeseenStepSchema(many=True, help_text="What the operation is expected to do, in order.")
    changes = ChangesField()
    reversible = serializers.BooleanField(
        source="is_reversible", help_text="Whether the change can be fully undone after it has completed."
    )
    way_back = serializers.CharField(
        source="how_to_undo",
        allow_blank=True,
        help_text="How to undo the change, and until when. Empty if nothing would change.",
    )
    expected_seconds = serializers.FloatField(
        help_text=(
            "How long the steps usually take, after any wait. This is not the downtime. Once your organization has "
            "run a step five times, those durations give the estimate, and decide whether an operation is slow."
        )
    )
    waits_for = serializers.CharField(
        allow_blank=True, help_text="What would delay the steps, such as region maintenance. Usually empty."
    )
    interrupts_engine = serializers.BooleanField(help_text="Whether clients are disconnected meanwhile.")
    warnings = serializers.ListField(
        child=serializers.CharField(), help_text="What the change deletes, leaves unguarded, or does not bring back."
    )
    backups_deleted = serializers.IntegerField(help_text="How many existing backups it deletes, at once or later.")
    cost = CostSchema(allow_null=True, help_text="Null without prices, or if nothing that is charged would change.")

    @staticmethod
    def read_steps(preview: Preview) -> list[dict[str, str]]:
        return [{"kind": step, "title": declaration_of_step(step).title} for step in preview.steps]

    @staticmethod
    def read_expected_seconds(preview: Preview) -> float:
        return round(preview.expected_seconds, 1)
