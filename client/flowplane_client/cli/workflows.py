"""Commands for a cluster's models, instances and problems."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import click

from flowplane_client.changes import encode_files, list_findings, preview_deployment
from flowplane_client.cli import common, output, replays
from flowplane_client.cli.common import cluster_argument, get_client
from flowplane_client.errors import InvalidRequest
from flowplane_client.migration_report import MODEL_SUFFIXES, make_report
from flowplane_client.transport import read_content

_paths_argument = click.argument("paths", nargs=-1, required=True, type=click.Path(exists=True, path_type=Path))
_dialect_option = click.option(
    "--dialect",
    type=click.Choice(["detect", "camunda7"]),
    default="detect",
    show_default=True,
    help="With camunda7, a file that names no engine is also read as Camunda 7.",
)


def _find_models(path: Path) -> list[Path]:
    if not path.is_dir():
        return [path]
    visible = (it for it in path.rglob("*") if not any(part[0] == "." for part in it.relative_to(path).parts))
    if found := sorted(it for it in visible if it.name.lower().endswith(MODEL_SUFFIXES) and it.is_file()):
        return found
    raise InvalidRequest(f"{path} has no file that ends in {', '.join(MODEL_SUFFIXES)}.")


def _read_models(paths: tuple[Path, ...]) -> list[tuple[str, bytes]]:
    """Return names and contents. A build's copy counts once, and different files of one name get their paths."""
    files = {(it.name, it.read_bytes()): it for path in paths for it in _find_models(path)}
    uses = Counter(name for name, _ in files)
    return [(name if uses[name] == 1 else path.as_posix(), content) for (name, content), path in files.items()]


def _format_deployment(preview: dict[str, Any]) -> Iterator[str]:
    for file in preview["files"]:
        for model in file["models"]:
            effect = "stays at" if model["version"] == model["latest_version"] else "gets"
            yield f"{file['name']}: {model['id']} {effect} version {model['version']}"
            yield from (f"  {it['change']}: {it['name'] or it['element_id']}" for it in model["changes"])
            for notice in (model.get("migration") or {}).get("notices", ()):
                yield f"  after a migration, in {notice['count']} of the running instances: {notice['message']}"
    yield from (f"Warning: {warning}" for warning in list_findings(preview, "warnings"))


@click.command()
@cluster_argument
@_paths_argument
@_dialect_option
@common.dry_run_option
@click.option("--replay", is_flag=True, help="With --dry-run: predict what recently ended instances would have done.")
@click.option(
    "--fail-on-new-incidents", is_flag=True, help="With --dry-run: replay, and fail if one would get a new incident."
)
def deploy(cluster: str, paths: tuple[Path, ...], dialect: str, replay: bool, fail_on_new_incidents: bool) -> None:
    """Deploy BPMN, DMN and form files or their folders, all or none."""
    wants_replay = replay or fail_on_new_incidents
    if wants_replay and not common.get_option("dry_run"):
        raise InvalidRequest("--replay and --fail-on-new-incidents need --dry-run. Nothing was deployed.")
    client = get_client()
    cluster_id = client.find_cluster_id(cluster)
    files = _read_models(paths)
    change = preview_deployment(client, cluster_id, files, dialect)
    if wants_replay:
        body = {"files": encode_files(files), "dialect": dialect}
        result = client.replay_instances(cluster_id=cluster_id, body=body)
        lines = [*_format_deployment(change.preview), *replays.format_replay(result)]
        output.print_result(change.preview | {"replay": result}, lines)
        replays.check_replay(result, fails_on_new_incidents=fail_on_new_incidents)
        return
    common.show_preview(change, _format_deployment(change.preview))
    output.print_list(read_content(change.send())["items"], "id kind version new=is_new key=resource_key")


def _format_report(report: dict[str, Any]) -> Iterator[str]:
    for file in report["files"]:
        yield f"{file['name']}: {file['status']}"
        yield from (f"  Error: {it['message']}" for it in file["errors"])
        yield from (f"  Warning: {it['message']}" for it in file["warnings"])
    counts = Counter(file["status"] for file in report["files"])
    yield f"{counts['refused']} refused, {counts['warnings']} with warnings, {counts['ready']} ready."
    if report["skipped"]:
        yield f"Skipped copies and other files: {len(report['skipped'])}. --json lists them."


@click.command()
@cluster_argument
@_paths_argument
@_dialect_option
def check(cluster: str, paths: tuple[Path, ...], dialect: str) -> None:
    """Print the migration report for files or folders, and deploy nothing.

    The exit code is 2 if a deployment would refuse one of the files.
    """
    client = get_client()
    report = make_report(client, client.find_cluster_id(cluster), paths, dialect)
    output.print_result(report, _format_report(report))
    if any(file["errors"] for file in report["files"]):
        raise InvalidRequest("Some files cannot be deployed as they are.", {"code": "files_refused"})


@click.command()
@cluster_argument
@click.argument("process_id")
@click.option("--variables", metavar="JSON", help="An object, @FILE, or - for standard input.")
@click.option("--business-key", help="Your own name for the instance, such as an order number.")
@click.option("--request-id", help="For 24 hours, the same command with this id starts no second instance.")
def start(cluster: str, variables: str | None, **fields: Any) -> None:
    """Start a process's latest version, and print the instance's key."""
    if variables is not None:
        fields["variables"] = common.read_json_text(variables, "--variables")
    client = get_client()
    started = client.start_instance(cluster_id=client.find_cluster_id(cluster), body=common.drop_unset(fields))
    output.print_result(started, [started["instance_key"]])


@click.command()
@cluster_argument
def problems(cluster: str) -> None:
    """List what is stuck, why, and what to do."""
    client = get_client()
    cluster_id = client.find_cluster_id(cluster)
    page = client.list_stalls(cluster_id=cluster_id)
    if page["view"]["state"] != "current":
        output.tell(f"Warning: The history is not current ({page['view']['state']}), so problems may be missing.")
    found = page["items"]
    if page.get("next_cursor"):
        found += client.iterate("list_stalls", cluster_id=cluster_id, cursor=page["next_cursor"])
    fields = "problem=summary id process=process_id count since=since_at why=explanation advice"
    lines = [line for each in found for line in (" ", *output.format_fields(each, fields))]
    output.print_result(found, lines[1:] or ["No problems."])
