"""The requests and responses of an import from Camunda 7."""

from typing import Annotated, Final, Literal, TypeAlias, TypedDict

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

    id: _Id
    kind: Literal["process", "decision"]
    key: _Name
    version: Annotated[int, msgspec.Meta(ge=1, le=2**31 - 1)]


class SourceResource(Input, kw_only=True):
    """A deployed file, with the definitions that are imported from it."""

    name: _Name
    content_base64: Annotated[bytes, about(blank=True)]
    definitions: Annotated[list[SourceDefinition], msgspec.Meta(max_length=1000)] = []
    form_version: Annotated[
        int, msgspec.Meta(ge=0, le=2**30), about("A form's number in the source. With 0, it gets the next one.")
    ] = 0


class SourceStartTimer(Input, kw_only=True):
    """The job of a timer start event."""

    definition_id: _Id
    element_id: _Name
    due: _Time
    deployed: _Time


class DeploymentImport(ImportStep, kw_only=True):
    """One deployment of Camunda 7."""

    id: _Id
    name: _Name | None = None
    source: _Name | None = None
    tenant_id: _Id | None = None
    files: Annotated[list[SourceResource], msgspec.Meta(max_length=5000)]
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
    ids: Annotated[list[_Id], msgspec.Meta(max_length=1000)]


class ImportCommit(ImportStep, kw_only=True):
    """The decision that the staged instances run in the cluster."""

    staged_count: Annotated[int, about("How many the client has verified. Another number gets 409.")]
    start_timers: list[SourceStartTimer] = []


class ImportedInstanceQuery(Input, kw_only=True):
    """Which instances are wanted."""

    state: TreeState | None = None
    limit: Annotated[int, msgspec.Meta(ge=1, le=1000), about("50 by default.")] = 50
    cursor: Annotated[
        str, msgspec.Meta(pattern="^(after_.+)?$"), about("`next_cursor` of the previous page.", blank=True)
    ] = ""


class ImportProgress(TypedDict):
    """A cluster's import. Without one, the first three members are null."""

    import_id: str | None
    phase: ImportPhase | None
    source: Annotated[Opaque, about(nullable=True)]
    deployment_ids: list[str]
    staged_count: int
    moved_count: int
    returning_count: Annotated[int, about("These stay in the source, which has yet to activate them.")]
    left_count: int


class ImportedFile(TypedDict):
    """Whether a file is imported. `calls` has names such as `process:order`."""

    name: str
    refusal: str
    warnings: list[str]
    calls: list[str]
    event_names: list[str]
    is_known: Annotated[bool, about("The cluster had its versions before this request.")]
    is_number_taken: Annotated[bool, about("Other versions in the cluster are in the way of its number.")]
    differs_from_latest: Annotated[bool, about("It is a form whose latest version in the cluster has other content.")]
    has_own_latest: Annotated[bool, about("It is a form whose latest version was deployed to the cluster, and stays.")]


class ImportedFiles(TypedDict):
    """The files of a deployment."""

    items: list[ImportedFile]


class ImportOutcome(TypedDict):
    """What has happened to an instance. After a success, `refusal` is empty."""

    id: str
    is_changed: bool
    refusal: str
    warnings: list[str]


class ImportOutcomes(TypedDict):
    """The outcomes, in any order."""

    items: list[ImportOutcome]


class ImportedInstance(TypedDict):
    """A top-level instance of the source."""

    id: str
    state: TreeState
    instance_key: str | None


class ImportedInstancePage(TypedDict):
    """One page of a list."""

    items: list[ImportedInstance]
    next_cursor: str | None
