"""The requests and responses of deployments."""

from typing import Annotated, Final, Literal, NotRequired, TypeAlias, TypedDict

import msgspec

from flowplane_engine.languages.bpmn.graph import ResourceKind
from flowplane_engine.previews.drawing import Diagram
from flowplane_engine.protocol.migrations import MigrationPreview
from flowplane_engine.protocol.types import Input, about

# A deployment by gRPC or REST can have as much.
MAX_BYTES: Final = 4 * 1024 * 1024
MAX_FILES: Final = 100
KINDS: Final = {ResourceKind.PROCESS: "process", ResourceKind.DMN_FILE: "dmn", ResourceKind.FORM: "form"}
_CalledKind: TypeAlias = Annotated[str, about("`process`, `decision` or `form`.")]
_Kind: TypeAlias = Annotated[str, about("`process`, `dmn` or `form`.")]
_OriginId: TypeAlias = Annotated[str, msgspec.Meta(pattern="^[a-z0-9_-]{0,64}$")]
BaseDigest: TypeAlias = Annotated[str, msgspec.Meta(pattern="^([0-9a-f]{64})?$")]


class DeploymentFile(Input, kw_only=True):
    """A BPMN, DMN or form file."""

    name: Annotated[str, msgspec.Meta(min_length=1, max_length=255), about("A form's ends in `.form`.")]
    content_base64: Annotated[str, about("The file's bytes, which are stored unchanged.", blank=True)]
    base_sha256: Annotated[
        BaseDigest,
        about(
            "Of the deployed file from which this one was made. A dry run warns of later versions, and a deployment "
            "without a `preview_id` gets 409 for them.",
            since="1.9.0",
        ),
    ] = ""
    draft_id: Annotated[_OriginId, about("The draft that the file comes from.", since="1.9.0")] = ""
    source_cluster_id: Annotated[_OriginId, about("The cluster that the file comes from.", since="1.9.0")] = ""


class NewDeployment(Input, kw_only=True):
    """Files that are deployed together, or not at all."""

    files: Annotated[
        list[DeploymentFile],
        msgspec.Meta(min_length=1, max_length=MAX_FILES),
        about("At most 4 MiB in all.", max_bytes=MAX_BYTES),
    ]
    preview_id: Annotated[
        str, msgspec.Meta(max_length=100), about("From a dry run. Returns 409 if a latest version has changed since.")
    ] = ""
    dialect: Annotated[
        Literal["detect", "camunda7"] | msgspec.UnsetType,
        about(
            "Which files are read as Camunda 7: with `detect` those made for it, and with `camunda7` all that "
            "are not for Camunda 8. By default, only those made for it that would be refused otherwise.",
            since="1.8.0",
        ),
    ] = msgspec.UNSET
    problems_only: Annotated[
        bool, about("If true, a dry run leaves out changes, diagrams and running instances.", since="1.8.0")
    ] = False
    separately: Annotated[
        bool,
        about(
            "If true, a dry run lists only each file's own problems, and its `links` to other files. "
            "The results of many requests can then be joined into one report.",
            since="1.8.0",
        ),
    ] = False
    note: Annotated[str, msgspec.Meta(max_length=500), about("For the change log.", since="1.9.0", blank=True)] = ""
    dry_run: Annotated[bool, about("Only show what would change.", in_query=True)] = False


class DeployedModel(TypedDict):
    """The latest version of a model. One whose file has not changed is not new."""

    kind: _Kind
    id: str
    name: str
    version: int
    resource_key: str
    file_name: str
    is_new: bool


class Deployment(TypedDict):
    """The models of a deployment."""

    items: list[DeployedModel]


class ResourceFile(TypedDict):
    """A version with its file, as it was deployed."""

    kind: _Kind
    id: str
    version: int
    resource_key: str
    is_latest: bool
    latest_other_version: Annotated[int | None, about("The latest version if this one were deleted.")]
    file_name: str
    content_base64: str
    is_camunda7: NotRequired[bool]


class BundledFile(TypedDict):
    """A file, and the version for which it is needed."""

    name: str
    kind: _Kind
    id: str
    version: int
    is_camunda7: bool
    content_base64: str


class Bundle(TypedDict):
    """The file of a version, followed by those of all that it calls."""

    files: list[BundledFile]
    omissions: Annotated[list[str], about("The calls that could not be followed.")]
    dialect: Annotated[str | None, about("Deploy the files with this `dialect`, so that they keep their meaning.")]


class CallableModel(TypedDict):
    """A model that a process can call."""

    kind: _CalledKind
    id: str
    name: str


class CalledModel(TypedDict):
    """A model that a deployment calls but does not have."""

    kind: _CalledKind
    id: str
    deployed_sha256: Annotated[str | None, about("Of its latest version's file. Null if it is not deployed.")]
    deployed_draft_id: NotRequired[Annotated[str, about("If its latest version was deployed from a draft.")]]


class DeletedResource(TypedDict):
    """A version that is no longer deployed."""

    resource_key: str


class ModelProblem(TypedDict):
    """An error or a warning. `element_id` may be empty."""

    element_id: str
    code: str
    message: str


class PropertyChange(TypedDict):
    """A property's values, which are null where it is not set. Long ones are shortened."""

    name: str
    before: str | None
    after: str | None


class ElementChange(TypedDict):
    """An element, rule, column or field that differs from the latest version."""

    change: Annotated[str, about("`added`, `removed` or `changed`.")]
    kind: str
    element_id: str
    name: str
    properties: list[PropertyChange]


class ModelPreview(TypedDict):
    """A process, DMN file or form."""

    kind: _Kind
    id: str
    name: str
    version: Annotated[int | None, about("After the deployment. Null if its file is not valid.")]
    latest_version: int | None
    changes: list[ElementChange]
    has_more_changes: bool
    diagram: Diagram | None
    migration: MigrationPreview | None
    is_camunda7: NotRequired[bool]


class NeededModel(TypedDict):
    """A problem that a file has unless some file `defines` this name."""

    name: str
    is_error: bool
    problem: ModelProblem


class FileLinks(TypedDict):
    """What a file offers to other files, and what it needs from them."""

    sha256: str
    defines: Annotated[list[str], about("Such as `process:order`. The names for version tags begin with `tagged:`.")]
    needs: list[NeededModel]


class FilePreview(TypedDict):
    """One file of a deployment."""

    name: str
    errors: list[ModelProblem]
    warnings: list[ModelProblem]
    models: list[ModelPreview]
    links: NotRequired[FileLinks]


class DeploymentPreview(TypedDict):
    """What a deployment would do. `errors` are those of no single file."""

    is_valid: bool
    preview_id: str
    errors: list[str]
    files: list[FilePreview]
    calls: NotRequired[Annotated[list[CalledModel], about("The first 100, from engine 1.8.0 on.")]]
