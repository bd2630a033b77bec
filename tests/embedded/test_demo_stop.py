"""What a running demo says when another terminal stops it."""

from types import SimpleNamespace

import pytest

from embedded import demo, machine
from embedded.home import locate, prepare
from embedded.terminal import Terminal


@pytest.mark.parametrize(("with_state", "words"), [(False, "The state is kept"), (True, "deletes the state")])
def test_it_says_what_becomes_of_its_state(folder, monkeypatch, capsys, with_state, words):
    def interrupt(*_, **__):
        raise KeyboardInterrupt

    home = locate({"FLOWPLANE_HOME": str(folder / "home"), "FLOWPLANE_CACHE": str(folder / "cache")})
    prepare(home)
    monkeypatch.setattr(machine, "stop", interrupt)
    monkeypatch.setattr(demo, "running", lambda *_: machine.take_down(home, None, with_state=with_state))
    with machine.lock_home(home):
        demo._run_demo(SimpleNamespace(home=home), Terminal(), once=False)
    assert words in capsys.readouterr().out
    with machine.lock_home(home):
        assert not machine.is_being_deleted(home)
