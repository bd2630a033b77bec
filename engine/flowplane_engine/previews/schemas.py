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
    id: Annotated[str, about("The id that the model has in its file.")]
    name: Annotated[str, about("The model's name, for people.")]
    version: Annotated[int, about("The version's number among those with the same id.")]
    resource_key: Annotated[str, about("The key by which routes name this version.")]
    file_name: Annotated[str, about("What the deployment has called the file that holds it.")]
    is_new: Annotated[bool, about("False if the file has not changed, so that the deployment has added no version.")]


class Deployment(TypedDict):
    """The models of a deployment."""

    items: Annotated[list[DeployedModel], about("The latest version of each model in the files.")]


class ResourceFile(TypedDict):
    """A version with its file, as it was deployed."""

    kind: _Kind
    id: Annotated[str, about("The id that the model has in its file.")]
    version: Annotated[int, about("The version's number among those with the same id.")]
    resource_key: Annotated[str, about("The key by which routes name this version.")]
    is_latest: Annotated[bool, about("Whether no later version with this id is deployed.")]
    latest_other_version: Annotated[int | None, about("The latest version if this one were deleted.")]
    file_name: Annotated[str, about("What the deployment has called the file that holds it.")]
    content_base64: Annotated[str, about("The file's bytes, in Base64.")]
    is_camunda7: NotRequired[Annotated[bool, about("Whether it runs by the rules of Camunda 7.")]]


class BundledFile(TypedDict):
    """A file, and the version for which it is needed."""

    name: Annotated[str, about("A file name that is unique in this bundle.")]
    kind: _Kind
    id: Annotated[str, about("The id that the model has in its file.")]
    version: Annotated[int, about("The version's number among those with the same id.")]
    is_camunda7: Annotated[bool, about("Whether it runs by the rules of Camunda 7.")]
    content_base64: Annotated[str, about("The file's bytes, in Base64.")]


class Bundle(TypedDict):
    """The file of a version, followed by those of all that it calls."""

    files: Annotated[list[BundledFile], about("The version's own file first, and then those of all that it calls.")]
    omissions: Annotated[list[str], about("The calls that could not be followed.")]
    dialect: Annotated[str | None, about("Deploy the files with this `dialect`, so that they keep their meaning.")]


class CallableModel(TypedDict):
    """A model that a process can call."""

    kind: _CalledKind
    id: Annotated[str, about("The id by which a process calls it.")]
    name: Annotated[str, about("The model's name, for people.")]


class CalledModel(TypedDict):
    """A model that a deployment calls but does not have."""

    kind: _CalledKind
    id: Annotated[str, about("The id by which the deployment's processes call it.")]
    deployed_sha256: Annotated[str | None, about("Of its latest version's file. Null if it is not deployed.")]
    deployed_draft_id: NotRequired[Annotated[str, about("If its latest version was deployed from a draft.")]]


class DeletedResource(TypedDict):
    """A version that is no longer deployed."""

    resource_key: Annotated[str, about("The key that the deleted version had.")]


class ModelProblem(TypedDict):
    """An error or a warning. `element_id` may be empty."""

    element_id: Annotated[str, about("The element that it concerns. Empty if it concerns no single one.")]
    code: Annotated[str, about("The kind of problem, for programs.")]
    message: Annotated[str, about("What is wrong, for people.")]


class PropertyChange(TypedDict):
    """A property's values, which are null where it is not set. Long ones are shortened."""

    name: Annotated[str, about("Which property of the element differs.")]
    before: Annotated[str | None, about("Its value in the earlier version. Null if it was not set.")]
    after: Annotated[str | None, about("Its value in the new version. Null if it is not set.")]


class ElementChange(TypedDict):
    """An element, rule, column or field that differs from the latest version."""

    change: Annotated[str, about("`added`, `removed` or `changed`.")]
    kind: Annotated[str, about("The type of the element, rule, column or field.")]
    element_id: Annotated[str, about("Its id in the model.")]
    name: Annotated[str, about("What the model calls it, for people.")]
    properties: Annotated[list[PropertyChange], about("What differs in it, with both values.")]


class ModelPreview(TypedDict):
    """A process, DMN file or form."""

    kind: _Kind
    id: Annotated[str, about("The id that the model has in its file.")]
    name: Annotated[str, about("The model's name, for people.")]
    version: Annotated[int | None, about("After the deployment. Null if its file is not valid.")]
    latest_version: Annotated[int | None, about("The number of the latest deployed version. Null if there is none.")]
    changes: Annotated[list[ElementChange], about("What differs from the latest deployed version.")]
    has_more_changes: Annotated[bool, about("True if `changes` may lack further differences.")]
    diagram: Annotated[Diagram | None, about("A process's shapes and edges. Null if there is nothing to draw.")]
    migration: Annotated[
        MigrationPreview | None, about("Whether running instances could migrate to it. Null if that does not apply.")
    ]
    is_camunda7: NotRequired[Annotated[bool, about("Whether it runs by the rules of Camunda 7.")]]


class NeededModel(TypedDict):
    """A problem that a file has unless some file `defines` this name."""

    name: Annotated[str, about("What another file must have in `defines`, such as `process:order`.")]
    is_error: Annotated[bool, about("If true, the problem refuses the deployment. Otherwise it is a warning.")]
    problem: Annotated[ModelProblem, about("What is reported if no file defines that name.")]


class FileLinks(TypedDict):
    """What a file offers to other files, and what it needs from them."""

    sha256: Annotated[str, about("The digest of the file's content.")]
    defines: Annotated[list[str], about("Such as `process:order`. The names for version tags begin with `tagged:`.")]
    needs: Annotated[list[NeededModel], about("The models that the file calls, and what follows if they are missing.")]


class FilePreview(TypedDict):
    """One file of a deployment."""

    name: Annotated[str, about("The file's name in the request.")]
    errors: Annotated[list[ModelProblem], about("The problems that refuse the deployment.")]
    warnings: Annotated[list[ModelProblem], about("The problems despite which the file deploys.")]
    models: Annotated[list[ModelPreview], about("What the file defines, and how that differs from what is deployed.")]
    links: NotRequired[Annotated[FileLinks, about("What the file offers to other files, and what it needs from them.")]]


class DeploymentPreview(TypedDict):
    """What a deployment would do. `errors` are those of no single file."""

    is_valid: Annotated[bool, about("Whether the deployment would be accepted.")]
    preview_id: Annotated[
        str, about("Send it with the real request, so that it does only what this dry run has shown.")
    ]
    errors: Annotated[list[str], about("The problems that concern no single file.")]
    files: Annotated[list[FilePreview], about("The result for each file of the request.")]
    calls: NotRequired[Annotated[list[CalledModel], about("The first 100, from engine 1.8.0 on.")]]
