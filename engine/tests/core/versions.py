"""Builds versions that can be told apart, and deploys them."""

import json

from tests.languages.bpmn import build as b
from tests.languages.dmn import build as d


def tagged(tag):
    own = f'<versionTag xmlns="http://camunda.org/schema/zeebe/1.0" value="{tag}"/>'
    return f"<extensionElements>{own}</extensionElements>" if tag else ""


def child(name, tag=""):
    """Its job has this name as its type."""
    xml = b.process(b.start(), b.service_task(name), process_id="child")
    return xml.replace(b"<startEvent", f"{tagged(tag)}<startEvent".encode())


def rule(name, tag="", file_id="file"):
    return d.decisions(d.decision("rule", tagged(tag) + d.literal(f'"{name}"')), file_id=file_id)


def form(name, tag=""):
    return json.dumps({"id": "form", "name": name, "versionTag": tag}).encode()


def name_files(*files):
    return [("a.form" if file.startswith(b"{") else "model.xml", file) for file in files]


def deploy(scenario, *files):
    return [it.model for it in scenario.do(scenario.engine.deploy, name_files(*files))]
