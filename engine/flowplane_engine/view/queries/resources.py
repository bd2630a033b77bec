"""The list of deployed versions of all kinds."""

from datetime import datetime
from functools import partial
from typing import Annotated, Final, Literal, TypedDict

from flowplane_engine.protocol.routes.declaration import FIRST_RESOURCES, Router
from flowplane_engine.protocol.types import Page, PageQuery, about
from flowplane_engine.view.queries.listing import Listing
from flowplane_engine.view.queries.merges import merge_pages
from flowplane_engine.view.queries.request import ViewRequest

_VERSIONS: Final = """(
SELECT d.key, 'process' AS kind, process_id AS id, d.name, version, resource_name, deployed_at, NOT EXISTS (
    SELECT 1 FROM definitions o CROSS JOIN definition_details n ON n.key = o.key
    WHERE o.process_id = d.process_id AND o.version > d.version AND n.deleted_at IS NULL
) AS is_latest FROM definitions d CROSS JOIN definition_details e ON e.key = d.key WHERE deleted_at IS NULL
UNION ALL SELECT key, kind, id, name, version, resource_name, deployed_at, NOT EXISTS (
    SELECT 1 FROM resources WHERE kind = r.kind AND id = r.id
        AND (key NOT IN (SELECT key FROM imported_forms), key) > (r.key NOT IN (SELECT key FROM imported_forms), r.key)
) FROM resources r)"""
_ITEM: Final = f"""
SELECT key AS resource_key, kind, id, name, version, nullif(resource_name, '') AS file_name, deployed_at, is_latest,
    (SELECT count(*) FROM instances WHERE definition = v.key AND state = 'active') AS open_count
FROM {_VERSIONS} v WHERE key = ?"""

route = Router[ViewRequest](FIRST_RESOURCES)


class ResourceVersionQuery(PageQuery, kw_only=True):
    """Which versions are wanted."""

    kind: Literal["", "process", "dmn", "form"] = ""
    id: str = ""
    name: Annotated[str, about("A part of a name, an id or a file name.")] = ""
    versions: Literal["all", "latest"] = "all"


class ResourceVersion(TypedDict):
    """A deployed version of a process, a DMN file or a form."""

    resource_key: Annotated[str, about("The key by which routes name this version.")]
    kind: Annotated[str, about("`process`, `dmn` or `form`.")]
    id: Annotated[str, about("The id that the model has in its file.")]
    name: Annotated[str, about("The model's name, for people.")]
    version: Annotated[int, about("The version's number among those with the same id.")]
    is_latest: Annotated[bool, about("Whether no later version with this id is deployed.")]
    file_name: Annotated[str | None, about("The name of the deployed file. Null if that is not known.")]
    deployed_at: Annotated[datetime | None, about("Null if the log no longer had the deployment.")]
    open_count: Annotated[int, about("The running instances of this version. 0 unless it is a process.")]


@route("GET", "resources", merge=partial(merge_pages, open_count=sum))
async def list_resources(request: ViewRequest, query: ResourceVersionQuery) -> Page[ResourceVersion]:
    """List deployed versions, the newest first."""
    await request.view.node.catch_up()
    listing = Listing(_VERSIONS, ("key", "key"), is_descending=True)
    listing.filter("kind = ?", query.kind)
    listing.filter("id = ?", query.id)
    listing.filter("contains_text(name || ' ' || id || ' ' || resource_name, ?)", query.name)
    if query.versions == "latest":
        listing.require("is_latest")
    return listing.read(request.database, query, _ITEM)
