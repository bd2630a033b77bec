from __future__ import annotations

from pathlib import Path

import pytest

from testbed.shelf import files_below, keep


def test_same_inputs_are_built_once(tmp_path: Path) -> None:
    builds: list[Path] = []
    first = keep(tmp_path, "thing", [b"a", b"b"], builds.append)
    assert keep(tmp_path, "thing", [b"a", b"b"], builds.append) == first
    assert keep(tmp_path, "thing", [b"a", b"c"], builds.append) != first
    assert len(builds) == 2


def test_failed_build_leaves_nothing_behind(tmp_path: Path) -> None:
    def fail(folder: Path) -> None:
        (folder / "half").touch()
        (folder / "half").chmod(0o400)
        raise OSError("the disk is full")

    with pytest.raises(OSError, match="full"):
        keep(tmp_path, "thing", [b"a"], fail)
    assert not list((tmp_path / "testbed").iterdir())


def test_renaming_a_file_changes_the_inputs(tmp_path: Path) -> None:
    (tmp_path / "one").write_text("same")
    before = files_below(tmp_path)
    (tmp_path / "one").rename(tmp_path / "two")
    assert files_below(tmp_path) != before
