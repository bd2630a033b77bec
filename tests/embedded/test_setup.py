from __future__ import annotations

import os
import re
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from embedded.errors import SetupError
from embedded.files import digest
from embedded.setup import CHECKOUT, Tool, find_python, is_current, is_supported, provide_tools
from embedded.wheels import install_wheels
from tests.embedded.helpers import write_script

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        *((f"echo {version}", True) for version in ("3 14 0", "3 15 1", "3 20 0")),
        *((script, False) for script in ("echo 3 11 2", "echo 3 13 9", "exit 127")),
    ],
)
def test_every_python_from_3_14_on_is_supported_if_it_runs(tmp_path: Path, script: str, expected: bool) -> None:
    assert is_supported(write_script(tmp_path / "python3", script)) is expected


def test_an_old_python_finds_the_newest_on_the_path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    old, _, newest = (write_script(tmp_path / f"python3.{minor}", f"echo 3 {minor} 1") for minor in (11, 14, 17))
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(sys, "executable", str(old))
    assert find_python() == newest


@pytest.mark.parametrize(("platform", "way"), [("darwin", "container"), ("win32", "WSL 2")])
@pytest.mark.parametrize("module", ["embedded.setup", "engine.flowplane_engine"])
def test_another_system_gets_one_line_with_what_to_do(platform: str, way: str, module: str) -> None:
    program = f"import ctypes, sys; sys.platform = {platform!r}; sys.modules['fcntl'] = None; import {module}"
    result = subprocess.run([sys.executable, "-c", program], cwd=CHECKOUT, capture_output=True, text=True, check=False)
    (line,) = result.stderr.splitlines()
    assert (result.returncode, way in line) == (1, True)


@pytest.mark.parametrize(("system", "way"), [("", "container"), ("Windows_NT", "WSL 2")])
def test_make_says_so_too(tmp_path: Path, system: str, way: str) -> None:
    write_script(tmp_path / "uname", "echo Darwin")
    env = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "OS": system}
    result = subprocess.run(["make", "help"], cwd=CHECKOUT, env=env, capture_output=True, text=True, check=False)
    assert way in (result.stdout + result.stderr).splitlines()[0]


@pytest.mark.parametrize(
    ("configuration", "uv_status", "installers"),
    [("", 0, ["uv"]), ("", 1, ["uv", "pip"]), ("global.index-url=https://mirror.example", 0, ["pip"])],
)
def test_pip_installs_if_uv_fails_or_would_ignore_its_index(
    tmp_path, monkeypatch, configuration, uv_status, installers
):
    monkeypatch.delenv("UV_DEFAULT_INDEX", raising=False)
    script = f'[ $3 = config ] && echo {configuration} || echo $2 >> "$0.log"; [ $2 = pip ] || exit {uv_status}'
    install_wheels(write_script(tmp_path / "python", script), "a.whl", purpose="Installing")
    assert (tmp_path / "python.log").read_text().split() == installers


def test_without_apt_the_missing_packages_are_named_with_their_reason(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    tools = (Tool("faketime", ("faketime",), "moves a clock"), Tool("npm", ("nodejs", "npm"), "fetches files"))
    with pytest.raises(
        SetupError,
        match=r"Please install faketime nodejs npm and try again \(faketime moves a clock; npm fetches files\)",
    ):
        provide_tools(tools, find_python())


def test_installed_tool_is_not_requested() -> None:
    provide_tools((Tool("sh", ("dash",), "runs scripts"),), find_python())


def test_lock_file_is_current_only_if_the_same_content_was_installed(tmp_path: Path) -> None:
    lock, stamp = tmp_path / "lock", tmp_path / "stamp"
    lock.write_text("a==1")
    assert not is_current(stamp, lock)
    stamp.write_text(digest(b"a==1"))
    assert is_current(stamp, lock)
    lock.write_text("a==2")
    assert not is_current(stamp, lock)


def test_setup_uses_only_the_standard_library() -> None:
    """-S -I: no site-packages, so that an import of an installed wheel fails here as on a fresh machine."""
    program = f"import sys; sys.path.insert(0, {str(CHECKOUT)!r}); import embedded.setup"
    subprocess.run([sys.executable, "-I", "-S", "-c", program], check=True)


def test_lock_files_name_hashes_and_no_download_addresses() -> None:
    locks = [*(CHECKOUT / "requirements").glob("*.txt"), CHECKOUT / "package-lock.json"]
    assert len(locks) == 13
    for lock in locks:
        text = lock.read_text()
        assert "sha256:" in text or "sha512-" in text
        assert '"resolved"' not in text
        assert not [
            line for line in text.splitlines() if "://" in line and "funding" not in line and '"url"' not in line
        ]


def test_failed_setup_prints_a_message_without_a_traceback(tmp_path: Path) -> None:
    env = {**os.environ, "PATH": str(tmp_path), "PYTHONPATH": str(CHECKOUT)}
    argv = [sys.executable, "-m", "embedded.setup", "servers"]
    result = subprocess.run(argv, cwd=tmp_path, env=env, capture_output=True, text=True, check=False)
    assert result.returncode == 1
    # HAProxy is found outside the PATH, so the machine decides whether it is missing.
    assert re.match("Setup stopped. Please install strace (haproxy )?maven openjdk-25-jdk-headless", result.stderr)
    assert "Traceback" not in result.stderr
