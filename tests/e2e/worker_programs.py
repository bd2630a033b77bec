"""The workers that the console, the manual and the examples publish, as files and shell commands."""

from __future__ import annotations

import re
import sys
from typing import NamedTuple

from console.samples import CAMUNDA7_SAMPLES, SAMPLES
from console.workflows.modelling.workers import _PROGRAMS, _make_worker
from embedded.setup import CHECKOUT
from tests.e2e.manual_examples import COMMANDS

GUIDES = CHECKOUT / "docs/build"
LANGUAGES = ("python", "java", "javascript")
# A guide introduces each file with a sentence that ends like "as `worker.py`:".
FILE = re.compile(r"\sas\s`([^`]+)`:\n\n```\w+\n(.*?)```", re.S)


class WorkerProgram(NamedTuple):
    name: str
    job_type: str
    files: dict[str, str]
    install: str
    start: str


def list_programs() -> list[WorkerProgram]:
    """Return all of them. No two have the same job type."""
    programs = []
    for sample in (*SAMPLES, *CAMUNDA7_SAMPLES):
        if sample.slug in _PROGRAMS:
            name = f"console-{sample.slug}"
            shown = _make_worker(sample, name)
            main, *others = shown["sources"]
            files = {main["name"]: main["text"], **{it.name: it.text for it in others}}
            programs.append(WorkerProgram(name, name, files, shown["install"], shown["run"]))
    for language in LANGUAGES:
        name = f"guide-{language}"
        guide = (GUIDES / f"worker-{language}.md").read_text().replace("charge-card", name)
        install, _, start = COMMANDS.findall(guide)
        if language == "java":
            install += "mvn --quiet compile"
        programs.append(WorkerProgram(name, name, dict(FILE.findall(guide)), install, start))
    files = {it.name: it.read_text() for it in (CHECKOUT / "examples/script_worker").iterdir() if it.is_file()}
    programs.append(WorkerProgram("scripts", "script:javascript", files, "npm ci", ". ./cluster.env\nnode worker.mjs"))
    shop = f". ./cluster.env\nPYTHONPATH={CHECKOUT} {sys.executable} -m examples.order_fulfilment --folder shop work"
    return [*programs, WorkerProgram("shop", "refund-payment", {}, "", shop)]
