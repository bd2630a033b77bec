"""Forms, and a model that shows them."""

import json
from xml.sax.saxutils import escape

LONG = 2**63 + 1
ORDER = f"""{{"id": {LONG}, "share": 0.1234567890123456789012, "note": "old", "due": "2030-01-31T12:00:07+05:00",
    "lines": [{{"sku": "a", "count": 1}}, {{"sku": "b", "count": 2, "serial": {LONG}}}]}}"""
FIELDS = [
    {"type": "text", "text": "## Order {{order.id}}\nCheck the lines, and attach the **receipt**."},
    {"type": "textfield", "key": "order.note", "label": "Note", "validate": {"required": True}},
    # The share breaks its rule, and nobody can correct it.
    {
        "type": "number",
        "key": "order.share",
        "label": "Share",
        "readonly": True,
        "validate": {"min": 1},
        "layout": {"row": "a"},
    },
    {"type": "number", "key": "account", "label": "Account", "layout": {"row": "a"}},
    {"type": "expression", "key": "copy", "expression": "=order.id", "computeOn": "change"},
    {
        "type": "datetime",
        "subtype": "datetime",
        "key": "order.due",
        "dateLabel": "Day",
        "timeLabel": "Time",
        "timeSerializingFormat": "utc_normalized",
        "timeInterval": 15,
        "use24h": True,
    },
    {
        "type": "dynamiclist",
        "path": "order.lines",
        "label": "Lines",
        "isRepeating": True,
        "allowAddRemove": True,
        "components": [{"type": "number", "key": "count", "label": "Pieces"}],
    },
    {"type": "select", "key": "way", "label": "Delivery", "values": [{"label": it, "value": it} for it in "ABCDEF"]},
    {"type": "checkbox", "key": "approved", "label": "Approved"},
    {"type": "filepicker", "key": "receipt", "label": "Receipt", "multiple": True},
    {"type": "documentPreview", "dataSource": "=scans", "label": "Scans"},
]
EMBEDDED = 'formKey="camunda-forms:bpmn:own"'


def write_form(components, form_id="own", **members):
    return json.dumps({"type": "default", "id": form_id, "schemaVersion": 18, "components": components, **members})


def write_model(process_id, form=EMBEDDED, *, schema=None, start_schema="", assignment="", is_native=True):
    """Return a process with a user task, after which a script changes `approved`."""
    start = '<zeebe:formDefinition formKey="camunda-forms:bpmn:first"/>' if start_schema else ""
    return f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
      xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"><process id="{process_id}" isExecutable="true">
      <extensionElements>
        <zeebe:userTaskForm id="own">{escape(schema or write_form(FIELDS))}</zeebe:userTaskForm>
        <zeebe:userTaskForm id="first">{escape(start_schema or "{}")}</zeebe:userTaskForm>
      </extensionElements>
      <startEvent id="start"><extensionElements>{start}</extensionElements></startEvent>
      <sequenceFlow id="a" sourceRef="start" targetRef="check"/>
      <userTask id="check" name="Check the order"><extensionElements>
        {"<zeebe:userTask/>" * is_native}{form and f"<zeebe:formDefinition {form}/>"}
        {assignment and f"<zeebe:assignmentDefinition {assignment}/>"}
      </extensionElements></userTask>
      <sequenceFlow id="b" sourceRef="check" targetRef="later"/>
      <scriptTask id="later"><extensionElements>
        <zeebe:script expression="=&quot;overruled&quot;" resultVariable="approved"/>
      </extensionElements></scriptTask>
    </process></definitions>"""
