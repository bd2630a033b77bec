"""Collects all rows of running instances. The cluster interprets them, since only it understands the models."""

from __future__ import annotations

import re
from base64 import b64decode, b64encode
from collections.abc import Container, Iterator
from contextlib import suppress
from functools import lru_cache
from operator import itemgetter

from flowplane_client.errors import FlowplaneError, InvalidRequest, NotFound
from flowplane_client.imports.source import Json, Source, join_path, split_into

INSTANCES_AT_ONCE = 50
_JAVA_FORMAT = "application/x-java-serialized-object"
# In Java's format, this mark and a length precede the name of each class.
_CLASS = re.compile(rb"(?=r\x00(.)([\w$.;\[\x80-\xff]+))", re.DOTALL)
_JDK_CLASS = re.compile(rb"(\[+L)?java\.(util|lang|math|time)\.|\[+[A-Z]$")
_COLLECTION = re.compile(r"java\.util\..*(List|Map|Set|Vector|Hashtable)|\[+Ljava\.lang\.Object;")
_LIST_OR_MAP = re.compile(rb"java\.util\.\w*(List|Map)")
# Each list with its filter for several instances, and its member in a document.
_LISTS = (
    ("variable-instance", "processInstanceIdIn", "variables"),
    ("external-task", "processInstanceIdIn", "externalTasks"),
    ("job", "processInstanceIds", "jobs"),
)


class DocumentReader:
    """Reads the documents of instances. An unchanged instance always gives the same one."""

    def __init__(self, source: Source, suspended_before: Container[str]) -> None:
        self._source = source
        self._suspended_before = suspended_before
        self._read_job_definition = lru_cache(1000)(lambda it: source.read(join_path("job-definition", it)))
        # A subtask belongs to no element, and no filter finds all of them.
        self._may_have_subtasks = source.read("task/count") != source.read("task/count", taskDefinitionKeyLike="%")

    def read(self, instances: list[Json]) -> list[Json]:
        """Return a document for each of these rows, with its called instances. Those that have ended are left out."""
        roots = level = self._read_level(instances)
        while rows := [row for document in level for row in document["called"]]:
            called = {it["id"]: it for some in split_into(INSTANCES_AT_ONCE, rows) for it in self._read_level(some)}
            for document in level:
                document["called"] = [called[row["id"]] for row in document["called"] if row["id"] in called]
            level = list(called.values())
        return roots

    def _read_level(self, instances: list[Json]) -> list[Json]:
        source = self._source
        documents = {
            it["id"]: it | {"suspended": it["id"] in self._suspended_before} | {name: [] for *_, name in _LISTS}
            for it in instances
        }
        ids = list(documents)
        for path, member, name in _LISTS:
            for row in source.list_rows(path, {member: ids}, deserializeValues=False):
                # A release that lacks a filter ignores it.
                if row["processInstanceId"] in documents:
                    documents[row["processInstanceId"]][name].append(row)
        self._add_tasks(documents)
        for past in source.list_rows("history/process-instance", {"processInstanceIds": ids}):
            documents[past["id"]]["startTime"] = past["startTime"]
        for it in source.find_instances(ids, withIncident=True):
            documents[it["id"]]["incidents"] = list(source.list_rows("incident", processInstanceId=it["id"]))
        return list(filter(None, source.map(self._complete, documents.values())))

    def _add_tasks(self, documents: dict[str, Json]) -> None:
        """The source fails for a whole list if one task's `formRefVersion` gives a number instead of a text."""
        wanted = {"processInstanceIdIn": list(documents), "withCommentAttachmentInfo": True}
        for document in documents.values():
            document["tasks"] = []
        try:
            rows = list(self._source.list_rows("task", wanted))
        except FlowplaneError as error:
            if "cannot be cast" not in str(error):
                raise
            if len(documents) > 1:
                self._source.map(self._add_tasks, ({key: it} for key, it in documents.items()))
            else:
                next(iter(documents.values()))["hasUnlistedTasks"] = True
            return
        for row in rows:
            if row["processInstanceId"] in documents:
                documents[row["processInstanceId"]]["tasks"].append(row)

    def _complete(self, document: Json) -> Json | None:
        try:
            self._add_structure(document)
        except NotFound:
            if self._source.find_instances([document["id"]]):
                raise
            return None
        try:
            self._add_details(document)
        except NotFound:
            document["isIncomplete"] = True
        return document

    def _add_structure(self, document: Json) -> None:
        source = self._source
        instance_id = document["id"]
        document["activities"] = source.read(join_path("process-instance", instance_id, "activity-instances"))
        document["subscriptions"] = list(source.list_rows("event-subscription", processInstanceId=instance_id))
        activities = list(_walk_sorted(document["activities"]))[1:]
        kinds = {activity["activityType"] for activity in activities}
        document["called"] = []
        if "callActivity" in kinds:
            document["called"] = list(source.list_rows("process-instance", superProcessInstance=instance_id))
        # A task knows when it began. Only a join needs the activities that have ended.
        timed_tasks = document["tasks"] + [task for task in document["externalTasks"] if task.get("createTime")]
        if len(activities) > len(timed_tasks):
            only: Json = {} if kinds & {"parallelGateway", "inclusiveGateway"} else {"unfinished": True}
            history = source.list_rows("history/activity-instance", processInstanceId=instance_id, **only)
            document["history"] = list(history)

    def _add_details(self, document: Json) -> None:
        source = self._source
        document["loopCounters"] = dict(self._list_loop_counters(document))
        for task in document["tasks"]:
            task["identityLinks"] = sorted(source.read(join_path("task", task["id"], "identity-links")), key=str)
            if self._may_have_subtasks:
                task["hasSubtasks"] = source.read("task/count", parentTaskId=task["id"])["count"] > 0
        for task in document["externalTasks"]:
            if task["retries"] is not None:
                details = source.send("GET", join_path("external-task", task["id"], "errorDetails"))
                task["errorDetails"] = details.content.decode(errors="replace")
        for job in document["jobs"]:
            if job["jobDefinitionId"]:
                definition = self._read_job_definition(job["jobDefinitionId"])
                job.update({name: definition[name] for name in ("activityId", "jobType", "jobConfiguration")})
        for variable in document["variables"]:
            self._add_content(variable)

    def _list_loop_counters(self, document: Json) -> Iterator[tuple[str, object]]:
        """The variables of all parallel items are listed under their loop, and executions show no parent."""
        known = {it["executionId"] for it in document["variables"] if it["name"] == "loopCounter"}
        sequential = known & {it["executionId"] for it in document["variables"] if it["name"] == "nrOfInstances"}
        loops = (it for it in _walk_sorted(document["activities"]) if it["activityType"] == "multiInstanceBody")
        for loop in loops:
            for item in loop["childActivityInstances"]:
                if sequential.isdisjoint(loop["executionIds"]) and known.isdisjoint(item["executionIds"]):
                    # This route also takes an execution's id, and then shows what that execution sees.
                    path = join_path("process-instance", item["executionIds"][0], "variables", "loopCounter")
                    with suppress(NotFound):
                        yield item["id"], self._source.read(path, deserializeValue=False)["value"]

    def _add_content(self, variable: Json) -> None:
        path = join_path("variable-instance", variable["id"])
        if variable["type"] in ("File", "Bytes"):
            variable["value"] = b64encode(self._source.send("GET", f"{path}/data").content).decode()
        elif _is_plain_collection(variable):
            self._add_json(variable, path)

    def _add_json(self, variable: Json, path: str) -> None:
        """The bytes in `value` have the classes of the items, but only the source knows the order of hashed ones."""
        # The source cannot write every collection as JSON. The cluster then refuses those whose order it needs.
        with suppress(InvalidRequest):
            response = self._source.send("GET", path, deserializeValue=True)
            variable.update(deserialized=response.content.decode(), errorMessage=response.json()["errorMessage"])


def walk_called(document: Json) -> Iterator[Json]:
    """Yield a document and those of all instances that it has called."""
    pending = [document]
    while pending:
        yield (instance := pending.pop())
        pending += instance["called"]


def _walk_sorted(activity: Json) -> Iterator[Json]:
    yield activity
    activity["executionIds"].sort()
    activity["childTransitionInstances"].sort(key=itemgetter("id"))
    activity["childActivityInstances"].sort(key=itemgetter("id"))
    for child in activity["childActivityInstances"]:
        yield from _walk_sorted(child)


def needs_item_classes(variable: Json) -> bool:
    """Return whether JSON alone would change a variable. Only lists and maps of texts name no further class."""
    return "deserialized" in variable and not all(map(_LIST_OR_MAP.fullmatch, _list_classes(variable)))


def _is_plain_collection(variable: Json) -> bool:
    """Return whether a variable is a Java-serialized collection without any of the application's own classes."""
    details = variable["valueInfo"] or {}
    if details.get("serializationDataFormat") != _JAVA_FORMAT or not variable["value"]:
        return False
    is_collection = _COLLECTION.match(details.get("objectTypeName") or "")
    return bool(is_collection) and all(map(_JDK_CLASS.match, _list_classes(variable)))


def _list_classes(variable: Json) -> Iterator[bytes]:
    found = _CLASS.findall(b64decode(variable["value"]))
    return (text[: ord(length)] for length, text in found if 0 < ord(length) <= len(text))
