"""A model with a place for each kind of instruction, and a short way to write instructions and trees."""

from tests.node.camunda7.client import CATCH_ERROR, REVIEW, external, model, step

TYPES = {"+": "startBeforeActivity", ">": "startAfterActivity", "~": "startTransition", "-": "cancel"}
SKIPS = {"skipCustomListeners": True, "skipIoMappings": True}
SIGNAL = '<signalEventDefinition signalRef="signal"/>'


def note(event, text, kind="execution"):
    expression = f"${{execution.setVariable('log', log.concat('{text} '))}}"
    return f'<camunda:{kind}Listener event="{event}" expression="{expression}"/>'


def watch(name, further=""):
    """Return listeners that write to the variable `log`, and a parameter of each direction."""
    return f"""<extensionElements>{note("start", f"{name}+")}{note("end", f"{name}-")}{further}<camunda:inputOutput>
        <camunda:inputParameter name="in_{name}">1</camunda:inputParameter>
        <camunda:outputParameter name="out_{name}">1</camunda:outputParameter>
        </camunda:inputOutput></extensionElements>"""


def flows(*pairs):
    return "".join('<sequenceFlow id="{0}-{1}" sourceRef="{0}" targetRef="{1}"/>'.format(*it.split()) for it in pairs)


def repeat(is_sequential="false"):
    return f"""<multiInstanceLoopCharacteristics isSequential="{is_sequential}">
        <loopCardinality>2</loopCardinality></multiInstanceLoopCharacteristics>"""


def timer(duration):
    return f"<timerEventDefinition><timeDuration>{duration}</timeDuration></timerEventDefinition>"


def playground(name):
    """Its instances first wait at `a`, within `sub`."""
    inner = f"""{watch("sub")}<startEvent id="begin"/>{flows("begin a")}<userTask id="a">{watch("a")}</userTask>
        <sequenceFlow id="a-b" sourceRef="a" targetRef="b"><extensionElements>{note("take", "a-b")}</extensionElements>
        </sequenceFlow><userTask id="b">{watch("b", note("create", "created", "task"))}</userTask>"""
    beside = f"""{CATCH_ERROR}<userTask id="many">{repeat()}</userTask><userTask id="turns">{repeat("true")}</userTask>
        <subProcess id="each">{repeat()}<startEvent id="first"/>{flows("first item")}<userTask id="item"/></subProcess>
        <userTask id="x"/><userTask id="y"/><parallelGateway id="and"/>{flows("x and", "y and", "and review")}
        <userTask id="p"/><userTask id="q"/><inclusiveGateway id="or"/>{flows("p or", "q or", "or review")}
        <boundaryEvent id="late" attachedToRef="sub">{timer("P1D")}</boundaryEvent>{flows("late review")}
        <eventBasedGateway id="race"/><intermediateCatchEvent id="day">{timer("P1D")}</intermediateCatchEvent>
        {flows("race day", "day review", "plain later")}
        <task id="plain"/><userTask id="later" camunda:asyncBefore="true">{watch("later")}</userTask>
        <subProcess id="alarm" triggeredByEvent="true"><startEvent id="rung">{SIGNAL}</startEvent>
        {flows("rung react")}<userTask id="react"/></subProcess>"""
    listeners = f"<extensionElements>{note('start', 'all+')}{note('end', 'all-')}</extensionElements>"
    content = model(name, step("subProcess", "sub", content=inner), REVIEW, external(name), extra=beside)
    return content.replace(b'<startEvent id="start"', f'{listeners}<startEvent id="start"'.encode())


def instruct(text, **members):
    """Return the instructions for a text such as "-a +b". The last one gets the members."""
    instructions = [
        {"type": TYPES[word[0]], "transitionId" if word[0] == "~" else "activityId": word[1:]}
        for word in text.replace("#", "#multiInstanceBody").split()
    ]
    return [*instructions[:-1], instructions[-1] | members]


def draw(api, instance):
    """Return a running instance's tree as a text such as "review sub(a)", or else how it has ended."""

    def draw_children(node):
        children = (f"{it['activityId']}({draw_children(it)})" for it in node["childActivityInstances"])
        return " ".join(sorted(children)).replace("()", "").replace("#multiInstanceBody", "#")

    response = api.send("GET", f"process-instance/{instance}/activity-instances")
    if response.status_code == 404:
        return api.get(f"history/process-instance/{instance}")["state"]
    return draw_children(response.json())


def read_values(api, instance):
    """Return the variables that any scope has had."""
    return {it["name"]: it["value"] for it in api.get("history/variable-instance", processInstanceId=instance)}
