"""A program to begin with, for the worker of any job type."""

from __future__ import annotations

import json
from contextlib import suppress
from dataclasses import replace

from django.http import HttpResponse
from django.views.decorators.http import require_GET

from common.errors import ControlPlaneError
from console.samples import CAMUNDA7_SAMPLES, SAMPLES, Sample, SampleFile
from console.workflows.page import ViewPage, view_page
from provisioning.domain.releases import Feature

_PROGRAMS = {
    "python": "worker.py",
    "java": "Worker.java",
    "node": "worker.mjs",
    "go": "worker.go",
    "java7": "WorkerCamunda7.java",
    "node7": "worker_camunda7.mjs",
    "python7": "worker_camunda7.py",
}


@require_GET
@view_page()
def worker_code(page: ViewPage) -> HttpResponse:
    """Show a worker in each language."""
    job_type = page.request.GET.get("type", "")
    has_camunda7 = page.can_use(Feature.CAMUNDA7)
    is_topic = has_camunda7 and _is_topic(page, job_type)
    samples = CAMUNDA7_SAMPLES if is_topic else SAMPLES
    workers = [_make_worker(it, job_type) for it in samples if it.slug in _PROGRAMS]
    context = {"job_type": job_type, "samples": workers, "has_camunda7": has_camunda7, "is_topic": is_topic}
    return page.render("worker_code", context)


def _is_topic(page: ViewPage, job_type: str) -> bool:
    """Return whether to show Camunda 7's clients. Unless the reader has chosen, the open jobs decide."""
    if dialect := page.request.GET.get("dialect"):
        return dialect == "camunda7"
    # The code is of use without the history too.
    with suppress(ControlPlaneError):
        return any(it["type"] == job_type and it.get("is_camunda7") for it in page.query("job-types")["items"])
    return False


def _make_worker(sample: Sample, job_type: str) -> dict[str, object]:
    """A worker is installed and started like the sample of its language."""
    program = SampleFile(_PROGRAMS[sample.slug])
    # A JSON string is a valid literal in all four languages.
    text = program.text.replace('"JOB_TYPE"', json.dumps(job_type, ensure_ascii=False))
    start = sample.start.replace("greet", "worker").replace("Greet", "Worker")
    return {
        "slug": sample.slug,
        "title": sample.title,
        "sources": [{"name": program.name, "text": text}, *sample.sources[1:]],
        "install": sample.install.replace("greet", "worker"),
        "run": replace(sample, start=start, prepare="").run,
    }
