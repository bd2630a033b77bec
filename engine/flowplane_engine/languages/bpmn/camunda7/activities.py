"""Reads the work of activities: jobs, expressions, user tasks, decisions, calls and loops."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.assignments import HEADER_PREFIX, find_problem
from flowplane_engine.languages.bpmn.camunda7.difference_table import Expressions, Scripts
from flowplane_engine.languages.bpmn.camunda7.expressions import (
    Candidates,
    ComputedText,
    TaskDate,
    TaskPriority,
    VersionNumber,
)
from flowplane_engine.languages.bpmn.camunda7.mappings import read_transfers
from flowplane_engine.languages.bpmn.camunda7.resource_roles import ROLES, list_assignees, list_candidates
from flowplane_engine.languages.bpmn.camunda7.script_needs import (
    LANGUAGES,
    is_accessor,
    list_changed,
    list_needs,
    reads_property,
    removes_variable,
)
from flowplane_engine.languages.bpmn.camunda7_settings import ErrorDefinition
from flowplane_engine.languages.bpmn.dialects import list_extensions, list_parts, parse_version, read_setting
from flowplane_engine.languages.bpmn.forms import EMBEDDED_PREFIX
from flowplane_engine.languages.bpmn.generated_forms import GENERATED_FORM_ID, has_generated_form
from flowplane_engine.languages.bpmn.graph import Behavior, Binding, Call, DecisionCall, Job, Loop
from flowplane_engine.languages.bpmn.problems import shorten
from flowplane_engine.languages.bpmn.reading.activities import (
    DEFAULT_RETRIES,
    EXTERNAL_FORM_HEADER,
    FORM_KEY_HEADER,
    JOB_PRIORITIES,
    NATIVE_USER_TASK_TYPE,
)
from flowplane_engine.languages.bpmn.reading.source import NULL
from flowplane_engine.languages.bpmn.warnings import WarningCode
from flowplane_engine.languages.feel import Context, Expression
from flowplane_engine.languages.juel import JuelExpression

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.camunda7_settings import Settings
    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.languages.bpmn.graph import Element
    from flowplane_engine.languages.bpmn.reading.source import Source

_RESULT_SHAPES: Final = ("singleEntry", "singleResult", "collectEntries", "resultList")
_TASK_ATTRIBUTES: Final = ("priority", "dueDate", "followUpDate")
_RETRIES: Final = Expression(DEFAULT_RETRIES)


class ActivityReader:
    """Fills in one element, which has been created from `xml`."""

    def __init__(self, source: Source, xml: XmlElement, element: Element, settings: Settings) -> None:
        self._source = source
        self._xml = xml
        self._element = element
        self._settings = settings

    def _refuse(self, text: str) -> None:
        self._source.problems.add(self._xml, text)

    def _read(self, purpose: str, text: str) -> JuelExpression:
        return self._source.read_juel(self._xml, purpose, text)

    def read_service(self, holder: XmlElement) -> None:
        """Read the implementation of a task, or of the definition of a message that is thrown."""
        if kind := read_setting(holder, "type"):
            self._read_external_task(holder, kind)
        elif name := read_setting(holder, "class"):
            self._read_delegate(holder, "class", name)
        elif text := read_setting(holder, "delegateExpression"):
            if bean := self._read("a delegate expression", text).variable:
                self._read_delegate(holder, "bean", bean)
            else:
                self._refuse("computes its delegate: name one bean, or use an external task with a computed topic")
        elif text := read_setting(holder, "expression"):
            self._read_expression(holder, text)
        elif holder is self._xml and not list_extensions(holder, "connector"):
            self._refuse("has no implementation: make it an external task with a topic")

    def _read_expression(self, holder: XmlElement, text: str) -> None:
        self._element.behavior = Behavior.PASS
        self._settings.expression = self._source.read_juel(self._xml, "an expression", text, can_write=True)
        self._settings.result_name = _read_result_name(holder)

    def _read_external_task(self, holder: XmlElement, kind: str) -> None:
        topic = read_setting(holder, "topic")
        if kind.lower() != "external":
            self._refuse(f"has the type {shorten(kind)!r}: make it an external task, and let a worker do its work")
        elif not topic:
            self._refuse("is an external task without a topic: give it one")
        self._add_job(self._read("a topic", topic), {}).priority = self._read_priority(holder)
        definitions = map(self._read_error_definition, list_extensions(holder, "errorEventDefinition"))
        self._settings.error_definitions = list(filter(None, definitions))

    def _read_error_definition(self, xml: XmlElement) -> ErrorDefinition | None:
        source = self._source
        source.newest_feature = "Error definitions of external tasks"
        text = document.attribute(xml, "expression")
        condition = source.read_juel(self._xml, "an error definition", text, task_object="externalTask")
        error_id = document.reference(xml, "errorRef")
        if condition.is_constant or not error_id:
            text = "has an error definition without an error or a ${…} expression. It is ignored, as it is in Camunda 7"
            source.warnings.add(self._xml, WarningCode.IGNORED_SETTING, text)
            return None
        error = source.definitions.get(error_id)
        code = error_id if error is None else document.attribute(error, "errorCode")
        if not code:
            self._refuse("has an error definition whose error has no code: give it one")
        return ErrorDefinition(condition, code)

    def _read_priority(self, holder: XmlElement) -> Expression | None:
        process = next(holder.iterancestors(f"{document.BPMN}process"))
        text = read_setting(holder, "taskPriority") or read_setting(process, "taskPriority")
        if not text:
            return None
        priority = self._read("a task priority", text)
        if priority.is_constant and not (re.fullmatch("[+-]?[0-9]{1,10}", text) and int(text) in JOB_PRIORITIES):
            self._refuse(f"has the task priority {shorten(text)!r}: use a whole number of 32 bits")
        return TaskPriority(priority.text)

    def _read_delegate(self, holder: XmlElement, noun: str, name: str) -> None:
        constants = {}
        computed: dict[str, Expression] = {}
        for field in list_extensions(holder, "field"):
            field_name = document.attribute(field, "name")
            if text := document.attribute(field, "expression") or _read_part(field, "expression"):
                computed[field_name] = ComputedText(self._read(f"a field {shorten(field_name)!r}", text).text)
            else:
                constants[field_name] = field.get("stringValue") or _read_part(field, "string")
        job = self._add_job(self._read("a class", name), constants)
        job.computed_headers = computed
        job.priority = self._read_priority(holder)
        self._warn_of_worker(f"calls a Java {noun}", name)

    def read_script(self) -> None:
        """Read a script task. Only JUEL runs in the engine."""
        xml = self._xml
        language = document.attribute(xml, "scriptFormat").lower() or "juel"
        script = _read_child(xml, "script")
        if read_setting(xml, "resource") or not script:
            self._refuse("has no script in the model, and files with scripts are not deployed: paste it into the task")
        elif language == "juel":
            self._read_expression(xml, script)
        else:
            headers = {"script": script, "scriptFormat": language}
            if name := _read_result_name(xml):
                headers["resultVariable"] = name
            self._add_job(Expression(f"script:{language}"), headers)
            self._warn_of_script(language, script)

    def _warn_of_script(self, language: str, script: str) -> None:
        if language not in LANGUAGES:
            self._warn_of_worker("has a script", f"script:{language}", ". The example worker runs only JavaScript")
            return
        self._warn_of_worker("has a script", f"script:{language}")
        if removes_variable(script):
            self._source.warnings.add(self._xml, *Scripts.REMOVED_VARIABLE.describe())
        if changed := list_changed(script):
            self._source.warnings.add(self._xml, *Scripts.CHANGE_IN_PLACE.describe(name=repr(shorten(changed[0]))))
        needs = list_needs(script)
        if reads_property(script) or any(map(is_accessor, needs)):
            self._source.warnings.add(self._xml, *Expressions.UNDECLARED_CLASSES.describe())
        if not all(map(is_accessor, needs)):
            text = f"has a script that uses {shorten(', '.join(needs), 230)}, which the example worker lacks"
            self._source.warnings.add(
                self._xml, WarningCode.MISSING_IN_WORKER, f"{text}: change the script or the worker"
            )

    def _warn_of_worker(self, cause: str, topic: str, remark: str = "") -> None:
        text = f"{cause}, which the engine does not run: run a worker for the topic {shorten(topic, 200)!r}{remark}"
        self._source.warnings.add(self._xml, WarningCode.NEEDS_WORKER, text)

    def _add_job(self, topic: Expression, headers: dict[str, str]) -> Job:
        properties = {
            entry.get("name", ""): entry.get("value", "")
            for holder in (self._xml, *document.children(self._xml, "messageEventDefinition"))
            for entry in list_extensions(holder, "properties", "property")
        }
        job = Job(topic, _RETRIES, msgspec.json.encode(properties | headers))
        self._element.behavior = Behavior.JOB
        self._element.job = job
        return job

    def read_user_task(self) -> None:
        """Read a user task, which is always a native one."""
        xml = self._xml
        job = self._add_job(Expression(NATIVE_USER_TASK_TYPE), {})
        job.name = document.attribute(xml, "name")
        job.description = document.read_documentation(xml)
        for name, text in (("name", job.name), ("description", _read_child(xml, "documentation"))):
            if not (value := self._read(f"a {name}", text)).is_constant:
                job.computed_headers[HEADER_PREFIX + name] = ComputedText(value.text)
        job.form_id = self.read_form_id()
        job.form_binding = self.read_binding("formRef")
        self._read_assignment(job)
        for name in _TASK_ATTRIBUTES:
            if text := read_setting(xml, name):
                job.computed_headers[HEADER_PREFIX + name] = self._read_attribute(name, text)
        if key := read_setting(xml, "formKey"):
            job.computed_headers[EXTERNAL_FORM_HEADER] = self._read("a form key", key)
        elif has_generated_form(xml):
            job.computed_headers[FORM_KEY_HEADER] = Expression(EMBEDDED_PREFIX + GENERATED_FORM_ID)

    def _read_assignment(self, job: Job) -> None:
        if any(document.child(self._xml, role) is not None for role in ROLES):
            self._source.newest_feature = "Resource roles of user tasks"
        assignees = list_assignees(self._xml)
        if len(assignees) > 1:
            self._refuse("has several assignees: keep either one humanPerformer or camunda:assignee")
        elif assignees:
            job.computed_headers[f"{HEADER_PREFIX}assignee"] = self._read_attribute("assignee", assignees[0])
        for name, texts in list_candidates(self._xml).items():
            if texts:
                job.computed_headers[HEADER_PREFIX + name] = self._read_candidates(name, texts)

    def _read_candidates(self, name: str, texts: list[str]) -> Expression:
        attribute = JuelExpression(read_setting(self._xml, name))
        has_owners = document.child(self._xml, "potentialOwner") is not None
        if texts == [attribute.text] or (attribute.is_constant and not has_owners):
            return self._read_attribute(name, attribute.text)
        if attribute.error:
            # Earlier releases evaluate the attribute as one text.
            self._source.newest_feature = "Candidates with both ${…} and #{…}"
        return Candidates([self._read(f"a value for {name}", text) for text in texts])

    def _read_attribute(self, name: str, text: str) -> JuelExpression:
        value = self._read(f"a value for {name}", text)
        if name.endswith("Date"):
            value = TaskDate(value.text)
        if value.is_constant and (problem := find_problem({HEADER_PREFIX + name: value.evaluate(Context({}, 0))})):
            self._refuse(f"is not valid: its {problem}")
        return value

    def read_start_form(self) -> None:
        """Read the form that a start event links."""
        process = self._element.process
        form_id = self.read_form_id()
        if self._element is process.root.start:
            process.start_form_id = form_id
            process.start_form_binding = binding = self.read_binding("formRef")
            if binding and binding.selector and not binding.selector.is_constant:
                text = "computes the version of its form, so no form is shown: a start has no variables yet"
                self._source.warnings.add(self._xml, WarningCode.IGNORED_SETTING, text)
        elif form_id:
            text = f"links the form {shorten(form_id)!r}, which is not shown: only its trigger starts this event"
            self._source.warnings.add(self._xml, WarningCode.IGNORED_SETTING, text)

    def read_form_id(self) -> str:
        """Return the id of the form that a user task or a start event links, or ""."""
        key = read_setting(self._xml, "formKey")
        if key.startswith(("embedded:", "camunda-forms:")) or (key and document.kind(self._xml) == "startEvent"):
            text = f"has the form key {shorten(key)!r}, whose form is not shown: link a form file with formRef"
            self._source.warnings.add(self._xml, WarningCode.IGNORED_SETTING, text)
        form_id = self._read("a form reference", read_setting(self._xml, "formRef"))
        if not form_id.is_constant:
            self._refuse("computes its form reference: name one form, or compute a form key")
        return form_id.text

    def read_binding(self, prefix: str) -> Binding | None:
        """Return the binding of a called element, a decision or a form, or None for the latest version."""
        kind = read_setting(self._xml, f"{prefix}Binding")
        tag = read_setting(self._xml, f"{prefix}VersionTag")
        if kind == "deployment":
            return Binding(None)
        if kind == "versionTag" and tag:
            return Binding(self._read("a version tag", tag))
        if kind == "version":
            return self._read_number_binding(prefix)
        if kind not in ("", "latest"):
            advice = "use latest, deployment, version with a number, or versionTag with a tag"
            self._refuse(f"has the binding {shorten(kind)!r}: {advice}")
        return None

    def _read_number_binding(self, prefix: str) -> Binding | None:
        number = self._read("a version", read_setting(self._xml, f"{prefix}Version"))
        if number.is_constant and parse_version(number.text) is None:
            self._refuse(f"is bound to a version, but has no version's number: write one in {prefix}Version")
            return None
        self._source.newest_feature = "Bindings to a version's number"
        return Binding(VersionNumber(number.text), is_by_number=True)

    def read_decision(self) -> None:
        """Read a business rule task that refers to a decision."""
        shape = read_setting(self._xml, "mapDecisionResult") or "resultList"
        if shape not in _RESULT_SHAPES:
            self._refuse(f"maps its result as {shorten(shape)!r}: use one of {', '.join(_RESULT_SHAPES)}")
        decision_id = self._read("a decision reference", read_setting(self._xml, "decisionRef"))
        result_name = _read_result_name(self._xml)
        later = (*list_extensions(self._xml, "inputOutput"), *list_extensions(self._xml, "executionListener"))
        if any(re.search(r"\bdecisionResult\b", document.text(part) + part.get("expression", "")) for part in later):
            self._refuse("reads decisionResult: give it a result variable, and read that instead")
        self._settings.result_shape = shape
        self._element.behavior = Behavior.DECIDE
        self._element.decision = DecisionCall(decision_id, result_name, self.read_binding("decisionRef"))

    def read_call(self) -> None:
        """Read a call activity. Only its mappings pass variables."""
        xml = self._xml
        process_id = self._read("a called element", document.attribute(xml, "calledElement"))
        if not process_id.text and not read_setting(xml, "caseRef"):
            self._refuse("does not specify which process it calls")
        binding = self.read_binding("calledElement")
        self._element.call = Call(process_id, returns_all_variables=False, passes_all_variables=False, binding=binding)
        self._settings.passed = read_transfers(self._source, xml, xml, "in")
        self._settings.returned = read_transfers(self._source, xml, xml, "out")
        for mapping in list_extensions(xml, "in"):
            if text := document.attribute(mapping, "businessKey"):
                self._settings.business_key = self._read("a business key", text)

    def read_loop(self, loop: XmlElement) -> None:
        """Read how a multi-instance activity repeats."""
        cardinality = _read_child(loop, "loopCardinality")
        collection = _read_child(loop, "loopDataInputRef") or read_setting(loop, "collection")
        item_name = read_setting(loop, "elementVariable")
        for item in document.children(loop, "inputDataItem"):
            item_name = document.attribute(item, "name")
        if not cardinality and not collection:
            self._refuse("repeats, but has neither a collection nor a cardinality: give it one")
        elif cardinality and item_name:
            self._refuse("has both a cardinality and an element variable: remove one, and let the other decide")
        condition = None
        if text := _read_child(loop, "completionCondition"):
            condition = self._source.read_expression(self._xml, "a completion condition", text)
        self._settings.has_cardinality = bool(cardinality)
        self._element.loop = Loop(
            items=self._read("a collection or cardinality", cardinality or collection),
            is_sequential=document.flag(loop, "isSequential"),
            item_name=item_name,
            results_name="",
            result=NULL,
            own_result_name="",
            completion_condition=condition,
        )


def _read_result_name(xml: XmlElement) -> str:
    return read_setting(xml, "resultVariable") or read_setting(xml, "resultVariableName")


def _read_child(xml: XmlElement, kind: str) -> str:
    return "".join(map(document.text, document.children(xml, kind)))


def _read_part(xml: XmlElement, name: str) -> str:
    return "".join(map(document.text, list_parts(xml, name)))
