"""Rows in the form that Camunda 7 gives them. `tests/node/imports` reads them from a real one."""

import json

from flowplane_engine.core.commands.deployment_records import DeploymentDetails
from flowplane_engine.core.imports.models import Definition, SourceDeployment, SourceFile
from flowplane_engine.core.records.changes import Author
from flowplane_engine.languages.bpmn.assignments import write_time
from flowplane_engine.node.gateway.imports.variables import encode_variables
from flowplane_engine.node.routes.import_documents import read_trees
from tests.core.camunda7.build import chain, external, line, node, tag
from tests.core.scenario import NOON
from tests.view.scenario import ViewScenario

DAY = 86_400_000
BEGAN = write_time(NOON - 30 * DAY)
ALARM = node("boundaryEvent", "alarmed", tag("signalEventDefinition", signalRef="signal"), attachedToRef="ship")
ORDER = line(external("ship"), external("bill"), beside=chain(ALARM, external("rescue")))


def activity(element_id, execution, *children):
    names = {"id": f"{element_id}:{execution}", "activityId": element_id, "executionIds": [execution]}
    return names | {"childActivityInstances": children}


def variable(name, value, execution, **members):
    return {"name": name, "value": value, "type": "Integer", "executionId": execution, **members}


def task(topic, execution):
    return {"id": f"task-{execution}", "executionId": execution, "activityId": topic, "topicName": topic}


def instance(name, *children, **rows):
    activities = activity("process:7:old", name, *children)
    return {"id": name, "definitionId": "process:7:old", "startTime": BEGAN, "activities": activities, **rows}


def order(name="a", total=1, **rows):
    alarm = {"eventType": "signal", "eventName": "alarm", "activityId": "alarmed", "createdDate": BEGAN}
    usual = {
        "variables": [variable("total", total, name)],
        "externalTasks": [task("ship", f"{name}1")],
        "subscriptions": [alarm | {"executionId": f"{name}1"}],
    }
    return instance(name, activity("ship", f"{name}1"), **usual | rows)


class Import(ViewScenario):
    """An open import with one model."""

    def __init__(self, model=ORDER):
        super().__init__()
        self.checks_each_command = True
        self.open(model)

    def open(self, model=ORDER):
        file = SourceFile("a.bpmn", model, [Definition("process:7:old", "process", "process", 7)])
        deployment = SourceDeployment("first", DeploymentDetails(tenant_id="shop"), [file])
        self.do(self.engine.imports.open_import, "import", b"{}", 1)
        (outcome,) = self.do(self.engine.imports.models.import_deployment, "import", deployment, Author("ada"))
        assert not outcome.refusal

    def stage(self, document):
        trees, _ = read_trees([json.dumps(document).encode()])
        return self.do(self.engine.imports.trees.stage_trees, "import", trees, encode_variables)[0]

    def change(self, action, name="a"):
        return self.do(self.engine.imports.trees.change_trees, "import", action, [name])[0]

    def commit(self, *names):
        self.do(self.engine.imports.commit_import, "import", [])
        self.settle(*names)

    def settle(self, *names):
        self.do(self.engine.imports.trees.settle_trees, "import", list(names or self.engine.state.import_ledger.trees))

    def key(self, name="a"):
        return self.engine.state.import_ledger.trees[name].key
