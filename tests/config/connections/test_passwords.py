"""The manual's commands for changing the passwords of PostgreSQL and Redis without an outage."""

import re
import subprocess
from contextlib import suppress

import psycopg
import pytest
import redis

from embedded.database import superuser_address
from embedded.home import locate
from embedded.http_client import wait_for
from embedded.installing.programs import REDIS, provide_program
from embedded.setup import CHECKOUT
from tools.scratch import free_port

pytestmark = pytest.mark.product

PAGE = (CHECKOUT / "docs/admin/keys.md").read_text()


@pytest.fixture
def second_login(home):
    def connect():
        with suppress(psycopg.OperationalError):
            return psycopg.connect(
                host=str(home.postgres), dbname="flowplane", user="flowplane_app_next", password="TEMPORARY"
            )

    rules = home.database_folder / "pg_hba.conf"
    original = rules.read_text()
    with psycopg.connect(superuser_address(home), autocommit=True) as administrator:
        administrator.execute(re.search("```sql\n(.*?)```", PAGE, re.DOTALL)[1])
        rules.write_text(f"local all flowplane_app_next scram-sha-256\n{original}")
        administrator.execute("SELECT pg_reload_conf()")
        with wait_for(connect, seconds=60, what="The second login") as connection:
            yield connection
        rules.write_text(original)
        administrator.execute("DROP ROLE flowplane_app_next")


def test_the_second_login_acts_as_the_web_role(second_login):
    with second_login.transaction():
        second_login.execute("SET LOCAL ROLE flowplane_system")

    assert second_login.execute("SELECT current_user").fetchone() == ("flowplane_app",)


def test_redis_takes_both_passwords_until_the_old_one_is_removed(tmp_path):
    def send(password, command="PING"):
        with suppress(redis.ConnectionError), redis.Redis.from_url(f"redis://:{password}@127.0.0.1:{port}") as client:
            return client.execute_command(*command.split())

    port = free_port()
    add, remove = re.findall("`(ACL SETUSER .*?)`", PAGE)
    command = [
        provide_program(locate().cache, REDIS),
        "--bind",
        "127.0.0.1",
        "--port",
        str(port),
        "--requirepass",
        "OLD",
    ]
    with subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.DEVNULL) as server:
        try:
            wait_for(lambda: send("OLD", add), seconds=60, what="Redis")
            assert send("OLD")
            assert send("NEW", remove)
            assert send("OLD") is None
        finally:
            server.kill()
