"""Assertions on a process instance. Their failures say where it is."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from lxml import etree  # type: ignore[import-untyped]

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.pytest_plugin.client import EngineClient, Json, Variables

__tracebackhide__ = True


class InstanceProbe:
    """Reads one instance, without those that it has called."""

    def __init__(self, client: EngineClient, key: str) -> None:
        self.key = key
        self._client = client

    @property
    def state(self) -> str:
        """ACTIVE, COMPLETED or TERMINATED."""
        return str(self._search("process-instances")[0]["state"])

    @property
    def path(self) -> list[str]:
        """The ids of the elements that it has entered, in order."""
        return self._list_elements()

    @property
    def variables(self) -> Json:
        """Those of the process's own scope."""
        return {it["name"]: json.loads(it["value"]) for it in self._search("variables", scopeKey=self.key)}

    @property
    def incidents(self) -> list[Json]:
        """The open ones."""
        return self._search("incidents", state="ACTIVE")

    def complete_user_task(self, element_id: str, variables: Variables = None) -> Json:
        """Complete an open user task, and return it as it was. For a job-based one, that is its job."""
        task, *_ = self._expect(f"an open user task at {element_id!r}", lambda: self._find_user_tasks(element_id))
        path = f"jobs/{task['jobKey']}" if "jobKey" in task else f"user-tasks/{task['userTaskKey']}"
        self._client.command(f"/v2/{path}/completion", {"variables": variables or {}})
        return task

    def assert_completed(self) -> None:
        """It has reached its end."""
        self._expect("the instance to complete", lambda: self.state == "COMPLETED")

    def assert_waiting_at(self, *element_ids: str) -> None:
        """These elements are active."""
        self._expect(
            f"it to wait at {', '.join(element_ids)}",
            lambda: set(element_ids) <= set(self._list_elements(state="ACTIVE")),
        )

    def assert_path(self, *element_ids: str) -> None:
        """It has entered these elements in this order, perhaps with others between them."""

        def is_taken() -> bool:
            rest = iter(self.path)
            return all(it in rest for it in element_ids)

        self._expect(f"the path {' > '.join(element_ids)}", is_taken)

    def assert_not_reached(self, *element_ids: str) -> None:
        """It has entered none of these elements so far. Its model must have them, or a misspelt id would pass."""
        definition = self._search("process-instances")[0]["processDefinitionKey"]
        model = etree.fromstring(self._client.request("GET", f"/v2/process-definitions/{definition}/xml"))
        if unknown := set(element_ids) - {it.get("id") for it in model.iter() if it.get("sourceRef") is None}:
            raise ValueError(f"The model has no activity, event or gateway {', '.join(sorted(unknown))}.")
        if reached := set(element_ids) & set(self.path):
            raise self._failure(f"it not to reach {', '.join(sorted(reached))}")

    def assert_variables(self, /, **expected: object) -> None:
        """It has these variables, among others."""
        self._expect(f"the variables {expected}", lambda: expected.items() <= self.variables.items())

    def assert_incident(self, element_id: str, message: str = "") -> None:
        """An element has an open incident, whose message contains this text."""
        self._expect(
            f"an incident at {element_id!r}" + (f" with {message!r}" if message else ""),
            lambda: any(it["elementId"] == element_id and message in it["errorMessage"] for it in self.incidents),
        )

    def assert_no_incidents(self) -> None:
        """It has no open incident."""
        self._expect("no incident", lambda: not self.incidents)

    def _search(self, resource: str, **filters: object) -> list[Json]:
        self._client.run_mocks()
        return self._client.search(resource, processInstanceKey=self.key, **filters)

    def _find_user_tasks(self, element_id: str) -> list[Json]:
        if tasks := self._search("user-tasks", elementId=element_id, state="CREATED"):
            return tasks
        jobs = self._search("jobs", elementId=element_id, type="io.camunda.zeebe:userTask")
        return [it for it in jobs if it["state"] not in ("COMPLETED", "CANCELED", "ERROR_THROWN")]

    def _list_elements(self, **filters: object) -> list[str]:
        found = sorted(self._search("element-instances", **filters), key=lambda it: int(it["elementInstanceKey"]))
        # A multi-instance activity counts once for each item, or once if it has begun none.
        entered: dict[int, str] = {}
        bodies: dict[str, int] = {}
        for position, element in enumerate(it for it in found if it["type"] != "PROCESS"):
            entered[position] = element_id = element["elementId"]
            if element["type"] == "MULTI_INSTANCE_BODY":
                bodies[element_id] = position
            elif element_id in bodies:
                del entered[bodies.pop(element_id)]
        return list(entered.values())

    def _expect[T](self, expected: str, find: Callable[[], T]) -> T:
        for _ in self._client.attempts():
            if found := find():
                return found
        raise self._failure(expected)

    def _failure(self, expected: str) -> AssertionError:
        jobs, messages = (self._search(it) for it in ("jobs", "message-subscriptions"))
        active = {it["elementInstanceKey"] for it in self._search("element-instances", state="ACTIVE")}
        facts = {
            "path": " > ".join(self.path),
            "waiting at": ", ".join(self._list_elements(state="ACTIVE")),
            "jobs": ", ".join(
                f"{it['type']} ({it['state'].lower()})" for it in jobs if it["elementInstanceKey"] in active
            ),
            "messages": ", ".join(
                f"{it['messageName']} with key {it['correlationKey']!r}"
                for it in messages
                if it["elementInstanceKey"] in active
            ),
            "incidents": "; ".join(f"at {it['elementId']}: {it['errorMessage']}" for it in self.incidents),
            "variables": ", ".join(f"{name}={value!r:.200}" for name, value in self.variables.items()),
        }
        lines = [f"  {name}: {text}" for name, text in facts.items() if text]
        return AssertionError("\n".join([f"Expected {expected}. Instance {self.key} is {self.state.lower()}.", *lines]))
