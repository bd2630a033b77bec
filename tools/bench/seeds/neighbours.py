"""Seed the organizations of `tools.bench.neighbours`, and print their tokens and clusters as JSON.

python -m tools.bench.seeds.neighbours SUPERUSER_DSN ENGINE_RELEASE HUNG_PORT CLUSTERS

The measured organization's engine then runs until the input ends. Every other organization gets CLUSTERS hung ones.
"""

from __future__ import annotations

import json
import os
import sys
from pathlib import Path
from uuid import UUID

import django
import psycopg

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings")
django.setup()

from provisioning.models import Cluster, Region  # noqa: E402 - settings first
from tools.bench.api_inside.inputs import make_callers  # noqa: E402
from tools.bench.seeds.organization import fill  # noqa: E402
from tools.bench.seeds.view import running_engine  # noqa: E402

REMOTE_ORGANIZATIONS = 8
_HAND_OVER = (
    "UPDATE tenants_audience SET organization_id = %(organization)s WHERE id = ANY(%(clusters)s)",
    """UPDATE provisioning_cluster SET organization_id = %(organization)s, region_id = %(region)s,
        endpoint_grpc = id || '.localhost:' || %(port)s WHERE id = ANY(%(clusters)s)""",
)
# About 15 MB as CSV, which is more than the sockets buffer.
_AUDIT_TRAIL = """
INSERT INTO tenants_auditevent (id, at, actor_kind, actor_id, actor_label, source_address, request_id, action,
    target_kind, target_id, changes, organization_id)
SELECT gen_random_uuid(), now() - n * interval '1 second', 'person', '', 'person@example.com', '192.0.2.7', '',
    'cluster.update_requested', 'cluster', '', jsonb_build_object('name', jsonb_build_array('', repeat('x', 400))), %s
FROM generate_series(1, 30000) AS n
"""


def main() -> None:
    """Seed and print: first the measured organization, then its neighbour, then those of the unreachable region."""
    dsn, release, port, count = sys.argv[1], Path(sys.argv[2]), sys.argv[3], int(sys.argv[4])
    measured, *others = make_callers(2 + REMOTE_ORGANIZATIONS)
    Region.objects.create(slug="remote", name="Remote", backend="local", domain="remote.localhost")
    with psycopg.connect(dsn) as database:
        fill(database, UUID(measured.organization), 1 + count * len(others))
        healthy, *hung = Cluster.objects.for_organization(UUID(measured.organization))
        seeded = [{"token": measured.token, "clusters": [healthy.pk]}]
        database.execute("SET session_replication_role = replica")
        for number, caller in enumerate(others):
            clusters = [row.pk for row in hung[number :: len(others)]]
            region = "remote" if number else "local"
            values = {"organization": caller.organization, "clusters": clusters, "region": region, "port": port}
            for statement in _HAND_OVER:
                database.execute(statement, values)
            seeded.append({"token": caller.token, "clusters": clusters})
        database.execute(_AUDIT_TRAIL, [others[0].organization])
        database.execute("ANALYZE")
    with running_engine(release, healthy):
        print(json.dumps(seeded, default=str), flush=True)
        sys.stdin.read()


if __name__ == "__main__":
    main()
