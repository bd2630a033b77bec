"""Small models of Camunda 7, and a project's folder with its expected migration report."""

EXTERNAL = '<serviceTask id="work" camunda:type="external" camunda:topic="{}"/>'
BEAN = '<serviceTask id="work" name="{}" camunda:expression="${{bank.charge()}}"/>'
FORM = """<userTask id="work"><extensionElements><camunda:formData>
    <camunda:formField id="count" label="Boxes" type="long"/><camunda:formField id="due" type="date"/>
</camunda:formData></extensionElements></userTask>"""
SUMMARY = "6 refused, 3 with warnings, 243 ready."
_CALL = '<callActivity id="work" calledElement="{}" camunda:calledElementBinding="{}" {}/>'
_TIMER = "<timerEventDefinition><timeCycle>${cycle}</timeCycle></timerEventDefinition>"
_PROBLEMS = {
    "a/<b>größe.BPMN": ("refused", "Charge <i>"),
    "a/bound-to-nothing.bpmn": ("refused", "'absent'"),
    "a/case.cmmn": ("refused", "CMMN"),
    "a/empty.dmn": ("refused", "empty"),
    "a/huge.bpmn": ("refused", "4 MiB"),
    "a/timer.bpmn20.xml": ("refused", "cycle"),
    "a/calls-refused.bpmn": ("warnings", "'bean'"),
    "a/wrong-tag.bpmn": ("warnings", "'v2'"),
    "z/old.bpmn": ("warnings", "p0/diagram.bpmn"),
}


def write_process(process_id, step, trigger=""):
    return f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
        xmlns:camunda="http://camunda.org/schema/1.0/bpmn">
    <process id="{process_id}" isExecutable="true" camunda:versionTag="v1">
        <startEvent id="start">{trigger}</startEvent><sequenceFlow id="in" sourceRef="start" targetRef="work"/>
        {step}<sequenceFlow id="out" sourceRef="work" targetRef="end"/><endEvent id="end"/>
    </process></definitions>"""


def write_project(folder):
    """The callers come first and their target last, so they are checked in different requests."""
    work = EXTERNAL.format("work")
    tag = 'camunda:calledElementVersionTag="{}"'
    files = {f"p{number}/diagram.bpmn": write_process(f"p{number}", work) for number in range(240)}
    files |= {
        "a/<b>größe.BPMN": write_process("bean", BEAN.format("Charge &lt;i>")),
        "a/bound.bpmn": write_process("bound", _CALL.format("p99", "deployment", "")),
        "a/bound-to-nothing.bpmn": write_process("unbound", _CALL.format("absent", "deployment", "")),
        "a/calls-refused.bpmn": write_process("caller", _CALL.format("bean", "latest", "")),
        "a/case.cmmn": "<definitions/>",
        "a/empty.dmn": "",
        "a/huge.bpmn": write_process("huge", work).ljust(4 * 2**20 + 1),
        "a/large.bpmn": write_process("large", work).ljust(4 * 2**20),
        "a/tag.bpmn": write_process("tag", _CALL.format("p99", "versionTag", tag.format("v1"))),
        "a/timer.bpmn20.xml": write_process("timer", work, _TIMER),
        "a/wrong-tag.bpmn": write_process("wrong", _CALL.format("p99", "versionTag", tag.format("v2"))),
        "target/diagram.bpmn": files["p0/diagram.bpmn"],
        "z/old.bpmn": write_process("p0", EXTERNAL.format("old")),
        "pom.xml": "<project/>",
        ".git/hidden.bpmn": "",
    }
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text, encoding="utf-8")
    return folder


def check_report(report):
    """Check the report of a project in the folder `project`."""
    found = {it["name"].removeprefix("project/"): it for it in report["files"] if it["status"] != "ready"}
    assert found.keys() == _PROBLEMS.keys()
    for name, (status, text) in _PROBLEMS.items():
        (problem,) = found[name]["errors"] or found[name]["warnings"]
        assert found[name]["status"] == status
        assert text in problem["message"]
    assert len(report["files"]) == 252
    assert [it["name"] for it in report["skipped"]] == ["project/pom.xml", "project/target/diagram.bpmn"]
