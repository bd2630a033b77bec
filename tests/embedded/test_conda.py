"""Locking and installing, from a channel on loopback."""

import hashlib
import json
import shutil
import sys
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from embedded.accounts import service_account
from embedded.errors import SetupError
from embedded.installing import conda
from embedded.processes import run
from tests.embedded.helpers import write_script


def publish(mirror, greeting):
    """Put the package `hello` into the mirror's channel, for all platforms."""
    source = mirror / "source"
    for name in ("bin", "info"):
        (source / name).mkdir(parents=True, exist_ok=True)
    write_script(source / "bin/hello", f"echo {greeting}")
    index = {"name": "hello", "version": "1.0", "build": "h0_0", "build_number": 0, "subdir": "noarch"}
    (source / "info/index.json").write_text(json.dumps(index))
    (source / "info/files").write_text("bin/hello\n")
    archive = Path(shutil.make_archive(mirror / "conda-forge/noarch/hello-1.0-h0_0", "bztar", source))
    packages = {archive.name: index | {"sha256": hashlib.sha256(archive.read_bytes()).hexdigest()}}
    archive.with_name("repodata.json").write_text(json.dumps({"packages": packages}))


@pytest.fixture
def lock(tmp_path, monkeypatch):
    publish(tmp_path, "hello")
    (tmp_path / "programs.in").write_text("greeter hello 1.*\n")
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path)) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        monkeypatch.setenv("CONDA_CHANNEL_ALIAS", f"http://127.0.0.1:{server.server_port}/")
        monkeypatch.setenv("RATTLER_CACHE_DIR", str(tmp_path / "cache"))
        monkeypatch.setenv("NO_PROXY", "127.0.0.1")
        run(
            [sys.executable, "-m", "embedded.installing.conda_forge", "lock", tmp_path / "programs.lock"],
            purpose="Locking",
        )
        yield tmp_path / "programs.lock"
        server.shutdown()


def test_a_program_is_locked_for_both_platforms_and_installed_once(lock, folder):
    assert {package.platform for package in conda.read_lock(lock)} == {"linux-64", "linux-aarch64"}
    (folder / "greeter/.unfinished-killed").mkdir(parents=True)

    prefix = conda.provide_prefix(folder, "greeter", lock)

    assert run([prefix / "bin/hello"], purpose="Greeting", cwd=folder, account=service_account()) == "hello\n"
    assert list(prefix.parent.iterdir()) == [prefix]
    shutil.rmtree(lock.parent / "conda-forge")
    assert conda.provide_prefix(folder, "greeter", lock) == prefix


def test_a_package_with_another_hash_is_refused(lock, folder):
    publish(lock.parent, "changed")
    with pytest.raises(SetupError, match=r"(?s)hash.*CONDA_CHANNEL_ALIAS"):
        conda.provide_prefix(folder, "greeter", lock)
    assert list((folder / "greeter").iterdir()) == []


def test_a_program_that_is_not_locked_names_the_remedy(folder):
    with pytest.raises(SetupError, match="make lock-programs"):
        conda.provide_prefix(folder, "greeter")


def test_a_mirror_without_a_scheme_is_refused(lock, folder, monkeypatch):
    monkeypatch.setenv("CONDA_CHANNEL_ALIAS", "127.0.0.1:1")
    with pytest.raises(SetupError, match="Output:\nCONDA_CHANNEL_ALIAS must be a URL"):
        conda.provide_prefix(folder, "greeter", lock)
