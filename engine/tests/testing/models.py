"""A claim, with a decision, a job, a user task, a message, a timer and a called process."""

from tests.languages.bpmn import build as b
from tests.languages.dmn.build import DISCOUNT, decision_task

CLAIM = b.process(
    b.start(),
    decision_task("rate", "discount", "percent"),
    b.service_task("pay", inputs={"amount": "=total - percent"}),
    b.user_task("approve", native=True, assignment={"assignee": "ada", "candidateGroups": "finance"}),
    b.receive_task("wait", b.message("sent", "=id")),
    b.end(),
    [b.boundary("declined", "pay", b.error("DECLINED")), b.call("appeal", "appeals"), b.end("refused")],
    [b.boundary("late", "approve", b.timer("P30D")), b.end("expired")],
    process_id="claim",
)
VARIABLES = {"id": "7", "total": 150}


def write_models(folder):
    files = {folder / "claim.bpmn": CLAIM, folder / "discount.dmn": DISCOUNT}
    for file, content in files.items():
        file.write_bytes(content)
    return list(files)
