"""The control plane and its engines read the outbound proxy's settings alike."""

from flowplane_shared import proxy


def test_the_settings_reach_an_engine_whole_and_hide_the_password():
    given = proxy.Proxy.parse(" http://ann:hid/den#@[fd00::1]:3128/ ", "*.corp.example, 10.0.0.0/8", "hooks.example")
    assert (given.host, given.port, given.credentials) == ("fd00::1", 3128, "ann:hid/den#")
    assert proxy.Proxy.from_variables(given.as_variables()) == given
    assert "hid/den" not in repr(given)
