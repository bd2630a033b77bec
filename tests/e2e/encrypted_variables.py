"""The view's journey with values that a client has encrypted. It runs the two programs of the manual as they are."""

import base64
import json
import re
import secrets
import socket
import subprocess
import sys
from contextlib import contextmanager

from playwright.sync_api import expect

from embedded.http_client import wait_for
from embedded.setup import CHECKOUT
from tools.scratch import free_port

KEY = b"\xfb\xff" + secrets.token_bytes(30)  # base64 and base64url spell this beginning differently
ENVIRONMENT = {"VARIABLES_KEY": KEY.hex(), "PYTHONUTF8": "1"}
SECRET = "<img src=x> Müller"
URL_SAFE_KEY = base64.urlsafe_b64encode(KEY).decode().rstrip("=")
SPELLINGS = (
    f" {base64.b64encode(KEY).decode()} ",
    URL_SAFE_KEY,
    KEY.hex(" ").upper(),
    json.dumps({"kty": "oct", "kid": "orders-1", "k": URL_SAFE_KEY}),
)


def decode_variables(ada, checker, shop, cluster, folder, refresh):
    page, requests = ada.page, []
    envelope = encrypt_as_documented(folder)
    key = shop.start("labels", postcode="20457", holder=envelope, card={"holder": envelope, "number": 2**60 + 1})
    path = f"{cluster}/view/instances/{key}"
    wait_for(lambda: page.request.get(ada.public_url + path).ok or None, seconds=60, what="The instance")
    ada.open(path)
    page.on("request", lambda request: requests.append(f"{request.url} {request.headers} {request.post_data}"))
    holder = page.locator("[data-name=holder] .decoded")
    expect(holder).to_have_text("This value is encrypted with the key “orders-1”.")
    page.get_by_text("Decode encrypted values").click()
    assert_wrong_keys_are_explained(page, holder)
    checker.check()
    for spelling in SPELLINGS:
        page.get_by_role("button", name="Forget keys").click()
        expect(holder).to_contain_text("is encrypted with")
        use_key(page, spelling)
        expect(holder).to_contain_text(SECRET)
    expect(page.locator("[data-name=card] .decoded")).to_contain_text(f'"{SECRET}", "number": {2**60 + 1}')
    refresh(page, "#variables")
    assert SECRET in holder.inner_text()
    checker.check()

    page.get_by_role("link", name="Change holder").click()
    expect(page.get_by_label("Value")).to_have_value(f'"{envelope}"')
    page.get_by_role("button", name="Set variable").click()
    expect(holder).to_contain_text(SECRET)
    page.get_by_text("Decode encrypted values").click()
    page.get_by_role("button", name="Forget keys").click()
    expect(holder).to_contain_text("is encrypted with")
    assert not re.search(f"ller|{KEY.hex()[8:]}|{re.escape(URL_SAFE_KEY[4:12])}", "".join(requests))
    decode_through_endpoint(ada, checker, holder, folder, refresh)


def encrypt_as_documented(folder):
    programs = re.findall(
        r"```python\n(.*?)```", (CHECKOUT / "docs/build/encrypted-variables.md").read_text(), re.DOTALL
    )
    for name, program in zip(("encryption.py", "decoder.py"), programs, strict=True):
        (folder / name).write_text(program)
    command = [sys.executable, "-c", f"from encryption import encrypt; print(encrypt({SECRET!a}))"]
    return subprocess.check_output(command, cwd=folder, env=ENVIRONMENT, text=True).strip()


def use_key(page, text):
    page.get_by_label("Key", exact=True).fill(text)
    page.keyboard.press("Enter")


def assert_wrong_keys_are_explained(page, holder):
    for text, sentence in (("my password!", "This is not a key"), (KEY[:16].hex(), "This key has 16 bytes")):
        use_key(page, text)
        expect(page.locator("#decoding-status")).to_contain_text(sentence)
    use_key(page, secrets.token_hex(32))
    expect(holder).to_contain_text("Your key cannot decrypt this value. The value needs the key “orders-1”")


def decode_through_endpoint(ada, checker, holder, folder, refresh):
    page, port = ada.page, free_port()
    known_errors = len(ada.errors)
    page.get_by_role("link", name="Use an endpoint of your own").click()
    page.get_by_label("Endpoint").fill(f"127.0.0.1:{port}")
    checker.check()
    page.get_by_role("button", name="Save endpoint").click()
    expect(page.locator("#decoding-status")).to_contain_text("The decoding endpoint is not responding")
    with running_decoder(folder, port, ada.public_url):
        expect(holder).to_contain_text(SECRET)
    expect(page.locator("#decoding-status")).to_be_empty()
    expect(page.locator("[data-name=postcode] .decoded")).to_be_empty()
    refresh(page, "#variables")
    assert SECRET in holder.inner_text()
    page.get_by_text("Decode encrypted values").click()
    page.get_by_role("link", name="Change the endpoint").click()
    page.get_by_label("Endpoint").fill("")
    page.get_by_role("button", name="Save endpoint").click()
    expect(holder).to_contain_text("is encrypted with")
    expected = re.compile(f"requests http://127.0.0.1:{port}|ERR_CONNECTION_REFUSED")
    ada.errors[known_errors:] = [error for error in ada.errors[known_errors:] if not expected.search(error)]


@contextmanager
def running_decoder(folder, port, console):
    def listens():
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0 or None

    with subprocess.Popen([sys.executable, "decoder.py", str(port), console], cwd=folder, env=ENVIRONMENT) as process:
        try:
            wait_for(listens, seconds=60, what="The decoder")
            yield
        finally:
            process.terminate()
