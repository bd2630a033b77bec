"""The benchmark of the REST API also runs the code of earlier commits."""

from __future__ import annotations

from embedded.setup import CHECKOUT
from tools.bench.api import choose_settings


def test_each_tree_gets_a_settings_module_that_it_has(tmp_path):
    (tmp_path / "tools/bench").mkdir(parents=True)
    (tmp_path / "tools/bench/bare_settings.py").touch()

    for tree in (tmp_path, CHECKOUT):
        module = choose_settings(tree)["DJANGO_SETTINGS_MODULE"]
        assert (tree / f"{module.replace('.', '/')}.py").exists()
