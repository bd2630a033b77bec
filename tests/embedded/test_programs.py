"""The demo's servers come from the system if they fit, and else from conda-forge."""

from dataclasses import replace

import pytest

from embedded.environment import ServerPorts
from embedded.errors import SetupError
from embedded.home import locate, prepare
from embedded.installing import binaries, conda, programs
from embedded.installing.programs import POSTGRES, RCLONE, REDIS, TOOLS, find_on_system, provide_program, read_version
from embedded.machine import take_down
from embedded.processes import run
from tests.embedded.helpers import write_script


@pytest.fixture
def install(folder, monkeypatch):
    """Return a function that puts programs, which print a version, first on the PATH."""
    monkeypatch.setenv("PATH", str(folder), prepend=":")
    return lambda output, *names: [write_script(folder / name, f"echo '{output}'") for name in names]


@pytest.mark.parametrize("requirement", [POSTGRES, REDIS, RCLONE], ids=str)
def test_the_servers_run_as_the_service_user(requirement):
    assert read_version(provide_program(locate().cache, requirement), requirement) >= requirement.oldest


@pytest.mark.parametrize(
    ("requirement", "name", "output", "is_used"),
    [
        (POSTGRES, "postgres", "postgres (PostgreSQL) 17.6 (Debian 17.6-0+deb13u1)", True),
        (POSTGRES, "postgres", "postgres (PostgreSQL) 15.18", False),
        (programs.postgres_of(16), "postgres", "postgres (PostgreSQL) 17.6", False),
        (REDIS, "redis-server", "Redis server v=7.0.15 sha=00000000:0 malloc=jemalloc-5.3.0", True),
        (REDIS, "valkey-server", "Valkey server v=8.1.1 sha=00000000:0", True),
        (REDIS, "redis-server", "Redis server v=5.0.7", False),
        (RCLONE, "rclone", "rclone v1.60.1-DEV", False),
        (RCLONE, "rclone", "no such command", False),
        (TOOLS["go"], "go", "go version go1.19.8 linux/amd64", False),
        (TOOLS["go"], "go", "go version go1.100.0 linux/amd64", True),
    ],
)
def test_the_systems_program_is_used_if_its_version_fits(install, requirement, name, output, is_used):
    program, *_ = install(output, name, *requirement.companions)
    assert (find_on_system(requirement) == program) is is_used


def test_a_server_without_its_client_programs_is_not_used(install):
    assert find_on_system(POSTGRES) not in install("postgres (PostgreSQL) 17.6", "postgres", "initdb")


@pytest.mark.parametrize(("stored", "used"), [(None, 17), (16, 16), (17, 17), (3, 17)])
def test_a_state_directory_keeps_its_postgresql(install, home, stored, used):
    install("postgres (PostgreSQL) 17.6", "postgres", *POSTGRES.companions)
    if stored:
        home.database_folder.mkdir(parents=True)
        (home.database_folder / "PG_VERSION").write_text(f"{stored}\n")
    chosen = binaries.provide_for_home(replace(home, cache=locate().cache))
    assert read_version(chosen.postgres / "postgres", POSTGRES)[0] == used


def test_every_program_is_locked_by_hash_and_without_an_address():
    packages = conda.read_lock(conda.LOCK)
    assert {each.locked_as for each in (POSTGRES, REDIS, *TOOLS.values())} <= {each.program for each in packages}
    assert {len(bytes.fromhex(each.sha256)) for each in packages} == {32}
    assert "/" not in conda.LOCK.read_text()


@pytest.mark.servers
@pytest.mark.parametrize("name", TOOLS)
def test_the_locked_tools_run(name):
    program = conda.provide_prefix(locate().cache, TOOLS[name].locked_as) / "bin" / name
    assert read_version(program, TOOLS[name]) >= TOOLS[name].oldest


def test_a_broken_program_is_passed_over_and_says_why_when_asked(install):
    (program,) = install("libssl.so.3: cannot open shared object file'; exit '127", "valkey-server")
    assert find_on_system(REDIS) != program
    with pytest.raises(SetupError, match="libssl"):
        read_version(program, REDIS)


@pytest.mark.timeout(60)
def test_an_interrupt_ends_the_downloads(monkeypatch, tmp_path):
    def interrupt(cache):
        raise KeyboardInterrupt

    monkeypatch.setattr(binaries, "provide_program", lambda *_: run(["sleep", "100"], purpose="Downloading"))
    monkeypatch.setattr(binaries, "provide_engine", interrupt)
    with pytest.raises(KeyboardInterrupt):
        binaries.provide_binaries(tmp_path)


def test_stopping_a_demo_installs_nothing(home):
    prepare(home)
    assert take_down(home, ServerPorts(), with_state=True)
    assert not home.root.exists()
    assert list(home.cache.iterdir()) == []
