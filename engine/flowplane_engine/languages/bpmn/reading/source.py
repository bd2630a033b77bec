"""A parsed file while its processes are read: their references, expressions and problems."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.dialects import READ_AS_CAMUNDA8, is_made_for_camunda7
from flowplane_engine.languages.bpmn.problems import Problems, shorten
from flowplane_engine.languages.bpmn.warnings import WarningCode, Warnings
from flowplane_engine.languages.feel import Expression
from flowplane_engine.languages.feel.tokens import has_marked_name
from flowplane_engine.languages.juel import TYPED_GETTERS, JuelExpression

if TYPE_CHECKING:
    from flowplane_engine.languages.bpmn.document import XmlElement

NOTHING = Expression("")
NULL = Expression("=null")
# The memory that an expression takes grows faster than its length.
MAX_EXPRESSION_LENGTH = 20_000
UNSUPPORTED_JUEL = frozenset({"removeVariable", "removeVariableLocal"})
MARKED_NAMES = "Names with combining marks"
RECENT_FEEL = "The newer functions and names in these expressions"


class Source:
    """A file whose processes are being read."""

    def __init__(self, root: XmlElement, *, is_new: bool, is_camunda7: bool = False) -> None:
        """Accept the file's root element. A file that is not new already passed the limits when it was deployed."""
        self.is_camunda7 = is_camunda7
        self.is_new = is_new
        # A version that a release before 1.8.0 has deployed keeps ignoring `zeebe:jobPriorityDefinition`.
        self.reads_job_priorities = is_new
        product = document.find_other_product(root)
        hint = f"The file was made for {product}, whose settings are not read: change it to Camunda 8 in a modeller."
        self.problems = Problems(hint if product and not is_camunda7 else "", is_report=is_camunda7)
        # Those of the process that is being read.
        self.warnings = Warnings()
        if not is_camunda7 and is_made_for_camunda7(root):
            self.warnings.add_message("", WarningCode.OTHER_PRODUCT, READ_AS_CAMUNDA8)
        self.recent_feature = ""
        self.newest_feature = ""
        self.latest_feature = ""
        # The `objects` of that process's JUEL, each with the first element that uses it.
        self.juel_objects: dict[str, XmlElement] = {}
        # The JUEL of that process's elements and flows, by their ids.
        self.juel_by_id: dict[str, list[JuelExpression]] = {}
        self.processes = list(document.children(root, "process"))
        # Messages, signals, errors and similar definitions are siblings of the processes that use them.
        self.definitions = {document.attribute(xml, "id"): xml for xml in root.iterchildren() if document.kind(xml)}

    def find_definition(self, owner: XmlElement, xml: XmlElement, name: str) -> XmlElement | None:
        """Return the definition that an attribute refers to, or None."""
        definition_id = document.reference(xml, name)
        found = self.definitions.get(definition_id) if definition_id else None
        if definition_id and found is None:
            self.problems.add(owner, f"refers to {shorten(definition_id)!r}, which does not exist")
        return found

    def read_value(self, owner: XmlElement, purpose: str, text: str) -> Expression:
        """Return a text that is a constant, or an expression if it begins with "="."""
        if self.is_camunda7:
            return self.read_juel(owner, purpose, text)
        is_constant = not text.lstrip().startswith("=")
        if self.is_new and not is_constant and len(text) > MAX_EXPRESSION_LENGTH:
            length = f"{len(text):,} characters; at most {MAX_EXPRESSION_LENGTH:,} are allowed"
            self.problems.add(owner, f"has {purpose} of {length}")
            return NULL
        expression = Expression(text if is_constant else text.strip())
        if expression.error:
            self.problems.add(owner, f"has {purpose} that cannot be read: {expression.error}")
        elif expression.is_recent:
            self.recent_feature = RECENT_FEEL
        if not is_constant and has_marked_name(text):
            self.newest_feature = MARKED_NAMES
        return expression

    def read_expression(self, owner: XmlElement, purpose: str, text: str) -> Expression:
        """Return an expression where a constant makes no sense, so that the "=" before it may be missing."""
        text = text.strip()
        if self.is_camunda7:
            expression = self.read_juel(owner, purpose, text)
            # A script has a problem of its own.
            if expression.is_constant and owner.find(".//*[@language]") is None:
                self.problems.add(owner, f"has {purpose} that is only a text: write it as ${{…}}")
            return expression
        return self.read_value(owner, purpose, text if text.startswith("=") else f"={text}")

    def read_juel(
        self, owner: XmlElement, purpose: str, text: str, *, can_write: bool = False, task_object: str = ""
    ) -> JuelExpression:
        """Return a text of a Camunda 7 model."""
        if self.is_new and len(text) > MAX_EXPRESSION_LENGTH and ("${" in text or "#{" in text):
            self.problems.add(owner, f"has {purpose} of over {MAX_EXPRESSION_LENGTH:,} characters: shorten it")
            text = "${null}"
        expression = JuelExpression(text, task_object=task_object, can_write=can_write, unsupported=UNSUPPORTED_JUEL)
        if not expression.is_constant:
            self.juel_by_id.setdefault(document.attribute(owner, "id"), []).append(expression)
        if expression.error:
            self.problems.add(owner, f"has {purpose} that cannot run: {expression.error}")
        else:
            for name in sorted(expression.objects):
                self.juel_objects.setdefault(name, owner)
        if expression.methods & TYPED_GETTERS:
            self.latest_feature = "Calls of getVariableTyped"
        return expression
