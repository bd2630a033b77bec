"""The commands that move an application from Camunda 7."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Any

import click

from flowplane_client.cli import common, output
from flowplane_client.errors import Conflict, InvalidRequest
from flowplane_client.files import read_text
from flowplane_client.imports.application import Selection
from flowplane_client.imports.handover import Handover, describe_next_step
from flowplane_client.imports.report import Importance, Report, join_examples
from flowplane_client.imports.source import Json, Source
from flowplane_client.imports.target import Target

_PROGRESS_SECONDS = 2
_NUMBERS = re.compile(r"([1-9][0-9]{0,4})(?:-([1-9][0-9]{0,4}))?")
_LABELS = {Importance.DECISIVE: "Important", Importance.NOTABLE: "Warning", Importance.MINOR: "Note"}
_COUNTS = "staged=staged_count moved=moved_count returning=returning_count left=left_count"


class _CheckByDefault(click.Group):
    def resolve_command(self, ctx: click.Context, args: list[str]) -> tuple[Any, Any, list[str]]:
        # The dry run also explains an address that lacks its scheme, or stands in the cluster's place.
        names_source = any("/" in argument or ":" in argument for argument in args[:2])
        names_source = names_source and args[0] not in self.commands
        return super().resolve_command(ctx, ["check", *args] if names_source else args)


class _Progress:
    """Prints a step's beginning and end, and a line every few seconds between them."""

    def __init__(self) -> None:
        self._step = ""
        self._shown_at = 0.0

    def __call__(self, step: str, done: int, total: int) -> None:
        if step != self._step or done == total or time.monotonic() - self._shown_at > _PROGRESS_SECONDS:
            output.tell(f"{step}: {done:,} of {total:,}" if total else step)
            self._step = step
            self._shown_at = time.monotonic()


@click.group("import", cls=_CheckByDefault)
def imports() -> None:
    """Move models and running instances from Camunda 7.

    SOURCE is the address of its REST API. `flowctl import CLUSTER SOURCE` is the dry run `check`. After an
    interruption, run the same command again.
    """


def _engines[F: Callable[..., Any]](command: F) -> F:
    moved = common.shared_option("--new-address", is_flag=True, help="The import's source has another address now.")
    return common.cluster_argument(click.argument("source")(moved(command)))


def _selection_options[F: Callable[..., Any]](command: F) -> F:
    tenant = click.option("--tenant", metavar="ID", help="Needed if the source has several. '' stands for none.")
    process = click.option("--process", "keys", metavar="KEY", multiple=True, help="Take only these processes.")
    forms = click.option(
        "--form-versions",
        "forms",
        metavar="FORM=NUMBERS",
        multiple=True,
        help="The numbers of a form's versions in the source, such as approval=1,3-5. The dry run asks for them.",
    )
    return tenant(process(forms(command)))


def _read_form_versions(given: tuple[str, ...]) -> dict[str, list[int]]:
    numbers: dict[str, set[int]] = {}
    for text in given:
        form_id, _, parts = text.rpartition("=")
        for part in parts.split(","):
            found = _NUMBERS.fullmatch(part.strip())
            span = range(int(found[1]), int(found[2] or found[1]) + 1) if found else ()
            if not form_id or not span:
                raise InvalidRequest(f"--form-versions must look like approval=1,3-5, and not like “{text}”.")
            numbers.setdefault(form_id, set()).update(span)
    return {form_id: sorted(it) for form_id, it in numbers.items()}


_leave_option = click.option(
    "--leave", metavar="ID", multiple=True, help="Let this instance end in the source. @FILE has one id on each line."
)


def _read_ids(given: tuple[str, ...]) -> list[str]:
    return [it for text in given for it in (read_text(text[1:]) if text.startswith("@") else text).split()]


def _find_target(cluster: str) -> Target:
    client = common.get_client()
    return Target(client, client.find_cluster_id(cluster))


def _connect(cluster: str, url: str) -> Handover:
    source = click.get_current_context().with_resource(closing(Source(url, output.tell)))
    return Handover(source, _find_target(cluster), _Progress(), has_new_address=bool(common.get_option("new_address")))


def _describe_progress(target: Target) -> Json:
    counts = {name: value for name, value in target.progress.items() if name.endswith("_count")}
    return {"phase": target.phase, "source": (target.progress["source"] or {}).get("url"), **counts}


def _format_report(report: Report) -> Iterator[str]:
    for group in report.group_warnings():
        label = _LABELS[group[0]["importance"]]
        shown = group if group[0]["importance"] is Importance.DECISIVE else group[:1]
        for warning in shown:
            subjects = join_examples(warning["examples"], warning["count"])
            yield from f"{label}: {subjects}: {warning['message']}".replace("\n", "\n  ").split("\n")
        if len(group) > len(shown):
            yield f"  And {len(group) - len(shown):,} more of this kind with other names, which --json lists."
    for it in report.refused:
        names = ", ".join(filter(None, (it["business_key"], it["definition_id"])))
        yield f"Refused: {it['id']}{names and f' ({names})'}: {it['reason']}"
    for problem in report.problems:
        yield from f"Problem: {problem}".replace("\n", "\n  ").split("\n")


def _conclude(handover: Handover, report: Report, summary: str, failure: str = "") -> None:
    warnings = [warning for group in report.group_warnings() for warning in group]
    result = vars(report) | {"warnings": warnings} | _describe_progress(handover.target)
    output.print_result(result, [*_format_report(report), summary])
    if not report.is_clean:
        raise Conflict(failure, {"code": "import_refused"})


def _explain_stop(handover: Handover, report: Report) -> str:
    if handover.target.phase is None:
        return "Nothing was changed."
    advice = " Correct each refused instance, or name it with --leave." if report.refused else ""
    return f"Nothing is committed, and the source stays suspended until a commit or an abort.{advice}"


@imports.command()
@_engines
@_selection_options
@_leave_option
def check(
    cluster: str,
    source: str,
    *,
    tenant: str | None,
    keys: tuple[str, ...],
    forms: tuple[str, ...],
    leave: tuple[str, ...],
) -> None:
    """Name each model and instance that cannot move, and change nothing.

    The application can keep running. The exit code is 6 if anything would stop the import.
    """
    handover = _connect(cluster, source)
    report = handover.check(Selection(tenant, keys, _read_form_versions(forms)), _read_ids(leave))
    summary = (
        f"Versions that can move: {report.version_count:,}. Instances that can move: {report.instance_count:,}. "
        f"Refused instances: {len(report.refused):,}. This was a dry run."
    )
    _conclude(handover, report, summary, "The application cannot move as it is.")


@imports.command()
@_engines
@_selection_options
@_leave_option
@common.yes_option
def stage(
    cluster: str,
    source: str,
    *,
    tenant: str | None,
    keys: tuple[str, ...],
    forms: tuple[str, ...],
    leave: tuple[str, ...],
) -> None:
    """Suspend the application in the source, and make suspended copies in the cluster."""
    handover = _connect(cluster, source)
    if handover.target.phase is None:
        common.confirm("This suspends the application in the source. Are it and its workers stopped?")
    report = handover.stage(Selection(tenant, keys, _read_form_versions(forms)), _read_ids(leave))
    next_step = " Next: `flowctl import commit`, or `flowctl import abort`." if report.is_clean else ""
    progress = handover.target.progress
    summary = f"Staged instances: {progress['staged_count']:,}. To be left: {progress['returning_count']:,}.{next_step}"
    _conclude(handover, report, summary, _explain_stop(handover, report))


@imports.command()
@_engines
@_leave_option
@common.yes_option
def commit(cluster: str, source: str, leave: tuple[str, ...]) -> None:
    """Compare the copies with the source once more, and let them run."""
    handover = _connect(cluster, source)
    if handover.target.phase == "open":
        common.confirm("After the commit, only an instance that has not moved on can go back. Commit?")
    report = handover.commit(_read_ids(leave))
    progress = handover.target.progress
    summary = (
        f"Moved instances: {progress['moved_count']:,}. Left in the source: {progress['left_count']:,}. "
        "Start the application with the cluster's address."
    )
    _conclude(handover, report, summary if report.is_clean else "", _explain_stop(handover, report))


@imports.command()
@_engines
@click.option("--keep-source", is_flag=True, help="Leave the source suspended, for example if it is gone for good.")
@common.yes_option
def abort(cluster: str, source: str, keep_source: bool) -> None:
    """Before the commit, discard the copies and models, and activate the source again."""
    handover = _connect(cluster, source)
    if keep_source:
        handover.require_phase("open", "aborted")
        common.confirm("Discard the copies, and leave the source suspended? The instances then run in neither engine.")
        _conclude(handover, handover.abort_without_source(), "The import is aborted.")
        return
    if handover.target.phase == "open":
        common.confirm("Discard the copies and their models, and activate the source again?")
    handover.abort()
    _conclude(handover, Report(), "The import is aborted. Start the application with the source's address.")


@imports.command()
@_engines
@click.argument("ids", nargs=-1)
@click.option("--all", "takes_all", is_flag=True, help="Withdraw every instance that has not changed.")
@common.yes_option
def withdraw(cluster: str, source: str, ids: tuple[str, ...], takes_all: bool) -> None:
    """After the commit, give unchanged instances back to the source.

    IDS are those of the source's top-level instances, or @FILE.
    """
    if bool(ids) == takes_all:
        raise InvalidRequest("Give either the ids of instances or --all.")
    handover = _connect(cluster, source)
    handover.require_phase("committed")
    common.confirm("Discard these instances in the cluster, and activate their originals?")
    report = handover.withdraw(None if takes_all else _read_ids(ids))
    _conclude(handover, report, f"Withdrawn instances: {report.instance_count:,}.", "Some were not withdrawn.")


@imports.command()
@_engines
@click.option("--keep-source", is_flag=True, help="Only end the import, without a request to the source.")
@common.yes_option
def finish(cluster: str, source: str, keep_source: bool) -> None:
    """Delete the originals of the moved instances, and end the import."""
    handover = _connect(cluster, source)
    handover.require_phase("committed", "finishing", "aborted")
    if keep_source:
        common.confirm("End the import, and leave the source as it is? No instance can go back afterwards.")
        _conclude(handover, handover.forget(), "The import has ended.")
        return
    count = handover.target.progress["moved_count"] + handover.target.progress["staged_count"]
    common.confirm(f"Delete the originals in the source, {count:,} in all? None can go back afterwards.")
    report = handover.finish()
    summary = f"Deleted originals: {report.instance_count:,}.{' The import has ended.' if report.is_clean else ''}"
    _conclude(handover, report, summary, "Some originals were not deleted. Repeat this command afterwards.")


@imports.command()
@common.cluster_argument
@click.option("--instances", "lists_instances", is_flag=True, help="List each instance with its key in the cluster.")
def status(cluster: str, lists_instances: bool) -> None:
    """Show how far the cluster's import has got."""
    target = _find_target(cluster)
    if lists_instances:
        output.print_list(target.list_instances(), "id state key=instance_key")
        return
    progress = _describe_progress(target)
    lines = output.format_fields(progress, f"phase source {_COUNTS}") if target.phase else ()
    output.print_result(progress, [*lines, describe_next_step(target)])
