"""Reads DMN files. A new one is rejected with all its problems; one from the log is read as far as possible."""

from __future__ import annotations

from collections import Counter
from graphlib import CycleError, TopologicalSorter
from typing import TYPE_CHECKING, Final

from flowplane_engine.bpmn import document
from flowplane_engine.bpmn.problems import Problems, shorten
from flowplane_engine.bpmn.source import MAX_EXPRESSION_LENGTH
from flowplane_engine.dmn.model import Aggregation, Decision, DecisionFile, HitPolicy, Input, Output, Rule, Table
from flowplane_engine.feel import Expression, UnaryTests

if TYPE_CHECKING:
    from flowplane_engine.bpmn.document import XmlElement

MAX_DECISIONS: Final = 500
# The node serves nothing while it checks a new file, and these limits keep that to about a second.
MAX_CELLS: Final = 10_000
MAX_CHARACTERS: Final = 100_000
_OTHER_LOGIC: Final = (
    "context",
    "invocation",
    "relation",
    "list",
    "functionDefinition",
    "conditional",
    "filter",
    "for",
)


def read_file(root: XmlElement, xml: bytes) -> DecisionFile:
    """Return the decisions of a new file, without keys and versions. Raises `ModelError`."""
    problems = Problems()
    cells = sum(1 for _ in root.iter("{*}inputEntry", "{*}outputEntry"))
    characters = sum(len(document.text(text)) for text in root.iter("{*}text"))
    if cells > MAX_CELLS or characters > MAX_CHARACTERS or len(_children(root, "decision")) > MAX_DECISIONS:
        limits = f"{MAX_DECISIONS} decisions, {MAX_CELLS:,} cells and {MAX_CHARACTERS:,} characters of FEEL"
        problems.add_message(f"A file can have at most {limits}.")
        problems.check()
    file = _Reader(problems, is_new=True).read(root, xml)
    problems.check()
    return file


def restore_file(xml: bytes) -> DecisionFile:
    """Return the decisions of a file that was deployed before."""
    return _Reader(Problems(), is_new=False).read(document.parse_xml(xml), xml)


class _Reader:
    def __init__(self, problems: Problems, *, is_new: bool) -> None:
        self._is_new = is_new
        self._problems = problems
        self._decision_id = ""

    def read(self, root: XmlElement, xml: bytes) -> DecisionFile:
        file = DecisionFile(document.attribute(root, "id"), document.attribute(root, "name"), xml)
        elements = _children(root, "decision")
        file.decisions = [self._read_decision(element, file) for element in elements]
        for decision, element in zip(file.decisions, elements, strict=True):
            decision.version_tag = document.read_version_tag(element)
        if not file.id:
            self._problems.add_message("The file's definitions have no id.")
        if not file.decisions:
            self._problems.add_message("The file has no decision.")
        for decision_id, count in Counter(decision.id for decision in file.decisions).items():
            if count > 1 or not decision_id:
                self._problems.add_message(f"Each decision needs an id of its own, and {count} have {decision_id!r}.")
        self._connect(file, elements)
        return file

    def _report(self, text: str) -> None:
        self._problems.add_message(f"The decision {shorten(self._decision_id)!r} {text}.")

    def _connect(self, file: DecisionFile, elements: list[XmlElement]) -> None:
        by_id = {decision.id: decision for decision in file.decisions}
        for decision, element in zip(file.decisions, elements, strict=True):
            self._decision_id = decision.id
            for requirement in element.iterfind("{*}informationRequirement/{*}requiredDecision"):
                reference = document.attribute(requirement, "href")
                if required := by_id.get(reference.removeprefix("#")):
                    decision.required.append(required)
                else:
                    self._report(f"requires {shorten(reference)!r}, which is not a decision of this file")
            if _children(element, "knowledgeRequirement"):
                self._report("requires a business knowledge model or a decision service, which is not supported")
        try:
            TopologicalSorter({decision: decision.required for decision in file.decisions}).prepare()
        except CycleError as error:
            self._decision_id = error.args[1][0].id
            self._report("requires itself, directly or through other decisions")

    def _read_decision(self, element: XmlElement, file: DecisionFile) -> Decision:
        self._decision_id = document.attribute(element, "id")
        variable = "".join(document.attribute(it, "name") for it in _children(element, "variable")[:1])
        return Decision(
            self._decision_id, document.attribute(element, "name"), variable, self._read_logic(element), file
        )

    def _read_logic(self, element: XmlElement) -> Table | Expression:
        for table in _children(element, "decisionTable"):
            return self._read_table(table)
        for literal in _children(element, "literalExpression"):
            return self._read_expression(literal, "an expression")
        other = next((kind for kind in _OTHER_LOGIC if _children(element, kind)), None)
        self._report(f"has a boxed {other}, which is not supported" if other else "has no table and no expression")
        return Expression("=null")

    def _read_table(self, table: XmlElement) -> Table:
        inputs = [self._read_input(column) for column in _children(table, "input")]
        outputs = [self._read_output(column) for column in _children(table, "output")]
        rules = [self._read_rule(row, number) for number, row in enumerate(_children(table, "rule"), 1)]
        names = {output.name for output in outputs} - {""}
        if not outputs:
            self._report("has no output column")
        elif len(outputs) > 1 and len(names) < len(outputs):
            self._report("has several output columns, so each needs a name of its own")
        for rule in rules:
            if (len(rule.conditions), len(rule.result_texts)) != (len(inputs), len(outputs)):
                self._report(f"has another number of cells in rule {rule.number} than it has columns")
        hit_policy, aggregation = self._read_hit_policy(table)
        if aggregation is not Aggregation.NONE and len(outputs) > 1:
            self._report(f"has the aggregation {aggregation}, which needs a single output column")
        return Table(hit_policy, aggregation, inputs, outputs, rules)

    def _read_hit_policy(self, table: XmlElement) -> tuple[HitPolicy, Aggregation]:
        name, aggregation = document.attribute(table, "hitPolicy"), document.attribute(table, "aggregation")
        try:
            hit_policy = HitPolicy(name or HitPolicy.UNIQUE)
            return hit_policy, Aggregation(aggregation if hit_policy is HitPolicy.COLLECT else "")
        except ValueError:
            self._report(f"has the hit policy {shorten(f'{name} {aggregation}'.strip())}, which is not supported")
            return HitPolicy.UNIQUE, Aggregation.NONE

    def _read_input(self, column: XmlElement) -> Input:
        label = document.attribute(column, "label")
        found = [self._read_expression(it, "an input expression") for it in _children(column, "inputExpression")]
        expression = found[0] if found else Expression("=null")
        return Input(document.attribute(column, "id"), label or expression.text[1:], expression)

    def _read_output(self, column: XmlElement) -> Output:
        label, name = document.attribute(column, "label"), document.attribute(column, "name")
        entries = filter(document.text, _children(column, "defaultOutputEntry"))
        defaults = [self._read_expression(entry, "a default output") for entry in entries]
        return Output(document.attribute(column, "id"), label or name, name, defaults[0] if defaults else None)

    def _read_rule(self, row: XmlElement, number: int) -> Rule:
        purpose = f"a cell in rule {number}"
        conditions = [UnaryTests(self._read_text(cell, purpose)) for cell in _children(row, "inputEntry")]
        results = [self._read_formula(cell, purpose) for cell in _children(row, "outputEntry")]
        rule = Rule(document.attribute(row, "id"), number, conditions, results)
        if self._is_new:
            self._check_cells(rule, purpose)
        return rule

    def _check_cells(self, rule: Rule, purpose: str) -> None:
        for condition in rule.conditions:
            if advice := condition.likely_mistake:
                self._report(f"has {shorten(condition.text)!r} in rule {rule.number}: {advice}")
        errors = [cell.error for cell in rule.conditions] + [cell.error for cell in rule.results]
        for error in filter(None, errors):
            self._report(f"has {purpose} that cannot be read: {error}")

    def _read_formula(self, element: XmlElement, purpose: str) -> str:
        return f"={self._read_text(element, purpose).removeprefix('=') or 'null'}"

    def _read_expression(self, element: XmlElement, purpose: str) -> Expression:
        expression = Expression(self._read_formula(element, purpose))
        if expression.error:
            self._report(f"has {purpose} that cannot be read: {expression.error}")
        return expression

    def _read_text(self, element: XmlElement, purpose: str) -> str:
        text = "".join(map(document.text, _children(element, "text")))
        language = document.attribute(element, "expressionLanguage")
        if text and language and "feel" not in language.lower():
            self._report(f"has {purpose} in the language {shorten(language)!r}; only FEEL is supported")
        elif len(text) > MAX_EXPRESSION_LENGTH:
            self._report(f"has {purpose} of {len(text):,} characters; at most {MAX_EXPRESSION_LENGTH:,} are allowed")
        else:
            return text
        return ""


def _children(element: XmlElement, kind: str) -> list[XmlElement]:
    """Return the children of a kind. Each version of DMN has its own namespace."""
    namespace = element.tag.rpartition("}")[0]
    return list(element.iterchildren(f"{namespace}}}{kind}"))
