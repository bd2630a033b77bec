"""What a `Camunda7Call` asks of a partition's leader. The call's key names the task or the instance.

Nodes of neighbouring releases exchange these, so a new field has a default.
"""

from __future__ import annotations

import msgspec

from flowplane_engine.core.commands.external_tasks import ExternalWork
from flowplane_engine.core.commands.instructions.request import Instructions
from flowplane_engine.core.migration.migrator import ExactPlan
from flowplane_engine.core.records.events import DeployedFile
from flowplane_engine.core.records.requests import DirectMessage
from flowplane_engine.languages.bpmn.graph import ResourceKind


class Command(msgspec.Struct, tag=True, omit_defaults=True):
    """Its class name is its tag between nodes. `node.gateway.carried` gives it a handler."""


class Fetch(Command):
    """Locks up to `limit` tasks of a topic without waiting, and returns a list of `LockedTask`.

    Attributes:
        names: of the variables that the worker gets. None stands for all.
        keys: unless it is empty, only these tasks are locked, in this order.
    """

    topic: str
    worker: str
    lock_ms: int
    limit: int
    names: frozenset[str] | None = None
    is_local: bool = False
    deserializes: bool = False
    has_properties: bool = False
    keys: tuple[int, ...] = ()


class LockedTask(msgspec.Struct, array_like=True):
    """An external task, with its JSON for the worker."""

    key: int
    deadline: int
    content: bytes


class ReadQueues(Command):
    """Asks what a fetch of `limit` tasks would find. It returns a `QueueHead` for each topic that has ready tasks."""

    topics: list[str]
    limit: int


class QueueHead(msgspec.Struct, array_like=True):
    """The priorities of a topic's first ready tasks on one partition. At its share of a job limit, it names one."""

    priorities: list[int]
    is_at_limit: bool


class Lock(Command):
    """Locks one external task."""

    worker: str
    lock_ms: int


class Report(Command):
    """Changes an external task."""

    work: ExternalWork


class ReadErrorDetails(Command):
    """Asks for the details of an external task's last failure."""


class Start(Command):
    """Starts an instance, at the start event of a message if one is named. Only release 1.8.0 needs `start_at`."""

    process_id: str
    process_key: int
    business_key: str
    returns_variables: bool
    start_at: tuple[str, ...] = ()
    message: str = ""
    is_from_form: bool = False
    instructions: Instructions | None = None


class Modify(Command):
    """Modifies a process instance."""

    instructions: Instructions


class Migrate(Command):
    """Migrates a process instance, and sets the call's variables."""

    plan: ExactPlan


class Deliver(Command):
    """Gives a message to a subscription. The response is empty if that no longer waits."""

    returns_variables: bool


class CheckReceivers(Command):
    """Asks whether some subscriptions, by their instances, could take a message."""

    message: DirectMessage
    receivers: dict[int, list[int]]


class SendToAll(Command):
    """Gives a message to subscriptions on any partitions, and starts these processes with it."""

    message: DirectMessage
    receivers: dict[int, list[int]]
    process_ids: list[str]
    returns_variables: bool

    @property
    def business_key(self) -> str:
        """That of the instances which it starts."""
        return self.message.business_key


class ReadRunning(Command):
    """Asks which of some instances still run."""

    keys: list[int]
    returns_variables: bool


class ReadVariables(Command):
    """Asks for the variables of an execution or a user task: for all, or for those named."""

    of_task: bool
    is_local: bool
    deserializes: bool
    names: tuple[str, ...] = ()
    of_form: bool = False
    # The values come as they are stored, without types.
    is_raw: bool = False
    # The caller is only a worker, so it must not see more than a locked task does.
    needs_lock: bool = False


class WriteVariables(Command):
    """Sets variables of an execution or a user task."""

    of_task: bool
    is_local: bool


class CompleteTask(Command):
    """Completes a user task."""

    returns_variables: bool
    is_from_form: bool = False


class UpdateTask(Command):
    """Gives a user task these attributes (`languages.bpmn.assignments`); "" removes one."""

    attributes: dict[str, str]
    tenant_id: str


class ChangeCandidate(Command):
    """Adds a name to a user task's `candidateUsers` or `candidateGroups`, or removes it."""

    attribute: str
    name: str
    is_added: bool


class Evaluate(Command):
    """Evaluates a decision by its key, or else its latest version."""

    decision_id: str
    decision_key: int


class FindProcess(Command):
    """Asks for a version by its key, or else for the latest one, as a `FoundProcess`."""

    process_id: str
    process_key: int


class FoundProcess(msgspec.Struct):
    """A version. `start_id` names its start event without a trigger, if it has one."""

    key: int
    id: str
    resource_name: str
    xml: bytes
    start_id: str
    is_camunda7: bool = True


class ReadStartVariables(Command):
    """Asks for the defaults of a generated start form: for all, or for those named."""

    process_key: int
    names: tuple[str, ...]


class ReadTenant(Command):
    """Asks for the cluster's tenant id."""


class ReadDeployment(Command):
    """Asks for the `DeploymentContents` of a deployment, or the latest files of those that hold a version."""

    of_version: bool


class DeploymentContents(msgspec.Struct):
    """A deployment's files by their ids, and the kinds of the versions that no other deployment holds."""

    files: dict[str, DeployedFile]
    exclusive: dict[int, ResourceKind]


class CancelWithoutListeners(Command):
    """Cancels an instance at once, even if a Camunda 8 model has listeners for that."""


class ReadModelFile(Command):
    """Asks for the file of a version."""
