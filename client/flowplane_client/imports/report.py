"""What a command of an import has found."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from enum import StrEnum

from flowplane_client.imports.source import Json

_MAX_EXAMPLES = 3
# The name of an element, a variable or a topic. An apostrophe within a word begins none.
_QUOTED = re.compile(r"""(?<!\w)(?:'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|“[^”]*”)""")


class Importance(StrEnum):
    """How much a warning matters, beginning with the most. Programs may rely on these values."""

    # Work may take another path, stop, or stay behind.
    DECISIVE = "decisive"
    NOTABLE = "notable"
    # A setting has no effect.
    MINOR = "minor"


@dataclass
class Report:
    """Each refusal is named. Equal warnings are counted, since thousands of instances may have the same one.

    Attributes:
        problems: what stops the whole import.
        instance_count: the top-level instances for which the command has succeeded.
        finished_count: the instances that stay in the source's history. Only a dry run counts them.
        changed_count: the instances and deployments that the cluster did not have in this form.
        changed_examples: the ids of the first few of these.
    """

    problems: list[str] = field(default_factory=list)
    refused: list[Json] = field(default_factory=list)
    warnings: dict[str, Json] = field(default_factory=dict)
    version_count: int = 0
    instance_count: int = 0
    finished_count: int = 0
    changed_count: int = 0
    changed_examples: list[str] = field(default_factory=list)

    @property
    def is_clean(self) -> bool:
        """Whether the import can go on."""
        return not self.problems and not self.refused

    def warn(self, message: str, subject: str, importance: Importance = Importance.NOTABLE) -> None:
        """Note a warning about an instance, a definition or a file."""
        if message not in self.warnings:
            kind = {"importance": importance, "group": _QUOTED.sub("…", message)}
            self.warnings[message] = {"message": message, "count": 0, "examples": [], **kind}
        warning = self.warnings[message]
        if subject not in warning["examples"]:
            warning["count"] += 1
            warning["examples"] = [*warning["examples"], subject][:_MAX_EXAMPLES]

    def group_warnings(self) -> list[list[Json]]:
        """Return the warnings by their importance. Those that differ only in quoted names are one group."""
        groups: dict[tuple[Importance, str], list[Json]] = {}
        for warning in self.warnings.values():
            groups.setdefault((warning["importance"], warning["group"]), []).append(warning)
        ranks = list(Importance)
        # What is rare is easily overlooked among what every model has.
        return sorted(groups.values(), key=lambda group: (ranks.index(group[0]["importance"]), len(group)))

    def refuse(self, instance: Json, reason: str) -> None:
        """Note an instance by its row in the source, of which only the id is required."""
        names = {"definition_id": instance.get("definitionId"), "business_key": instance.get("businessKey")}
        self.refused.append({"id": instance["id"], **names, "reason": reason})

    def add_changes(self, *ids: str) -> None:
        """Note instances or deployments that are new, different or gone."""
        self.changed_count += len(ids)
        self.changed_examples = [*self.changed_examples, *ids][:_MAX_EXAMPLES]

    def add_outcome(self, instance: Json, outcome: Json) -> None:
        """Note the cluster's answer about an instance."""
        if outcome["refusal"]:
            self.refuse(instance, outcome["refusal"])
            return
        self.instance_count += 1
        if outcome["is_changed"]:
            self.add_changes(instance["id"])
        for message in outcome["warnings"]:
            self.warn(message, instance["id"])


def join_examples(examples: list[str], count: int) -> str:
    """Return a text such as `a, b and 7 more`."""
    more = count - len(examples)
    return ", ".join(examples) + (f" and {more:,} more" if more else "")
