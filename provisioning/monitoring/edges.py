"""Watches the regions' edges, through which all clients connect. No watch of a region reports a broken one."""

from __future__ import annotations

import re
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from typing import NamedTuple
from uuid import UUID

import urllib3
from django.conf import settings
from django.db.models import Q, Window
from django.db.models.functions import Now, Random, RowNumber

from provisioning import trust, workqueue
from provisioning.backends.engine.endpoint import find_client_failure
from provisioning.models import Cluster
from provisioning.models.condition_filters import IS_UNAVAILABLE
from provisioning.monitoring import kept
from provisioning.monitoring.operator_alerts import EDGE_FIGURES, expected_to_serve

PROBES_PER_REGION = 3
# Clusters' shares shrink as an edge fills, and are down to their minimum at three quarters.
CROWDED_SHARE = 0.5
FULL_SHARE = 0.98
# Each run asks one of an edge's pods, so a refusal at another pod may be seen only some runs later.
REFUSALS_SHOWN = timedelta(minutes=2)
_RECENT_REFUSAL_SECONDS = 60
_REFUSAL = re.compile(r"([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}):([0-9]{1,12});")
_TIMEOUT_SECONDS = 3.0


class EdgeLoad(NamedTuple):
    """One pod's share of its connections in use, and how many it has refused in about five minutes."""

    used_share: float
    refused: int
    # The waker does not answer, or reports that it cannot wake a cluster.
    lacks_waker: bool
    # The clusters whose clients it has just refused.
    refused_clusters: frozenset[UUID]


def keep_edge_states() -> None:
    """Store which regions' edges are down or crowded, or lack a working waker, and whose clients they refuse."""
    down = {region for region, connected in probe_edges().items() if not any(connected)}
    crowded = set()
    lacks_waker = set()
    for region, address in settings.EDGE_HEALTH.items():
        load = _read_load(*address)
        if load is None or load.used_share >= FULL_SHARE:
            down.add(region)
        elif load.refused or load.used_share > CROWDED_SHARE:
            crowded.add(region)
        if load is not None and load.lacks_waker and _needs_waker(region):
            lacks_waker.add(region)
        if load is not None and load.refused_clusters:
            _record_refusals(region, load.refused_clusters)
    _forget_refusals()
    kept.keep(EDGE_FIGURES, {"down": sorted(down), "crowded": sorted(crowded), "lacks_waker": sorted(lacks_waker)})


def _record_refusals(region_id: str, cluster_ids: frozenset[UUID]) -> None:
    """Each is reconciled again, so that its condition names those who hold its connections now."""
    rows = Cluster.objects.live().filter(region=region_id, pk__in=cluster_ids)
    rows.update(edge_refused_at=Now())
    for cluster_id in rows.values_list("pk", flat=True):
        workqueue.enqueue(cluster_id)


def _forget_refusals() -> None:
    ended = Cluster.objects.filter(edge_refused_at__lt=Now() - REFUSALS_SHOWN)
    for cluster_id in list(ended.values_list("pk", flat=True)):
        ended.filter(pk=cluster_id).update(edge_refused_at=None)
        workqueue.enqueue(cluster_id)


def _needs_waker(region_id: str) -> bool:
    return Cluster.objects.live().filter(Q(sleeps_when_unused=True) | Q(is_asleep=True), region=region_id).exists()


def probe_edges() -> dict[str, list[bool]]:
    """Return whether connections reach a few clusters of each region whose edge this process can reach."""
    if not ((settings.EDGE_CHECK or settings.INTERNAL_EDGES) and trust.read_certificates(settings.CA_CERT_FILE)):
        return {}
    rows = expected_to_serve(Cluster.objects.named()).exclude(IS_UNAVAILABLE).exclude(endpoint_grpc="")
    # A connection would wake a sleeper, and its team would pay for that.
    rows = rows.filter(is_asleep=False)
    if not settings.EDGE_CHECK:
        rows = rows.filter(region__in=list(settings.INTERNAL_EDGES))
    numbered = rows.annotate(place=Window(RowNumber(), partition_by="region", order_by=Random()))
    sample = list(numbered.filter(place__lte=PROBES_PER_REGION).values_list("region", "endpoint_grpc"))
    found = defaultdict(list)
    with ThreadPoolExecutor(12) as threads:
        results = threads.map(lambda pair: _can_connect(*pair), sample)
        for (region_id, _), can_connect in zip(sample, results, strict=True):
            found[region_id].append(can_connect)
    return found


def _can_connect(region_id: str, address: str) -> bool:
    # The clients' own address is the better test, because it includes their DNS and load balancer.
    edge = None if settings.EDGE_CHECK else settings.INTERNAL_EDGES[region_id]
    return not find_client_failure(address, settings.CA_CERT_FILE, edge)


def _read_load(host: str, port: int) -> EdgeLoad | None:
    """Ask whichever pod answers. A load balancer spreads the clients evenly, so one pod stands for all."""
    try:
        with urllib3.HTTPConnectionPool(host, port, timeout=_TIMEOUT_SECONDS, retries=1) as pool:
            figures = pool.request("GET", "/", redirect=False).json()
        used_share = figures["connections"] / figures["limit"]
        # An operator's own proxy may have an earlier configuration, which lists no refusals.
        refusals = _REFUSAL.findall(figures.get("refusals", ""))
        recent = (UUID(name) for name, at in refusals if figures["now"] - int(at) <= _RECENT_REFUSAL_SECONDS)
        return EdgeLoad(used_share, int(figures["refused"]), figures.get("lacks_waker") is True, frozenset(recent))
    except urllib3.exceptions.HTTPError, ValueError, LookupError, TypeError, ZeroDivisionError:
        return None
