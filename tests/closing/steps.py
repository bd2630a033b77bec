"""Steps of a closure, and a search through the whole database."""

import csv
import io
import json
from io import StringIO
from zipfile import ZipFile

from django.db import connection
from django.db.models.functions import Now

from provisioning.models import Cluster
from provisioning.reconciler.periodic import clean_up_regions, clean_up_store
from tenants.models import Closure, Organization
from tests.conftest import web_role
from tests.periodic_jobs import run_jobs
from tests.provisioning.helpers import reconcile_until_idle

ORGANIZATION, ACCOUNT = "/api/v1/organizations/current", "/api/v1/me"
_COLUMNS = "SELECT table_name, column_name FROM information_schema.columns WHERE table_schema = 'public'"


def close(client, prefix, name):
    return client.post(f"{prefix}/closure", {"typed_name": name}, format="json")


def end_windows():
    Closure.objects.update(undo_until=Now())
    Organization.objects.exclude(closes_at=None).update(closes_at=Now())


def advance():
    Closure.objects.filter(completed_at=None).update(due_at=Now())
    run_jobs("closures")


def run_all():
    """Run the clock process and the workers for as long as a closure needs them, and return the latest."""
    advance()
    for cluster in Cluster.objects.live():
        reconcile_until_idle(cluster, limit=8)
    clean_up_regions()
    clean_up_store()
    advance()
    connection.check_constraints()
    return Closure.objects.latest("created_at")


def search(cursor, *texts):
    """Return the columns, of any table and type, in which one of these texts appears."""
    cursor.execute(_COLUMNS)
    columns = {}
    for table, column in cursor.fetchall():
        columns.setdefault(table, []).append(column)
    found = set()
    for table, names in columns.items():
        checks = ", ".join(f'bool_or("{name}"::text ILIKE ANY(%(texts)s))' for name in names)
        cursor.execute(f"SELECT {checks} FROM {table}", {"texts": [f"%{text}%" for text in texts]})
        found |= {f"{table}.{name}" for name, has_it in zip(names, cursor.fetchone(), strict=True) if has_it}
    return found


def columns_with(*texts):
    with connection.cursor() as cursor:
        return search(cursor, *texts)


def unzip(content):
    with ZipFile(io.BytesIO(content)) as archive:
        return {
            name.removesuffix(".jsonl"): [json.loads(line) for line in archive.read(name).splitlines()]
            if name.endswith(".jsonl")
            else archive.read(name)
            for name in archive.namelist()
        }


def read_download(response):
    """Read it as the web process sends it: with its role, after the request's scope has ended."""
    assert (response.status_code, response.streaming, response["Cache-Control"]) == (200, True, "no-store")
    with web_role():
        if response["Content-Type"].startswith("text/csv"):
            return list(csv.DictReader(StringIO(response.getvalue().decode("utf-8-sig"), newline="")))
        return unzip(response.getvalue())
