import logging
import os

from camunda.external_task.external_task import ExternalTask, TaskResult
from camunda.external_task.external_task_worker import ExternalTaskWorker


def handle(task: ExternalTask) -> TaskResult:
    # Do the work here, and pass the variables to set. To fail the task, return task.failure(...).
    print(task.get_task_id(), task.get_variables())
    return task.complete({})


if "ZEEBE_REST_ADDRESS" not in os.environ:
    raise SystemExit("Load the cluster's settings into this shell first: . ./cluster.env")
url = os.environ["ZEEBE_REST_ADDRESS"] + "/engine-rest"
login = {"username": os.environ["ZEEBE_CLIENT_ID"], "password": os.environ["ZEEBE_CLIENT_SECRET"]}
# The client hides its errors unless logging is on, and by default sleeps for five minutes after one.
logging.basicConfig(level=logging.INFO)
worker = ExternalTaskWorker("worker", url, {"auth_basic": login, "sleepSeconds": 5})
worker.subscribe(["JOB_TYPE"], handle)
