"""Models of one job, which has a priority or reads an expression."""

from tests.languages.bpmn import build as b


def model_with(priority):
    return b.process(b.start(), b.service_task("pay", extensions=b.job_priority(priority)))


def reading(source):
    return b.process(b.start(), b.service_task("pay", inputs={"it": source}))
