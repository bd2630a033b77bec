"""Settings from the environment. A misspelt variable prevents startup instead of being ignored."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
from cryptography.fernet import Fernet
from django.core.exceptions import ImproperlyConfigured

from config.env import Environment
from flowplane_client.environment import VARIABLES


def environment(**variables: str) -> Environment:
    return Environment({f"FLOWPLANE_{name}": value for name, value in variables.items()})


def test_a_variable_is_read() -> None:
    assert environment(NAME="value").text("NAME") == "value"


def test_each_region_may_have_an_address() -> None:
    found = environment(NAME="north=edge:443, eu-2=10.0.0.7:8443").addresses_by_region("NAME")
    assert found == {"north": ("edge", 443), "eu-2": ("10.0.0.7", 8443)}


@pytest.mark.parametrize("text", ["edge:443", "north=edge", "north=edge:65536", "north=https://a:1", "a=b:1,a=c:1"])
def test_a_malformed_address_of_a_region_is_refused(text: str) -> None:
    with pytest.raises(ImproperlyConfigured, match="such as north=edge:443"):
        environment(NAME=text).addresses_by_region("NAME")


def test_a_file_may_hold_the_value(tmp_path: Path) -> None:
    secret = tmp_path / "secret"
    secret.write_text("  value\n")
    assert environment(NAME_FILE=str(secret)).text("NAME") == "value"


@pytest.mark.parametrize("variables", [{}, {"NAME": ""}])
def test_missing_variable_is_reported(variables: dict[str, str]) -> None:
    with pytest.raises(ImproperlyConfigured, match="FLOWPLANE_NAME is not set"):
        environment(**variables).text("NAME")


def test_files_saved_on_windows_are_read_or_reported(tmp_path):
    file = tmp_path / "value"
    env = environment(NAME_FILE=str(file), CREDENTIAL_PEPPER_FILE=str(file))
    file.write_text("value\r\n", encoding="utf-8-sig")
    assert (env.text("NAME"), env.text("CREDENTIAL_PEPPER")) == ("value", "\ufeffvalue")
    file.write_text("value", encoding="utf-16")
    with pytest.raises(ImproperlyConfigured, match="FLOWPLANE_NAME_FILE names a file that is not UTF-8"):
        env.text("NAME")


def test_missing_variable_uses_the_default() -> None:
    assert environment().text("NAME", "default") == "default"


def test_setting_a_variable_and_its_file_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(ImproperlyConfigured, match="both set"):
        environment(NAME="value", NAME_FILE=str(tmp_path)).text("NAME")


def test_unreadable_file_is_reported_with_its_variable(tmp_path: Path) -> None:
    with pytest.raises(ImproperlyConfigured, match="FLOWPLANE_NAME_FILE names a file that cannot be read"):
        environment(NAME_FILE=str(tmp_path / "absent")).text("NAME")
    (tmp_path / "empty").touch()
    with pytest.raises(ImproperlyConfigured, match="empty file"):
        environment(NAME_FILE=str(tmp_path / "empty")).text("NAME")


def test_obsolete_setting_is_accepted_and_listed_but_never_read() -> None:
    env = environment(OLD="x", OLDER_FILE="/absent")
    assert env.accept_without_effect("OLD", "OLDER", "OLDEST") == ["FLOWPLANE_OLD", "FLOWPLANE_OLDER_FILE"]
    env.refuse_unknown()


def test_address_list_is_parsed() -> None:
    env = environment(URLS="https://a.example/, http://b.example", BAD="https://a.example,b.example")
    assert env.web_addresses("URLS") == ("https://a.example", "http://b.example")
    assert env.web_addresses("NONE") == ()
    with pytest.raises(ImproperlyConfigured, match="separated by commas"):
        env.web_addresses("BAD")


def test_grouped_variables_must_be_set_together() -> None:
    assert environment().all_or_none("KEY", "SECRET") is None
    assert environment(KEY="k", SECRET="s").all_or_none("KEY", "SECRET") == {"KEY": "k", "SECRET": "s"}
    with pytest.raises(ImproperlyConfigured, match="FLOWPLANE_SECRET must be set too, because FLOWPLANE_KEY is"):
        environment(KEY="k").all_or_none("KEY", "SECRET")


def test_unknown_variable_is_reported() -> None:
    env = environment(NAME="value", NAEM="value")
    env.text("NAME")
    with pytest.raises(ImproperlyConfigured, match="FLOWPLANE_NAEM"):
        env.refuse_unknown()


def test_the_variables_of_flowctl_are_ignored() -> None:
    with pytest.raises(ImproperlyConfigured, match=r"^FLOWPLANE_OTHER: "):
        Environment(dict.fromkeys([*VARIABLES, "FLOWPLANE_OTHER"], "set")).refuse_unknown()


def test_variables_without_the_prefix_are_ignored() -> None:
    Environment({"PATH": "/bin", "FLOWPLANEX": "1"}).refuse_unknown()


@pytest.mark.parametrize("value", ["-1", "many", "1.5"])
def test_a_number_is_a_whole_number(value: str) -> None:
    assert environment(SECONDS="7").number("SECONDS") == 7
    with pytest.raises(ImproperlyConfigured, match="whole number"):
        environment(SECONDS=value).number("SECONDS")


def test_an_optional_number_may_be_absent() -> None:
    assert environment().optional_number("SECONDS") is None
    assert environment(SECONDS="7").optional_number("SECONDS") == 7


def test_value_must_be_an_allowed_choice() -> None:
    assert environment(FORMAT="json").one_of("FORMAT", ("text", "json")) == "json"
    with pytest.raises(ImproperlyConfigured, match="one of: text, json"):
        environment(FORMAT="xml").one_of("FORMAT", ("text", "json"))


@pytest.mark.parametrize("value", ["EURO", "€", "XAU"])
def test_a_currency_is_a_code_of_iso_4217(value: str) -> None:
    assert environment(CURRENCY="chf").currency("CURRENCY", "EUR") == "CHF"
    with pytest.raises(ImproperlyConfigured, match="three letters"):
        environment(CURRENCY=value).currency("CURRENCY", "EUR")


def test_a_flag_is_on_or_off() -> None:
    assert environment(MFA="off").flag("MFA", "on") is False
    with pytest.raises(ImproperlyConfigured, match="on, off"):
        environment(MFA="true").flag("MFA", "on")


@pytest.mark.parametrize("value", ["101", "-1", "0.1", "all"])
def test_a_percentage_may_have_its_sign(value: str) -> None:
    assert environment(SHARE="10 %").percent("SHARE", 100) == 10
    with pytest.raises(ImproperlyConfigured, match="from 0 to 100"):
        environment(SHARE=value).percent("SHARE", 100)


@pytest.mark.parametrize("value", ["26500", "26999-26500", "80-90", "65000-65536", "a-b"])
def test_port_range_is_inclusive(value: str) -> None:
    assert environment(PORTS="26500-26501").port_range("PORTS", "1-2") == range(26500, 26502)
    with pytest.raises(ImproperlyConfigured, match="range of ports"):
        environment(PORTS=value).port_range("PORTS", "1-2")


@pytest.mark.parametrize(
    "value", ["https://flowplane.example", "http://127.0.0.1:8000/", "https://flowplane.example/a/"]
)
def test_trailing_slash_is_stripped(value: str) -> None:
    assert environment(URL=value).web_address("URL") == value.rstrip("/")


@pytest.mark.parametrize(
    "value",
    [
        "flowplane.example",
        "//flowplane.example",
        "https://",
        "https:///path",
        "https://:8000",
        "https://flowplane.example:port",
        "https://flowplane.example:0",
        "https://flowplane.example/?a=b",
        "HTTPS://flowplane.example",
        "ftp://flowplane.example",
        "https://[::1",
    ],
)
def test_an_address_has_a_scheme_and_a_host(value: str) -> None:
    with pytest.raises(ImproperlyConfigured, match=r"FLOWPLANE_URL is .* must be an address"):
        environment(URL=value).web_address("URL")


def test_error_does_not_quote_an_address_with_a_password():
    with pytest.raises(ImproperlyConfigured, match="without a user or password") as error:
        environment(URL="https://key:can/ary@s3.example").web_address("URL")
    assert "ary" not in str(error.value)


def test_network_list_is_parsed():
    networks = environment(PROXIES="127.0.0.1, 10.1.2.3/8\nfd00::/8,").networks("PROXIES")
    assert [str(network) for network in networks] == ["127.0.0.1/32", "10.0.0.0/8", "fd00::/8"]
    with pytest.raises(ImproperlyConfigured, match="must be IP addresses or networks"):
        environment(PROXIES="nginx").networks("PROXIES")


def test_a_program_is_the_absolute_path_of_an_executable_file() -> None:
    assert (environment(SERVER="/bin/sh").program("SERVER"), environment().program("SERVER")) == ("/bin/sh", "")
    for wrong in ("sh", "/bin", "/etc/passwd", "/missing"):
        with pytest.raises(ImproperlyConfigured, match="must be the absolute path of an executable file"):
            environment(SERVER=wrong).program("SERVER")


def test_master_keys_are_fernet_keys() -> None:
    keys = (Fernet.generate_key().decode(), Fernet.generate_key().decode())
    assert environment(KEYS=f"{keys[0]}, {keys[1]}").fernet_keys("KEYS") == keys


@pytest.mark.parametrize("invalid", ["not-a-key", "{key},", "{key},c2hvcnQ=", "ключ"])
def test_invalid_key_is_rejected_without_quoting_it(invalid: str) -> None:
    key = Fernet.generate_key().decode()
    with pytest.raises(ImproperlyConfigured, match="FLOWPLANE_KEYS must be Fernet keys") as error:
        environment(KEYS=invalid.format(key=key)).fernet_keys("KEYS")
    assert key not in str(error.value)


@pytest.mark.parametrize("name", ["MASTER_KEYS", "PUBLIC_URL", "API_URL", "BROKER_URL"])
def test_invalid_setting_prevents_startup_and_is_named(name: str) -> None:
    variables = {key: value for key, value in os.environ.items() if key != f"FLOWPLANE_{name}_FILE"}
    start = subprocess.run(
        [sys.executable, "manage.py", "bootstrap"],
        env={**variables, f"FLOWPLANE_{name}": "wrong"},
        cwd=Path(__file__).parents[2],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert start.returncode != 0
    assert start.stderr.startswith(f"ImproperlyConfigured: FLOWPLANE_{name} ")
