"""Finds the numbers that the source has given the versions of its forms.

Its REST API lists none of them, and a deleted deployment leaves a gap that nothing shows. So a number is certain only
if the source shows the form of an open task or a start event that is bound to it, or if the user gives it.
"""

from __future__ import annotations

import json
import shlex
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import suppress
from hashlib import sha256
from itertools import count, islice
from typing import NamedTuple

from flowplane_client.errors import FlowplaneError, NotFound
from flowplane_client.imports.application import Application
from flowplane_client.imports.report import Report
from flowplane_client.imports.source import Json, join_path

# The cluster writes this for a number or an id that an expression gives.
COMPUTED = "*"
_STAGE_ANEW = "First run `flowctl import abort`, and then give the option to `flowctl import stage`."
# The digest of the form that the source shows for each number, or None if it has no such version.
Shown = Mapping[int, bytes | None]


class _Version(NamedTuple):
    resource: Json
    digest: bytes


class FormNumbers:
    """The versions of the source's forms, and the bindings that depend on their numbers."""

    def __init__(self, application: Application) -> None:
        self._application = application
        self._source = application.source
        self._versions: defaultdict[str, list[_Version]] = defaultdict(list)
        # For each form and number, a definition that is bound to it.
        self._bound: defaultdict[str, dict[str, str]] = defaultdict(dict)
        self._definition_ids: set[str] = set()
        self._numbers: dict[str, int] = {}

    def find_number(self, resource: Json, content: bytes) -> int:
        """Return a file's number, or 0 if it is no form. Until `settle`, files are counted as they come."""
        if resource["id"] not in self._numbers and (form_id := _read_id(content)):
            self._versions[form_id].append(_Version(resource, sha256(content).digest()))
            self._numbers[resource["id"]] = len(self._versions[form_id])
        return self._numbers.get(resource["id"], 0)

    def note_bindings(self, definition_ids: list[str], calls: list[str]) -> None:
        """Note what the cluster has found in the file of these definitions."""
        for call in calls:
            match call.split(":", 3):
                case ["numbered", number, "form", form_id]:
                    self._bound[form_id][number] = definition_ids[0]
                    self._definition_ids.update(definition_ids)

    def list_files(self) -> dict[str, list[Json]]:
        """Return the files of each form, the oldest first."""
        return {form_id: [it.resource for it in versions] for form_id, versions in self._versions.items() if versions}

    def settle(self, report: Report, *, is_open: bool) -> None:
        """Correct the counted numbers, and report each form whose bindings could select a wrong version."""
        given = self._application.form_versions
        shown = self._read_shown()
        for form_id in sorted({*self._bound, *given}):
            versions = self._versions[form_id]
            digests = [version.digest for version in versions]
            if form_id in given:
                numbers = given[form_id]
                problem = _check_given(form_id, numbers, digests, shown[form_id])
            else:
                numbers = fit_numbers(digests, shown[form_id])
                problem = self._check_known(form_id, digests, shown[form_id], does_fit=bool(numbers))
            if problem:
                report.problems.append(f"{problem} {_STAGE_ANEW}" if is_open else problem)
            else:
                self._numbers.update(zip((version.resource["id"] for version in versions), numbers, strict=True))
                self._warn_of_missing(form_id, numbers, report)

    def list_selectable(self, form_id: str) -> list[Json]:
        """Return the files of a form that a binding to a number can select."""
        wanted = self._bound.get(form_id, {})
        resources = (version.resource for version in self._versions[form_id])
        return [it for it in resources if COMPUTED in wanted or str(self._numbers[it["id"]]) in wanted]

    def _warn_of_missing(self, form_id: str, numbers: list[int], report: Report) -> None:
        for choice, definition_id in self._bound.get(form_id, {}).items():
            selectable = range(1, max(numbers, default=0)) if choice == COMPUTED else [int(choice)]
            if missing := next((it for it in selectable if it not in numbers), None):
                message = (
                    f"The source has no version {missing} of the form “{form_id}”. "
                    "If the cluster has one, a task that asks for it will show that."
                )
                report.warn(message, definition_id)

    def _check_known(self, form_id: str, digests: list[bytes], shown: Shown, *, does_fit: bool) -> str:
        total = len(digests)
        bound = self._bound.get(form_id, {})
        unknown = bound.keys() - set(map(str, shown if does_fit else ()))
        if not unknown or not total:
            return ""
        number = min(unknown)
        version = "a computed version" if number == COMPUTED else f"version {number}"
        option = shlex.quote(f"{form_id}=1-{total}" if total > 1 else f"{form_id}=1")
        if _check_given(form_id, list(range(1, total + 1)), digests, shown):
            advice = "Its numbers have a gap, so give --form-versions"
        else:
            advice = (
                f"If no deployment with this form was ever deleted, add --form-versions {option}. "
                "Otherwise give that option"
            )
        return (
            f"{bound[number]} is bound to {version} of the form “{form_id}”, and the source does not show which file "
            f"that is. {advice} the form's numbers from the source's table ACT_RE_CAMFORMDEF."
        )

    def _read_shown(self) -> Mapping[str, Shown]:
        shown: defaultdict[str, dict[int, bytes | None]] = defaultdict(dict)
        for reference, path in self._list_references():
            if not reference or reference["binding"] != "version" or reference["version"] is None:
                continue
            digests = shown[reference["key"]]
            if reference["version"] not in digests:
                try:
                    digests[reference["version"]] = sha256(self._source.send("GET", path).content).digest()
                except NotFound as error:
                    # A task that has ended meanwhile says nothing about its form.
                    if "No Camunda Form Definition" in str(error):
                        digests[reference["version"]] = None
        return shown

    def _list_references(self) -> Iterator[tuple[Json | None, str]]:
        for definition_id in sorted(self._definition_ids):
            path = join_path("process-definition", definition_id)
            # The source fails here without a plain start event, or for a computed number. The number stays unknown.
            with suppress(FlowplaneError):
                yield self._source.read(f"{path}/startForm").get("camundaFormRef"), f"{path}/deployed-start-form"
            # It cannot list a task whose expression gives a number instead of a text.
            with suppress(FlowplaneError):
                for task in self._source.list_rows("task", processDefinitionId=definition_id):
                    yield task.get("camundaFormRef"), join_path("task", task["id"], "deployed-form")


def fit_numbers(digests: list[bytes], shown: Shown) -> list[int]:
    """Return rising numbers for a form's files that agree with all that the source has shown, or [] if none do."""

    def count_on(numbers: list[int], length: int) -> list[int]:
        free = (it for it in count(max(numbers, default=0) + 1) if it not in shown)
        return [*numbers, *islice(free, length - len(numbers))]

    # Equal files leave a choice. So this keeps one beginning for each file that can have the last number so far.
    beginnings: list[list[int]] = [[]]
    for number in sorted(it for it in shown if shown[it]):
        longer: list[list[int]] = []
        for position in (position for position, digest in enumerate(digests) if digest == shown[number]):
            candidates = (count_on(it, position) for it in beginnings if len(it) <= position)
            longer += islice(([*it, number] for it in candidates if max(it, default=0) < number), 1)
        beginnings = longer
    # The longest beginning assumes the fewest deletions.
    return count_on(beginnings[-1], len(digests)) if beginnings else []


def _check_given(form_id: str, numbers: list[int], digests: list[bytes], shown: Shown) -> str:
    if len(numbers) != len(digests):
        return (
            f"--form-versions needs one number for each version of the form “{form_id}”. "
            f"The source has {len(digests):,}, and the option names {len(numbers):,}."
        )
    files = dict(zip(numbers, digests, strict=True))
    for number, digest in shown.items():
        if digest is None and number in files:
            return (
                f"The source has no version {number} of the form “{form_id}”, but --form-versions names it. "
                "Take the numbers from its table ACT_RE_CAMFORMDEF."
            )
        if digest in digests and files.get(number) != digest:
            return (
                f"The source shows another file as version {number} of the form “{form_id}” than --form-versions says. "
                "Take the numbers from its table ACT_RE_CAMFORMDEF."
            )
    return ""


def _read_id(content: bytes) -> str:
    try:
        return str(json.loads(content)["id"])
    except ValueError, TypeError, KeyError, RecursionError:
        return ""
