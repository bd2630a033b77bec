"""Changes several instances or processes. Each takes one operation of the view's contract, which so lacks these."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from provisioning import selectors
from provisioning.api.queries import DryRunQuery
from provisioning.api.view.proxy import LiveView
from provisioning.api.view.requests import make_key_field
from provisioning.workflows.contract import Json
from provisioning.workflows.pauses import MAX_PROCESSES, pause_processes
from provisioning.workflows.reruns import MAX_INSTANCES, MAX_REQUEST_ID_LENGTH, Rerun
from provisioning.workflows.series import MAX_SECONDS, SeriesOutcome
from tenants.api.base import StrictSerializer, read_body
from tenants.api.strict import accepts


class NewRerun(StrictSerializer):
    """The instances to run again."""

    instances = serializers.ListField(
        child=make_key_field(),
        min_length=1,
        max_length=MAX_INSTANCES,
        help_text="The keys of top-level instances, open or ended. The new ones start in this order.",
    )
    request_id = serializers.CharField(
        max_length=MAX_REQUEST_ID_LENGTH,
        help_text="Any text that is new for each rerun. For 24 hours, a repeat with it starts no instance twice.",
    )
    use_latest_version = serializers.BooleanField(
        default=False, help_text="If true, the latest version of each process starts instead of the instance's own."
    )


class ProcessSelection(StrictSerializer):
    """The processes to pause or resume."""

    process_ids = serializers.ListField(
        child=serializers.CharField(max_length=1000),
        min_length=1,
        max_length=MAX_PROCESSES,
        help_text="The ids that the processes have in their models.",
    )
    is_paused = serializers.BooleanField(help_text="True pauses the processes, and false resumes them.")


class SeriesFailure(serializers.Serializer[Any]):
    """An instance or a process that was refused."""

    id = serializers.CharField(help_text="The instance's key or the process's id, as in the request.")
    problem = serializers.CharField(help_text="Why it was refused, for people.")


class SeriesResult(serializers.Serializer[Any]):
    """What has become of the selection. A failure does not stop the others."""

    count = serializers.IntegerField(help_text="For how many the change was made, or in a dry run would be.")
    failures = SeriesFailure(many=True, help_text="Those that were refused, each with its reason.")
    remaining = serializers.ListField(
        child=serializers.CharField(),
        help_text=f"Those that were not reached within {MAX_SECONDS} s, or not confirmed. Send them again.",
    )


class NewInstance(serializers.Serializer[Any]):
    """An instance that repeats an earlier one."""

    earlier_key = serializers.CharField(help_text="The instance that was run again.")
    instance_key = serializers.CharField(help_text="The new instance, which has the earlier one's first variables.")


class RerunResult(SeriesResult):
    """The new instances. A failure does not stop the others."""

    instances = NewInstance(many=True, help_text="Those that have started. A dry run has none.")
    warnings = serializers.ListField(child=serializers.CharField(), help_text="What to know beforehand, for people.")


class RerunView(LiveView):
    """New instances with the first variables of earlier ones."""

    @extend_schema(
        operation_id="rerun_instances",
        summary="Run instances again",
        description="Needs `workflows:read`, `workflows:write` and `variables:read`. For each instance, a new one "
        "starts with its first variables and its business id. That is refused for a called instance, and for one "
        "that a message or a signal has started.",
        request=NewRerun,
        responses=RerunResult,
        tags=["view"],
    )
    @accepts(DryRunQuery)
    def post(self, request: Request, cluster_id: UUID) -> Response:
        """Read the instances, and start one for each."""
        cluster = selectors.cluster(self.actor, cluster_id)
        body = read_body(NewRerun, request)
        rerun = Rerun(self.actor, cluster, body["instances"])
        if self.query.get("dry_run"):
            result = _describe(SeriesOutcome(refusals=rerun.refusals)) | {"count": len(rerun.instances)}
            return Response(result | {"instances": [], "warnings": rerun.warnings})
        outcome = rerun.start(body["request_id"], use_latest_version=body["use_latest_version"])
        started = [{"earlier_key": key, "instance_key": it["instance_key"]} for key, it in outcome.results.items()]
        return Response(_describe(outcome) | {"instances": started, "warnings": rerun.warnings})


class ProcessPausesView(LiveView):
    """The pauses of several processes."""

    @extend_schema(
        operation_id="pause_processes",
        summary="Pause or resume several processes",
        description="Needs `workflows:write`. It works however far the history lags.",
        request=ProcessSelection,
        responses=SeriesResult,
        tags=["view"],
    )
    def post(self, request: Request, cluster_id: UUID) -> Response:
        """Pause or resume one process after the other."""
        cluster = selectors.cluster(self.actor, cluster_id)
        body = read_body(ProcessSelection, request)
        return Response(_describe(pause_processes(self.actor, cluster, **body)))


def _describe(outcome: SeriesOutcome) -> Json:
    failures = [{"id": name, "problem": problem} for name, problem in outcome.refusals.items()]
    return {"count": len(outcome.results), "failures": failures, "remaining": outcome.remaining}
