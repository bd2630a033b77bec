"""A worker with the Python client of Camunda 7 or of Operaton. Arguments: package, URL, user, password and topic."""

import sys
from importlib import import_module

package, url, user, password, topic = sys.argv[1:]


def handle(task):
    if task.get_business_key() == "fail":
        return task.failure("No stock", "line 1", max_retries=1, retry_timeout=1)
    if task.get_business_key() == "throw":
        return task.bpmn_error("NO", "Too late", {"why": "late"})
    return task.complete({f"{name}2": task.get_variable(name, with_meta=True) for name in task.get_variables()})


worker_class = import_module(f"{package}.external_task.external_task_worker").ExternalTaskWorker
settings = {"auth_basic": {"username": user, "password": password}} if user else {}
worker_class(1, url, settings).subscribe(["idle", topic], handle)
