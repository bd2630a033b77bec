"""A small application in Camunda 7, whose orders call a second process."""

from tests.core.camunda7.build import external, line, node, tag

DEADLINE = tag("timerEventDefinition", tag("timeDuration", "P3D"))
PACKING = line(external("pack"), node("intermediateCatchEvent", "rest", DEADLINE), process_id="packing")
ORDER = line(
    node("callActivity", "call", calledElement="packing"),
    beside=node("boundaryEvent", "late", DEADLINE, attachedToRef="call"),
    process_id="order",
)


def open_shop(api, count):
    """Return the ids of the orders."""
    api.deploy(PACKING)
    api.deploy(ORDER)
    return [api.start("order", f"order-{number}") for number in range(count)]


def list_active(api):
    return api.ids("process-instance", active=True, rootProcessInstances=True)


def read_suspensions(api):
    kinds = "process-definition", "job-definition", "process-instance", "job", "external-task"
    return {(kind, row["id"]): row["suspended"] for kind in kinds for row in api.get(kind)}
