"""Invoices that wait for a team, in a view whose commands on tasks reach the engine."""

import json
from xml.sax.saxutils import escape

import msgspec
from flowplane_engine.core.commands.task_work import find_task_for
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.core.variables.values import visible_json
from flowplane_engine.node.gateway.own_protocol import WorkFor
from flowplane_engine.protocol.messages import Response
from flowplane_engine.protocol.task_callers import READ_PATH
from flowplane_engine.protocol.task_forms import ModelForm, TaskContent
from flowplane_engine.view.node_client.client import NodeClient
from tests.view.scenario import ViewScenario
from tests.view.tasks.members import scopes_of

FIELDS = [
    {"type": "textfield", "key": "supplier", "label": "Supplier", "readonly": True},
    {"type": "number", "key": "amount", "label": "Amount"},
    {"type": "select", "key": "centre", "label": "Cost centre", "values": [{"label": "Marketing", "value": "c7"}]},
]
SCHEMA = json.dumps({"type": "default", "id": "own", "components": FIELDS})
MODEL = f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
  xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"><process id="process" isExecutable="true">
  <extensionElements><zeebe:userTaskForm id="own">{escape(SCHEMA)}</zeebe:userTaskForm></extensionElements>
  <startEvent id="start"/><sequenceFlow id="flow" sourceRef="start" targetRef="check"/>
  <userTask id="check" name="Rechnung prüfen"><extensionElements><zeebe:userTask/>
    <zeebe:formDefinition formKey="camunda-forms:bpmn:own"/><zeebe:assignmentDefinition candidateGroups="sales"/>
  </extensionElements></userTask>
</process></definitions>""".encode()


def refuse(rejection):
    return Response(409, json.dumps({"title": rejection.code.name, "detail": rejection.message}).encode())


class Office(ViewScenario):
    def __init__(self):
        super().__init__(MODEL)
        self.view.node = NodeClient(self.send)
        self.form_kind = "embedded"

    async def send(self, command):
        call = WorkFor.FromString(command.body)
        try:
            task = find_task_for(self.engine.state, call.key, call.work)
        except CommandRejected as rejection:
            return refuse(rejection)
        if command.path == READ_PATH:
            content = TaskContent(ModelForm(self.form_kind, "own", SCHEMA), visible_json(task.owner), 0, "process")
            return Response(200, msgspec.msgpack.encode(content))
        self.do(self.engine.work_on_task, call.key, call.work)
        return Response(200, b"{}")

    def act(self, caller, method, path, **body):
        return self.request(path, scopes_of(caller) | {f"actor:{caller.address}"}, method, body)

    def comment(self, caller, key, text):
        return self.act(caller, "POST", f"tasks/{key}/comments", text=text)

    def comments(self, key):
        return [it["text"] for it in self.ask(f"tasks/{key}/form")["comments"]]
