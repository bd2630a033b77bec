"""A simple kopf operator that creates a tenant's objects for each custom resource.

    kopf run -m tools.bench.k8s_sides.kopf_operator --standalone --all-namespaces

It applies the same objects with the bare client, which is cheaper than the approach in kopf's own examples. It posts
no events and has the same concurrency as the bare client.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import kopf

from tools.bench.k8s_sides.bare import THREADS, BareClient
from tools.bench.k8s_sides.peers import GROUP, PLURAL, TEMPLATE_VARIABLE, VERSION


@kopf.on.startup()
def configure(settings: kopf.OperatorSettings, memo: kopf.Memo, **_: Any) -> None:
    """Match the bare client's concurrency and create one shared client."""
    settings.execution.max_workers = THREADS
    settings.posting.enabled = False
    memo.bare = BareClient(Path(os.environ["KUBECONFIG"]), Path(os.environ[TEMPLATE_VARIABLE]))


@kopf.on.create(GROUP, VERSION, PLURAL)
def create(name: str, memo: kopf.Memo, **_: Any) -> None:
    """Create the objects of the tenant that the resource is named after."""
    memo.bare.apply(name)
