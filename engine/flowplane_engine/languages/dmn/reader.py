"""Reads DMN files. A new one is rejected with all its problems; one from the log is read as far as possible."""

from __future__ import annotations

from collections import Counter
from copy import copy
from functools import lru_cache
from graphlib import CycleError, TopologicalSorter
from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.dialects import (
    CAMUNDA7_NAMESPACES,
    READ_AS_CAMUNDA8,
    is_made_for_camunda7,
    read_setting,
)
from flowplane_engine.languages.bpmn.missing_values import list_missing_names
from flowplane_engine.languages.bpmn.problems import Problems, name_kind, quote_name, shorten
from flowplane_engine.languages.bpmn.warnings import ModelWarning, WarningCode, Warnings
from flowplane_engine.languages.dmn.camunda7_cells import JuelFormula
from flowplane_engine.languages.dmn.declared_names import DeclaredNames
from flowplane_engine.languages.dmn.differences import list_differences
from flowplane_engine.languages.dmn.logic_reader import (
    BOXES,
    RANKING_POLICIES,
    RECENT_LOGIC,
    LogicReader,
    children_of,
    list_formulas,
    name_of,
    variable_of,
)
from flowplane_engine.languages.dmn.model import (
    Decision,
    DecisionFile,
    KnowledgeModel,
)
from flowplane_engine.languages.dmn.unquoted import list_known_words, list_unquoted
from flowplane_engine.languages.feel.plain_cells import PLAIN_RESULT, PLAIN_TEST

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.document import XmlElement

MAX_DECISIONS: Final = 500
# A node serves nothing while it reads a stored file or first evaluates it. That must stay well below `DEAD_TICKS`.
MAX_CELLS: Final = 20_000
# Cells with a single number, text or range of numbers count for neither of these two.
MAX_COMPUTED_CELLS: Final = 10_000
MAX_CHARACTERS: Final = 100_000
MAX_BOXES: Final = 5_000
_LARGE_BYTES: Final = 200_000


def read_file(root: XmlElement, xml: bytes, *, is_camunda7: bool = False) -> DecisionFile:
    """Return the decisions of a new file, without keys and versions. Raises `ModelError`."""
    problems = Problems(is_report=is_camunda7)
    _check_size(root, problems)
    file = _Reader(root, xml, problems, is_new=True, is_camunda7=is_camunda7).read()
    problems.check()
    return file


def restore_file(xml: bytes, *, is_camunda7: bool = False) -> DecisionFile:
    """Return the decisions of a file that was deployed before. Their keys and versions are the caller's to set."""
    if len(xml) < _LARGE_BYTES:
        return _read_stored(xml, is_camunda7)
    file = copy(_read_large(xml, is_camunda7))
    copies = {it: copy(it) for it in file.decisions}
    file.decisions = list(copies.values())
    for decision in file.decisions:
        decision.file, decision.required = file, [copies[it] for it in decision.required]
    return file


def prepare_file(xml: bytes, *, is_camunda7: bool = False) -> None:
    """Make `restore_file` quick for a file that is about to be stored."""
    if len(xml) >= _LARGE_BYTES:
        _read_large(xml, is_camunda7)


def _read_stored(xml: bytes, is_camunda7: bool) -> DecisionFile:
    return _Reader(document.parse_xml(xml), xml, Problems(), is_new=False, is_camunda7=is_camunda7).read()


# A node's partitions share the tables, so that it reads and compiles them once.
_read_large = lru_cache(maxsize=4)(_read_stored)


def _check_size(root: XmlElement, problems: Problems) -> None:
    cells = sum(1 for _ in root.iter("{*}inputEntry", "{*}outputEntry"))
    computed = characters = 0
    for element in root.iter("{*}text"):
        text, kind = document.text(element), element.getparent().tag.rpartition("}")[2]
        plain = {"inputEntry": PLAIN_TEST, "outputEntry": PLAIN_RESULT}.get(kind)
        if plain is None or not plain.fullmatch(text):
            computed, characters = computed + (plain is not None), characters + len(text)
    boxes = (*BOXES, "contextEntry", "binding", "formalParameter", "businessKnowledgeModel", "literalExpression")
    limits = {
        "decisions": (MAX_DECISIONS, len(children_of(root, "decision"))),
        "cells": (MAX_CELLS, cells),
        "cells with more than a plain value": (MAX_COMPUTED_CELLS, computed),
        "characters of FEEL besides plain values": (MAX_CHARACTERS, characters),
        "parts of boxed expressions": (MAX_BOXES, sum(1 for _ in root.iter(*(f"{{*}}{it}" for it in boxes)))),
    }
    for label, (limit, count) in limits.items():
        if count > limit:
            problems.add_message(f"A file can have at most {limit:,} {label}, and this one has {count:,}.")
    problems.check()


class _Reader:
    def __init__(self, root: XmlElement, xml: bytes, problems: Problems, *, is_new: bool, is_camunda7: bool) -> None:
        self._root = root
        self._is_new = is_new
        self._problems = problems
        self._file = DecisionFile(document.attribute(root, "id"), document.attribute(root, "name"), xml)
        self._file.is_camunda7 = is_camunda7
        self._model_elements = {document.attribute(it, "id"): it for it in children_of(root, "businessKnowledgeModel")}
        self._decision_elements = {document.attribute(it, "id"): it for it in children_of(root, "decision")}
        # Only those that are required are read, so an unfinished one beside them does no harm.
        self._models: dict[str, KnowledgeModel] = {}
        self._unread: list[str] = []

    def read(self) -> DecisionFile:
        file, elements = self._file, children_of(self._root, "decision")
        file.decisions = [self._read_decision(element) for element in elements]
        while self._unread:
            self._read_model(self._unread.pop())
        if not file.id:
            self._problems.add_message("The file's definitions have no id.")
        if not file.decisions:
            self._problems.add_message("The file has no decision.")
        for decision_id, count in Counter(decision.id for decision in file.decisions).items():
            if count > 1 or not decision_id:
                self._problems.add_message(f"Each decision needs an id of its own, and {count} have {decision_id!r}.")
        self._connect(elements)
        if self._is_new:
            file.warnings = _find_warnings(self._root, file.is_camunda7)
        return file

    def _reader_for(self, element_id: str, kind: str = "decision") -> LogicReader:
        elements = self._decision_elements if kind == "decision" else self._model_elements
        label = quote_name(name_of(elements[element_id]), shorten(element_id))
        return LogicReader(self._file, self._problems, self._is_new, f"{kind} {label}", element_id)

    def _connect(self, elements: list[XmlElement]) -> None:
        decisions = self._file.decisions
        by_id = {decision.id: decision for decision in decisions}
        for decision, element in zip(decisions, elements, strict=True):
            for reference in _list_required(element):
                if required := by_id.get(reference.removeprefix("#")):
                    decision.required.append(required)
                else:
                    problem = f"requires {shorten(reference)!r}, which is not a decision of this file"
                    self._reader_for(decision.id).report(problem)
        try:
            TopologicalSorter({decision: decision.required for decision in decisions}).prepare()
        except CycleError as error:
            self._reader_for(error.args[1][0].id).report("requires itself, directly or through other decisions")

    def _read_decision(self, element: XmlElement) -> Decision:
        decision_id = document.attribute(element, "id")
        reader = self._reader_for(decision_id)
        knowledge = self._find_knowledge(element, reader)
        # A required decision may give a function too.
        functions = set(knowledge)
        for reference in _list_required(element):
            required = self._decision_elements.get(reference.removeprefix("#"))
            if required is not None:
                functions |= {reference.removeprefix("#"), variable_of(required)}
        logic = reader.with_functions(functions).read_within(element)
        decision = Decision(decision_id, document.attribute(element, "name"), variable_of(element), logic, self._file)
        decision.knowledge, decision.version_tag = knowledge, document.read_version_tag(element)
        if self._file.is_camunda7:
            decision.version_tag = read_setting(element, "versionTag")
            decision.type_ref = reader.read_type(children_of(element, "variable"))
            if isinstance(logic, JuelFormula):
                logic.type_ref = decision.type_ref
            _check_camunda7_settings(element, reader)
        return decision

    def _find_knowledge(self, element: XmlElement, reader: LogicReader) -> dict[str, KnowledgeModel]:
        found: dict[str, KnowledgeModel] = {}
        for requirement in children_of(element, "knowledgeRequirement"):
            self._file.recent_feature = RECENT_LOGIC
            reference = "".join(document.attribute(it, "href") for it in children_of(requirement, "requiredKnowledge"))
            if reference.removeprefix("#") in self._model_elements:
                found |= self._name_model(reference.removeprefix("#"))
            else:
                reader.report(f"requires {shorten(reference)!r}, which is no business knowledge model of this file")
        return found

    def _name_model(self, model_id: str) -> dict[str, KnowledgeModel]:
        if model_id not in self._models:
            self._models[model_id] = KnowledgeModel()
            self._unread.append(model_id)
        element = self._model_elements[model_id]
        return dict.fromkeys({name_of(element) or model_id, variable_of(element)} - {""}, self._models[model_id])

    def _read_model(self, model_id: str) -> None:
        model, element = self._models[model_id], self._model_elements[model_id]
        reader = self._reader_for(model_id, "business knowledge model")
        model.knowledge = self._name_model(model_id) | self._find_knowledge(element, reader)
        logic = next(iter(children_of(element, "encapsulatedLogic")), element)
        model.function = reader.with_functions(model.knowledge).read_function(logic)


def _check_camunda7_settings(decision: XmlElement, reader: LogicReader) -> None:
    for name in (name for part in decision.iter() for name in (part.tag, *part.attrib)):
        setting = name.rpartition("}")[2]
        if name.startswith(CAMUNDA7_NAMESPACES) and setting not in ("historyTimeToLive", "versionTag", "inputVariable"):
            reader.report(f"has camunda:{shorten(setting)}, which is not supported: remove it")


def _list_required(decision: XmlElement) -> list[str]:
    return [document.attribute(it, "href") for it in decision.iterfind("{*}informationRequirement/{*}requiredDecision")]


def _find_warnings(root: XmlElement, is_camunda7: bool) -> list[ModelWarning]:
    warnings = Warnings()
    if not is_camunda7 and is_made_for_camunda7(root):
        warnings.add_message("", WarningCode.OTHER_PRODUCT, READ_AS_CAMUNDA8)
    known_words = list_known_words(root)
    declared = DeclaredNames(root, is_camunda7=is_camunda7)

    def warn(element: XmlElement, text: str, code: WarningCode = WarningCode.IGNORED_SETTING) -> None:
        element_id, kind = document.attribute(element, "id"), name_kind(element.tag.rpartition("}")[2])
        warnings.add_message(
            element_id, code, f"The {kind} {quote_name(name_of(element), shorten(element_id))} {text}."
        )

    for element in children_of(root, "decisionService", "import"):
        warn(element, "is ignored: only this file's decisions can be evaluated")
    for owner in children_of(root, "decision", "businessKnowledgeModel"):
        if is_camunda7 and read_setting(owner, "historyTimeToLive"):
            warn(owner, "uses historyTimeToLive without effect: the cluster's retention applies")
        if is_camunda7:
            for code, text in list_differences(owner):
                warn(owner, text, code)
        for formula in list_formulas(owner):
            for text in list_missing_names(formula):
                warn(owner, text, WarningCode.MISSING_VALUE)
        for text in declared.list_misread(owner):
            warn(owner, text, WarningCode.MISSING_VALUE)
        for table in owner.iter("{*}decisionTable"):
            for text in list_unquoted(table, known_words):
                warn(owner, text, WarningCode.MISSING_VALUE)
            has_values = any(map(document.text, table.iterfind("{*}output/{*}outputValues")))
            if document.attribute(table, "hitPolicy") in RANKING_POLICIES and not has_values:
                warn(owner, "lists no output values to rank by, so the order of its rules decides")
            settings = (setting for column in children_of(table, "input") for setting in column.items())
            if not is_camunda7 and any(name.endswith("}inputVariable") and value for name, value in settings):
                warn(owner, "has Camunda 7's inputVariable, which is ignored: write ?", WarningCode.OTHER_PRODUCT)
    return warnings.take()
