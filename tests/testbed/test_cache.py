from __future__ import annotations

import os
from pathlib import Path

import pytest

from tools.testbed.cache import build_cached, drop_superseded, read_files


def test_same_inputs_are_built_once(tmp_path: Path) -> None:
    builds: list[Path] = []
    first = build_cached(tmp_path, "thing", [b"a", b"b"], builds.append)
    assert build_cached(tmp_path, "thing", [b"a", b"b"], builds.append) == first
    assert build_cached(tmp_path, "thing", [b"a", b"c"], builds.append) != first
    assert len(builds) == 2


def test_failed_build_leaves_nothing_behind(tmp_path: Path) -> None:
    def fail(folder: Path) -> None:
        (folder / "half").touch()
        (folder / "half").chmod(0o400)
        raise OSError("the disk is full")

    with pytest.raises(OSError, match="full"):
        build_cached(tmp_path, "thing", [b"a"], fail)
    assert not list((tmp_path / "testbed").iterdir())


def test_renaming_a_file_changes_the_inputs(tmp_path: Path) -> None:
    (tmp_path / "one").write_text("same")
    before = read_files(tmp_path)
    (tmp_path / "one").rename(tmp_path / "two")
    assert read_files(tmp_path) != before


def test_only_old_versions_of_the_same_folder_are_dropped(tmp_path: Path) -> None:
    for name in ("engine-images-used", "engine-images-old", "programs-old"):
        (tmp_path / name).mkdir()
        os.utime(tmp_path / name, (0, 0))
    (tmp_path / "engine-images-recent").mkdir()

    drop_superseded(tmp_path / "engine-images-used")

    assert {path.name for path in tmp_path.iterdir()} == {"engine-images-used", "engine-images-recent", "programs-old"}
