"""Calls that change and end process instances."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.commands.modification import Activation, Modification
from flowplane_engine.languages.variable_json import split
from flowplane_engine.node.gateway.arguments import (
    check_business_id,
    invalid_argument,
    read_variables,
)
from flowplane_engine.node.gateway.calls.pending_changes import reply_after_listeners
from flowplane_engine.node.gateway.declaration import Timing, command
from flowplane_engine.node.gateway.grpc_messages.encoding import NoValues
from flowplane_engine.node.gateway.grpc_messages.instances import (
    ElementChanges,
    IdAssignment,
    IncidentResolution,
    InstanceCancellation,
    InstanceMigration,
    VariablesWrite,
    WrittenVariables,
)
from flowplane_engine.node.gateway.own_protocol import (
    AdHocActivation,
    BackoffEnd,
    Changed,
    Done,
    Found,
    InstanceModification,
    OverdueTimerCounts,
    OverdueTimerSearch,
    SuspensionChange,
    VariableLookup,
)
from flowplane_engine.node.gateway.routing import (
    ByKey,
)
from flowplane_engine.protocol.requests import Scope

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.partition import Partition
    from flowplane_engine.support.replies import Reply


@command(
    "CancelProcessInstance",
    InstanceCancellation,
    NoValues,
    home=ByKey(),
    scope=Scope.WRITE_INSTANCES,
    timing=Timing.DURATION,
)
def cancel_instance(partition: Partition, request: InstanceCancellation) -> NoValues:
    """Cancel an instance."""
    partition.begin(partition.engine.cancel_instance, request.key, is_finishing=True)
    return NoValues()


@command("AssignProcessInstanceBusinessId", IdAssignment, NoValues, home=ByKey(), scope=Scope.WRITE_INSTANCES)
def assign_business_id(partition: Partition, request: IdAssignment) -> NoValues:
    """Give a running instance its business id."""
    partition.begin(partition.engine.assign_business_id, request.key, check_business_id(request.business_id))
    return NoValues()


@command("ChangeSuspension", SuspensionChange, Changed, home=ByKey())
def change_suspension(partition: Partition, request: SuspensionChange) -> Changed:
    """Suspend or resume an instance."""
    engine = partition.engine
    if request.is_suspended:
        return Changed(partition.begin(engine.suspend_instance, request.key, is_finishing=True))
    return Changed(
        partition.begin(engine.resume_instance, request.key, shifts_timers=request.shifts_timers, is_finishing=True)
    )


@command("CountOverdueTimers", OverdueTimerSearch, OverdueTimerCounts, home=ByKey())
def count_overdue_timers(partition: Partition, request: OverdueTimerSearch) -> OverdueTimerCounts:
    """Return how many timers a resumption of each instance would fire at once."""
    count = partition.engine.count_overdue_timers
    now = partition.read_ms()
    counts = [count(key, now, shifts_timers=request.shifts_timers) for key in request.instance_keys]
    return OverdueTimerCounts(counts)


@command("EndBackoffs", BackoffEnd, Done, home=ByKey())
def end_backoffs(partition: Partition, request: BackoffEnd) -> Done:
    """Let an instance's failed jobs run again now."""
    partition.begin(partition.engine.end_backoffs, request.job_keys, is_finishing=True)
    return Done()


@command("ModifyProcessInstance", ElementChanges, NoValues, home=ByKey(), scope=Scope.WRITE_INSTANCES)
def modify_instance(partition: Partition, request: ElementChanges) -> NoValues:
    """Activate or terminate elements of an instance."""
    activations = []
    for activation in request.activations:
        variables = [(item.scope_id, read_variables(item.variables)) for item in activation.variables]
        activations.append(Activation(activation.element_id, variables, max(activation.ancestor_key, 0)))
    terminations = [termination.key for termination in request.terminations]
    partition.begin(partition.engine.modify_instance, request.key, Modification(activations, terminations))
    return NoValues()


@command("ApplyModification", InstanceModification, Done, home=ByKey())
def apply_modification(partition: Partition, request: InstanceModification) -> Done:
    """Modify an instance in any of the ways that REST offers."""
    partition.begin(partition.engine.modify_instance, request.key, request.modification)
    return Done()


@command("ActivateAdHocElements", AdHocActivation, Done, home=ByKey())
def activate_ad_hoc_elements(partition: Partition, request: AdHocActivation) -> Done:
    """Activate elements of an ad hoc subprocess."""
    activate = partition.engine.activate_ad_hoc_elements
    partition.begin(activate, request.key, request.elements, cancels_remaining=request.cancels_remaining)
    return Done()


@command(
    "MigrateProcessInstance",
    InstanceMigration,
    NoValues,
    home=ByKey(),
    scope=Scope.WRITE_INSTANCES,
)
def migrate_instance(partition: Partition, request: InstanceMigration) -> NoValues:
    """Migrate an instance to another version of its process."""
    element_ids: dict[str, str] = {}
    for source_id, target_id in request.mappings:
        if source_id in element_ids:
            raise invalid_argument(f"The element {source_id!r} is mapped twice.")
        element_ids[source_id] = target_id
    partition.begin(
        partition.engine.migrate_instance, request.key, request.target_process_key, element_ids, is_finishing=True
    )
    return NoValues()


@command(
    "SetVariables",
    VariablesWrite,
    WrittenVariables,
    home=ByKey(),
    scope=Scope.WRITE_INSTANCES,
    timing=Timing.DURATION,
)
def set_variables(partition: Partition, request: VariablesWrite) -> WrittenVariables | Reply[WrittenVariables]:
    """Write variables of a scope."""
    change = partition.begin(
        partition.engine.set_variables,
        request.key,
        read_variables(request.variables),
        is_local=request.is_local,
        is_finishing=True,
    )
    return reply_after_listeners(partition, change, WrittenVariables(request.key))


@command("GetVariable", VariableLookup, Found, home=ByKey())
def get_variable(partition: Partition, request: VariableLookup) -> Found:
    """Return a variable's JSON, or nothing if its scope has ended."""
    state = partition.engine.state
    scope = state.find_instance(request.key)
    if scope is None:
        return Found(b"")
    return Found(bytes(split(scope.variables).get(request.name, b"")))


@command(
    "ResolveIncident",
    IncidentResolution,
    NoValues,
    home=ByKey(),
    scope=Scope.WRITE_INSTANCES,
    timing=Timing.DURATION,
)
def resolve_incident(partition: Partition, request: IncidentResolution) -> NoValues:
    """Resolve an incident and retry the failed step."""
    partition.begin(partition.engine.resolve_incident, request.key, is_finishing=True)
    return NoValues()
