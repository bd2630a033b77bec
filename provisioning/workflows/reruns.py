"""Runs instances again: for each, a new one starts with its first variables and its business id."""

from __future__ import annotations

import time
from collections.abc import Sequence
from functools import cache
from urllib.parse import quote

from common.errors import Conflict, InvalidRequest
from provisioning.errors import ViewUnavailable
from provisioning.selectors import ClusterDetail
from provisioning.workflows.calls import ViewTokens
from provisioning.workflows.contract import Json
from provisioning.workflows.reads import query
from provisioning.workflows.series import SeriesOutcome, change_each
from tenants.actor import Actor
from tenants.roles import Permission

MAX_INSTANCES = 1000
# The view's `request_id` also needs room for an instance's key.
MAX_REQUEST_ID_LENGTH = 100
# The keys are part of an address, whose length is limited.
_KEYS_PER_QUESTION = 100
# A start event may take a question for each instance. After this time, the others are checked when they start.
_CHECK_SECONDS = 3
# A message or a signal would also reach other processes, and its correlation key is not known.
_SENT_KINDS = ("message", "signal")
_SENT = "A message or a signal has started it. Run it again from its own page, which sends that event."
_CALLED = "Another instance has called it. Run its top-level instance again instead."
_UNKNOWN = "The history has no such instance. It may have been deleted."
_NO_START_EVENT = "Its start event is not known. Run it again from its own page, and choose one."
_INCOMPLETE = "The history lacks some of its first variables. Run it again from its own page, and add them."


class Rerun:
    """The selected instances. `instances` has those that can run again as far as is known before they start."""

    def __init__(self, actor: Actor, cluster: ClusterDetail, keys: Sequence[str]) -> None:
        """Read the instances. Raises as `query`."""
        for permission in (Permission.WORKFLOWS_WRITE, Permission.VARIABLES_READ):
            actor.require(permission)
        if not 0 < len(keys) <= MAX_INSTANCES:
            raise InvalidRequest(f"Select from 1 to {MAX_INSTANCES:,} instances.", field="instances")
        self._actor = actor
        self._cluster = cluster
        self._view_tokens = ViewTokens()
        self._read_once = cache(self._read)
        self._start_events: dict[str, Json] = {}
        self._checks_until = time.monotonic() + _CHECK_SECONDS
        self.instances: dict[str, Json] = {}
        self.refusals: dict[str, str] = {}
        unique_keys = list(dict.fromkeys(str(int(key)) for key in keys))
        for start in range(0, len(unique_keys), _KEYS_PER_QUESTION):
            self._add(unique_keys[start : start + _KEYS_PER_QUESTION])

    @property
    def warnings(self) -> list[str]:
        """What to know before the instances start."""
        open_count = sum(it["state"] == "active" for it in self.instances.values())
        if not open_count:
            return []
        return [
            f"Open instances keep running beside their new ones. That applies to {open_count:,} of these. "
            "If the cluster keeps business ids unique, it refuses a new one whose id is still taken."
        ]

    def start(self, request_id: str, *, use_latest_version: bool) -> SeriesOutcome:
        """Start the new instances. With the same `request_id`, none starts twice within 24 hours."""

        def make_body(key: str) -> Json:
            instance = self.instances[key]
            first = self._read(f"instances/{key}/first-variables")
            if not first["is_complete"]:
                raise Conflict(_INCOMPLETE)
            return {
                **self._choose_start(instance, use_latest_version=use_latest_version),
                "variables": first["document"],
                "business_key": instance["business_id"] or "",
                "request_id": f"{request_id} {key}",
            }

        keys = list(self.instances)
        outcome = change_each(self._actor, self._cluster, "start_instance", keys, make_body)
        outcome.refusals |= self.refusals
        return outcome

    def _add(self, keys: list[str]) -> None:
        wanted = {"key": keys, "limit": str(len(keys))}
        listed = query(self._actor, self._cluster, "instances", wanted, self._view_tokens)["items"]
        found = {it["key"]: it for it in listed}
        for key in keys:
            if key not in found:
                self.refusals[key] = _UNKNOWN
            elif found[key]["parent_key"]:
                self.refusals[key] = _CALLED
            else:
                try:
                    if time.monotonic() < self._checks_until:
                        self._find_start_event(found[key])
                except ViewUnavailable:
                    raise
                except Conflict as refusal:
                    self.refusals[key] = refusal.message
                else:
                    self.instances[key] = found[key]

    def _choose_start(self, instance: Json, *, use_latest_version: bool) -> Json:
        """Return the members that say which version starts, and where."""
        event = self._find_start_event(instance)
        if event["kind"] == "none":
            if use_latest_version:
                return {"process_id": instance["process_id"]}
            return {"definition_key": instance["definition_key"]}
        version = instance
        if use_latest_version:
            version = self._read_once(f"processes/{quote(instance['process_id'], safe='')}")
        return {"definition_key": version["definition_key"], "start_event": event["element_id"]}

    def _find_start_event(self, instance: Json) -> Json:
        """Return where an instance has begun. Raises `Conflict`."""
        key = instance["key"]
        if key not in self._start_events:
            events = self._read_once(f"definitions/{instance['definition_key']}/start-options")["start_events"]
            if len(events) > 1:
                reached = self._read(f"instances/{key}")["elements"]
                events = [it for it in events if it["element_id"] in reached]
            if len(events) != 1:
                raise Conflict(_NO_START_EVENT)
            if events[0]["kind"] in _SENT_KINDS:
                raise Conflict(_SENT)
            self._start_events[key] = events[0]
        return self._start_events[key]

    def _read(self, path: str) -> Json:
        return query(self._actor, self._cluster, path, view_tokens=self._view_tokens)
