"""The requests and responses of an import from Camunda 7."""

from typing import Annotated, Final, Literal, NotRequired, TypeAlias, TypedDict

import msgspec

from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.core.records.import_rows import ImportPhase, TreeState
from flowplane_engine.protocol.types import Input, Opaque, about

# Of all documents and files in one request.
MAX_CONTENT_BYTES: Final = 10 * MEGABYTE

_Id: TypeAlias = Annotated[str, msgspec.Meta(min_length=1, max_length=64), about(exact=True)]
_Name: TypeAlias = Annotated[str, msgspec.Meta(max_length=4000), about(exact=True, blank=True)]
_Time: TypeAlias = Annotated[str, msgspec.Meta(max_length=64), about("As the source writes it.")]
_DryRun: TypeAlias = Annotated[bool, about("Only check. This needs no open import.", in_query=True)]


class ImportStep(Input, kw_only=True):
    """A step of one import."""

    import_id: Annotated[_Id, about("A random text that the client has chosen for this import.")]


class NewImport(ImportStep, kw_only=True):
    """The beginning of an import."""

    source: Annotated[Opaque, about("What the client needs to continue, or to restore the source. Put no secret here.")]


class SourceDefinition(Input, kw_only=True):
    """A version of a process or a decision in Camunda 7."""

    id: Annotated[_Id, about("The definition's id in Camunda 7, which stays valid below `/engine-rest`.")]
    kind: Annotated[Literal["process", "decision"], about("Whether it comes from a BPMN or a DMN file.")]
    key: Annotated[_Name, about("The id that the process or decision has in its file.")]
    version: Annotated[int, msgspec.Meta(ge=1, le=2**31 - 1), about("The version's number in Camunda 7.")]


class SourceResource(Input, kw_only=True):
    """A deployed file, with the definitions that are imported from it."""

    name: Annotated[_Name, about("The file's name in its deployment.")]
    content_base64: Annotated[bytes, about("The file's bytes, in Base64.", blank=True)]
    definitions: Annotated[
        list[SourceDefinition],
        msgspec.Meta(max_length=1000),
        about("The versions that Camunda 7 has made from this file."),
    ] = []
    form_version: Annotated[
        int, msgspec.Meta(ge=0, le=2**30), about("A form's number in the source. With 0, it gets the next one.")
    ] = 0


class SourceStartTimer(Input, kw_only=True):
    """The job of a timer start event."""

    definition_id: Annotated[_Id, about("Camunda 7's id of the version that the timer starts.")]
    element_id: Annotated[_Name, about("The start event's id in its model.")]
    due: _Time
    deployed: _Time


class DeploymentImport(ImportStep, kw_only=True):
    """One deployment of Camunda 7."""

    id: Annotated[_Id, about("The deployment's id in Camunda 7.")]
    name: Annotated[_Name | None, about("What Camunda 7 calls the deployment, if anything.")] = None
    source: Annotated[_Name | None, about("What Camunda 7 has recorded as the deployment's origin, if anything.")] = (
        None
    )
    tenant_id: Annotated[_Id | None, about("The deployment's tenant in Camunda 7, if it has one.")] = None
    files: Annotated[
        list[SourceResource], msgspec.Meta(max_length=5000), about("The resources that the deployment holds.")
    ]
    start_timers: Annotated[list[SourceStartTimer], about("These are only checked. The commit arms them.")] = []
    dry_run: _DryRun = False


class InstanceImport(ImportStep, kw_only=True):
    """Top-level instances of Camunda 7."""

    documents_base64: Annotated[
        list[bytes], msgspec.Meta(max_length=200), about("The rows of each instance and its called ones, as JSON.")
    ]
    files: Annotated[list[SourceResource], about("Only a dry run needs the instances' models.")] = []
    dry_run: _DryRun = False


class ImportedInstanceChange(ImportStep, kw_only=True):
    """A decision about top-level instances, which are named by their ids in the source."""

    disposition: Annotated[
        Literal["leave", "forget", "withdraw", "confirm_return"],
        about("`leave` and `forget` work before the commit. `confirm_return` says that the originals run again."),
    ]
    ids: Annotated[list[_Id], msgspec.Meta(max_length=1000), about("The top-level instances, as Camunda 7 names them.")]


class ImportCommit(ImportStep, kw_only=True):
    """The decision that the staged instances run in the cluster."""

    staged_count: Annotated[int, about("How many the client has verified. Another number gets 409.")]
    start_timers: Annotated[
        list[SourceStartTimer], about("The source's timer start events, which the commit arms.")
    ] = []


class ImportedInstanceQuery(Input, kw_only=True):
    """Which instances are wanted."""

    state: TreeState | None = None
    limit: Annotated[int, msgspec.Meta(ge=1, le=1000), about("50 by default.")] = 50
    cursor: Annotated[
        str, msgspec.Meta(pattern="^(after_.+)?$"), about("`next_cursor` of the previous page.", blank=True)
    ] = ""


class ImportProgress(TypedDict):
    """A cluster's import. Without one, the first three members are null."""

    import_id: Annotated[str | None, about("The text that the client has chosen for this import.")]
    phase: Annotated[
        ImportPhase | None,
        about("How far the import has got. While it is `finishing`, the originals are being deleted."),
    ]
    source: Annotated[
        Opaque, about("What the client has stored with the import, in order to continue it.", nullable=True)
    ]
    deployment_ids: Annotated[list[str], about("Camunda 7's ids of the deployments that were imported.")]
    time_zone: NotRequired[
        Annotated[str | None, about("That of the cluster's Camunda 7 models, if one is chosen. From engine 1.10.0 on.")]
    ]
    staged_count: Annotated[int, about("The top-level instances that are copied, and do not run here yet.")]
    moved_count: Annotated[int, about("The top-level instances that run in the cluster.")]
    returning_count: Annotated[int, about("These stay in the source, which has yet to activate them.")]
    left_count: Annotated[int, about("The top-level instances that stay in the source.")]


class ImportedFile(TypedDict):
    """Whether a file is imported. `calls` has names such as `process:order`."""

    name: Annotated[str, about("The file's name in its deployment.")]
    refusal: Annotated[str, about("Why the file cannot be imported. Empty if it can.")]
    warnings: Annotated[list[str], about("What to know about the file, for people.")]
    warning_codes: NotRequired[
        Annotated[dict[str, str], about("The codes of a model's warnings, by their texts. From the engine 1.10.0 on.")]
    ]
    calls: Annotated[list[str], about("The models that it calls, such as `process:order`.")]
    event_names: Annotated[list[str], about("The messages and signals of its events.")]
    is_known: Annotated[bool, about("The cluster had its versions before this request.")]
    is_number_taken: Annotated[bool, about("Other versions in the cluster are in the way of its number.")]
    differs_from_latest: Annotated[bool, about("It is a form whose latest version in the cluster has other content.")]
    has_own_latest: Annotated[bool, about("It is a form whose latest version was deployed to the cluster, and stays.")]


class ImportedFiles(TypedDict):
    """The files of a deployment."""

    items: Annotated[list[ImportedFile], about("The result for each file.")]


class ImportOutcome(TypedDict):
    """What has happened to an instance. After a success, `refusal` is empty."""

    id: Annotated[str, about("The top-level instance's id in Camunda 7.")]
    is_changed: Annotated[bool, about("Whether this request has changed what the cluster has of the instance.")]
    refusal: Annotated[str, about("Why the instance was not taken. Empty after a success.")]
    warnings: Annotated[list[str], about("What to know about the instance, for people.")]


class ImportOutcomes(TypedDict):
    """The outcomes, in any order."""

    items: Annotated[list[ImportOutcome], about("The result for each instance, in any order.")]


class ImportedInstance(TypedDict):
    """A top-level instance of the source."""

    id: Annotated[str, about("The top-level instance's id in Camunda 7.")]
    state: Annotated[TreeState, about("Where it runs. The original of a `returning` one has yet to be activated.")]
    instance_key: Annotated[str | None, about("The key of its copy in the cluster. Null if it has none.")]


class ImportedInstancePage(TypedDict):
    """One page of a list."""

    items: Annotated[list[ImportedInstance], about("The entries of this page.")]
    next_cursor: Annotated[str | None, about("Send it as `cursor` to get the next page. Null on the last page.")]
