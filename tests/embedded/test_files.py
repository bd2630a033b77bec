from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from embedded.errors import SetupError
from embedded.files import digest, file_lock, write_atomically

if TYPE_CHECKING:
    from pathlib import Path


def test_failed_write_keeps_the_old_file_and_leaves_no_temporary_file(tmp_path: Path) -> None:
    path = tmp_path / "file"
    write_atomically(path, "old")
    with pytest.raises(UnicodeEncodeError):
        write_atomically(path, "new \ud800")
    assert path.read_text() == "old"
    assert list(tmp_path.iterdir()) == [path]


def test_written_file_has_the_requested_mode(tmp_path: Path) -> None:
    write_atomically(tmp_path / "secret", "x", mode=0o600)
    assert (tmp_path / "secret").stat().st_mode & 0o777 == 0o600


def test_second_lock_holder_gets_the_busy_message(tmp_path: Path) -> None:
    with (
        file_lock(tmp_path / "lock", "taken"),
        pytest.raises(SetupError, match="taken"),
        file_lock(tmp_path / "lock", "taken"),
    ):
        pass


def test_lock_is_released_after_the_block(tmp_path: Path) -> None:
    with file_lock(tmp_path, "taken"):
        pass
    with file_lock(tmp_path, "taken"):
        pass


def test_digest_depends_on_part_boundaries() -> None:
    assert digest(b"ab", b"c") != digest(b"a", b"bc")
