import os

from camunda.external_task.external_task import ExternalTask, TaskResult
from camunda.external_task.external_task_worker import ExternalTaskWorker


def greet(task: ExternalTask) -> TaskResult:
    greeting = f"Hello, {task.get_variable('name')}!"
    print(greeting)
    return task.complete({"greeting": greeting})


if "ZEEBE_REST_ADDRESS" not in os.environ:
    raise SystemExit("Load the cluster's settings into this shell first: . ./cluster.env")
url = os.environ["ZEEBE_REST_ADDRESS"] + "/engine-rest"
login = {"username": os.environ["ZEEBE_CLIENT_ID"], "password": os.environ["ZEEBE_CLIENT_SECRET"]}
worker = ExternalTaskWorker("greeter", url, {"auth_basic": login})
# This handles one task. To keep working, call `subscribe` instead.
worker.fetch_and_execute("greet7", greet)
