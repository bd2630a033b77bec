"""FLOWPLANE_DATABASE_URL has the same meaning as in psql, for every connection."""

import traceback
from contextlib import closing

import certifi
import pytest
from django.core.exceptions import ImproperlyConfigured
from django.db import OperationalError, connections
from django.db.utils import ConnectionHandler

from config.archive import InstallationBackupError
from config.connections.database import read_database_url, to_libpq
from config.recovery.database_server import database_server
from config.recovery.postgres_tools import find_tools
from tests.config.postgres import PROGRAMS
from tools.scratch import free_port


@pytest.fixture
def query(django_db_blocker):
    def run_query(address, statement="SELECT 1"):
        database = read_database_url(f"postgresql://flowplane_app@{address}")
        connection = ConnectionHandler({"default": database})["default"]
        with django_db_blocker.unblock(), closing(connection), connection.cursor() as cursor:
            return cursor.execute(statement).fetchone()[0]

    return run_query


@pytest.fixture
def plain(relay, home):
    return f"127.0.0.1:{relay(home.postgres / '.s.PGSQL.5432')}"


@pytest.mark.parametrize("parameter", ["sslmode=require", "ssl=true", "sslrootcert=system", "sslrootcert={ca}"])
def test_server_without_tls_is_refused_when_tls_is_required(query, plain, home, parameter):
    assert query(f"{plain}/flowplane") == 1
    with pytest.raises(OperationalError, match="SSL was required"):
        query(f"{plain}/flowplane?{parameter.format(ca=home.certificate)}")


def test_the_servers_certificate_is_checked(query, relay, home, tls, monkeypatch):
    def accept(client):
        client.recv(8)  # PostgreSQL's request for TLS
        client.sendall(b"S")
        return tls.wrap_socket(client, server_side=True)

    address = f"127.0.0.1:{relay(home.postgres / '.s.PGSQL.5432', accept)}/flowplane?sslmode=verify-full&sslrootcert="
    assert query(f"{address}{home.certificate}") == 1
    for authorities in (certifi.where(), "system"):
        with pytest.raises(OperationalError, match="certificate verify failed"):
            query(f"{address}{authorities}")
    monkeypatch.setenv("SSL_CERT_FILE", str(home.certificate))
    assert query(f"{address}system") == 1


def test_backup_and_restore_also_require_tls(plain, monkeypatch):
    database = read_database_url(f"postgresql://flowplane_owner@{plain}/flowplane?sslmode=require")
    with (
        pytest.raises(InstallationBackupError, match="SSL"),
        find_tools(PROGRAMS, server_major=16).stream_dump(database, "1-1") as dump,
    ):
        list(dump)
    monkeypatch.setattr(connections["default"], "settings_dict", database)
    with pytest.raises(InstallationBackupError, match="SSL was required"), database_server():
        pass


def test_next_host_is_tried_and_options_are_applied(query, plain):
    address = f"127.0.0.1:{free_port()},{plain}/flowplane?options=-c%20work_mem=7MB"
    assert query(address, "SHOW work_mem") == "7MB"


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("postgres://u:a%2Fb%23@db/f\n", {"password": "a/b#", "host": "db", "dbname": "f", "connect_timeout": "5"}),
        ("postgresql://u@corp:p@s:s[w]+o;r,d 1%@db/f", {"user": "u@corp", "password": "p@s:s[w]+o;r,d 1%"}),
        ("postgresql://u@[::1]:1,b/f", {"host": "::1,b", "port": "1,", "target_session_attrs": "primary"}),
        ("postgresql://db/r&d?user=a;b&password=ssl=1", {"dbname": "r&d", "user": "a;b", "password": "ssl=1"}),
        ("postgresql://db?dbname=a=b&options=-c%20jit=off", {"dbname": "a=b", "options": "-c jit=off"}),
        ("postgresql://%2Frun%2Fpg/f?connect_timeout=9", {"host": "/run/pg", "connect_timeout": "9"}),
        ("postgresql://?dbname=f&user=u@x&password=a+b&port=1", {"user": "u@x", "password": "a+b", "port": "1"}),
    ],
)
def test_common_url_forms_are_parsed(url, expected):
    assert to_libpq(read_database_url(url)).items() >= expected.items()


@pytest.mark.parametrize(
    ("url", "problem"),
    [
        ("postgresql://u:canary/canary@db/f", "write / as %2F"),
        ("postgresql://u:12/canary@db/f", "write / as %2F"),
        ("postgresql://u:canary#canary@db/f", "# as %23"),
        ("postgresql://u:canary?canary@db/f", "as %3F"),
        ("postgresql://u:12/a?canary=b@db/f", "not percent-encoded"),
        ("postgresql://u:canary@db:99999/f", "must look like"),
        ("postgresql://u:canary@db", "names no database"),
        ("jdbc:postgresql://u:canary@db/f", "must start with postgresql://"),
        ("postgresql://u:canary@db/f?sslmode=require&sslmode=disable", "several values"),
        ("postgresql://u:canary%00@db/f", "contains %00"),
        ("postgresql://u:canary@db/f?port=abc", "invalid port"),
        ("postgresql://u:canary@db/f?sslmode", "invalid sslmode"),
        *(
            (f"postgresql://u:canary@db/f{typo}", "inside the database's name")
            for typo in ("&sslmode=require", ";sslmode=require", "/sslmode=require", "%3Fsslmode%3Drequire", "&ssl")
        ),
        ("postgresql://u@db/f&password=canary?connect_timeout=5", "inside the database's name"),
        *(
            (f"postgresql://u:canary@db/f?application_name=a{typo}sslmode=require", "value of application_name")
            for typo in ("?", ";", ",", " ", "%26", "")
        ),
        *((f"postgresql://flowplane_app{typo}canary@db/f", "inside the role's name") for typo in (";", "%3A", " ")),
        ("host=db password=canary", "must start with postgresql://"),
        ("postgresql://u:canary@db/f?sslMode=require", "not supported: sslMode"),
        ("postgresql://u@db/f?sslpassword=canary", "not supported: sslpassword"),
        ("postgresql://u:canary@db/f?sslmode=required", "invalid sslmode"),
        ("postgresql://u:canary@db/f?ssl=true&sslmode=disable", "invalid sslmode"),
        ("postgresql://u:canary@db/f?connect_timeout=5s", "invalid connect_timeout"),
        ("postgresql://u:canary@db/f?sslmode=require&sslrootcert=/absent", "file in sslrootcert"),
    ],
)
def test_error_names_the_variable_and_shows_no_secret(url, problem):
    with pytest.raises(ImproperlyConfigured, match=f"^FLOWPLANE_DATABASE_URL .*{problem}") as error:
        read_database_url(url)
    assert "canary" not in "".join(traceback.format_exception(error.value))
