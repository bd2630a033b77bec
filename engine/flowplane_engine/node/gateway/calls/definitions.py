"""Calls that read deployed processes, decisions and forms. Only REST has them."""

from __future__ import annotations

import asyncio
import json
from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.core.flow.bindings import choose_form
from flowplane_engine.core.records.requests import AddDecisions, AddForm
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.languages.bpmn.forms import read_start_form
from flowplane_engine.node.gateway.arguments import DEFAULT_TENANT
from flowplane_engine.node.gateway.declaration import command
from flowplane_engine.node.gateway.own_protocol import Found, Lookup
from flowplane_engine.node.gateway.routing import ByKey
from flowplane_engine.support.replies import Reply

if TYPE_CHECKING:
    from flowplane_engine.core.state.state import State
    from flowplane_engine.languages.bpmn.graph import Process
    from flowplane_engine.node.partitions.partition import Partition


@command("GetProcessXml", Lookup, Found, home=ByKey())
def get_process_xml(partition: Partition, request: Lookup) -> Found:
    """Return the file of a process version, as it was deployed."""
    state = partition.engine.state
    return Found(_find_process(state, request.key).xml)


@command("GetDecisionXml", Lookup, Found, home=ByKey())
def get_decision_xml(partition: Partition, request: Lookup) -> Found:
    """Return the file that has a version of a decision."""
    state = partition.engine.state
    if (file := state.resources.decisions.get(request.key)) is None:
        raise CommandRejected(RejectionCode.NOT_FOUND, f"No decision with the key {request.key} is deployed.")
    return Found(file.content)


@command("GetDecisionFileXml", Lookup, Found, home=ByKey())
def get_decision_file_xml(partition: Partition, request: Lookup) -> Found:
    """Return a version of a DMN file."""
    state = partition.engine.state
    file = state.resources.by_key.get(request.key)
    if not isinstance(file, AddDecisions):
        raise CommandRejected(RejectionCode.NOT_FOUND, f"No DMN file with the key {request.key} is deployed.")
    return Found(file.content)


@command("GetStartForm", Lookup, Found, home=ByKey())
def get_start_form(partition: Partition, request: Lookup) -> Found | Reply[Found]:
    """Return the form that a process's start event links or embeds."""
    state = partition.engine.state
    process = _find_process(state, request.key)
    form = choose_form(state, process, process.start_form_id, process.start_form_binding)
    if process.start_form_id:
        return describe_form(form)
    return Reply(_read_embedded_form(partition, process, process.xml, form))


async def _read_embedded_form(partition: Partition, process: Process, xml: bytes, otherwise: AddForm | None) -> Found:
    """Parsing a large model would hold up the node's other commands."""
    await partition.wait_for_disk()
    embedded = await asyncio.to_thread(read_start_form, xml, process.id, process.is_camunda7)
    if not embedded:
        return describe_form(otherwise)
    # An embedded form has no key or version of its own.
    form_id, schema = embedded
    return describe_form(AddForm(process.key, process.version, schema.encode(), form_id))


@command("GetForm", Lookup, Found, home=ByKey())
def get_form(partition: Partition, request: Lookup) -> Found:
    """Return a version of a form."""
    state = partition.engine.state
    form = state.resources.forms.get(str(request.key))
    if form is None:
        raise CommandRejected(RejectionCode.NOT_FOUND, f"No form with the key {request.key} is deployed.")
    return describe_form(form)


def _find_process(state: State, key: int) -> Process:
    if key not in state.processes:
        raise CommandRejected(RejectionCode.NOT_FOUND, f"No process with the key {key} is deployed.")
    return state.processes[key]


def describe_form(form: AddForm | None) -> Found:
    """Describe a form. Its file may have been saved with a byte order mark, or as UTF-16."""
    if form is None:
        return Found(b"")
    description = {
        "formKey": str(form.key),
        "formId": form.form_id,
        "version": form.version,
        "tenantId": DEFAULT_TENANT,
        "schema": form.content.decode(json.detect_encoding(form.content), "replace"),
    }
    return Found(msgspec.json.encode(description))
