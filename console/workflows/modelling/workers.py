"""A program to begin with, for the worker of any job type."""

from __future__ import annotations

import json
from dataclasses import replace

from django.http import HttpResponse
from django.views.decorators.http import require_GET

from console.samples import SAMPLES, Sample, SampleFile
from console.workflows.page import ViewPage, view_page

_PROGRAMS = {"python": "worker.py", "java": "Worker.java", "node": "worker.mjs", "go": "worker.go"}


@require_GET
@view_page()
def worker_code(page: ViewPage) -> HttpResponse:
    """Show a worker in each language."""
    job_type = page.request.GET.get("type", "")
    workers = [_make_worker(it, job_type) for it in SAMPLES if it.slug in _PROGRAMS]
    return page.render("worker_code", {"job_type": job_type, "samples": workers})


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
        "run": replace(sample, start=start).run,
    }
