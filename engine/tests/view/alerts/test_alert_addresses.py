"""Where a webhook may lead. Nothing here connects."""

import pytest

from flowplane_shared.addresses import is_allowed, parse_url

PUBLIC = "1.1.1.1 100.63.255.255 100.128.0.0 172.32.0.1 223.255.255.254 2606:4700::1 ::ffff:1.1.1.1 64:ff9b::1.1.1.1"
NOT_PUBLIC = """
0.0.0.0 127.0.0.1 127.255.0.1 10.0.0.1 172.31.255.255 192.168.1.1 100.64.0.1 100.100.100.200 169.254.169.254
168.63.129.16 192.0.0.192 198.18.0.1 203.0.113.1 224.0.0.1 240.0.0.1 255.255.255.255
:: ::1 fe80::1 fe80::1%eth0 fec0::1 fd00:ec2::254 ff02::1 2001:db8::1 ::1.1.1.1 ::ffff:127.0.0.1 ::ffff:169.254.169.254
::ffff:0:10.0.0.1 64:ff9b::10.0.0.1 64:ff9b::169.254.169.254 64:ff9b:1::1.1.1.1 2002:7f00:1:: 2001:0:101:101::f5ff:fffe
"""


def test_only_public_addresses_are_allowed():
    assert [address for address in f"{PUBLIC} {NOT_PUBLIC}".split() if is_allowed(address)] == PUBLIC.split()


def test_an_operator_allows_exactly_the_named_networks():
    addresses = ["10.1.2.3", "::ffff:10.1.2.3", "fd01::1", "10.2.0.1", "fd02::1", "64:ff9b::10.1.2.3", "127.0.0.1"]
    assert [address for address in addresses if is_allowed(address, ["10.1.0.0/16", "fd01::/64"])] == addresses[:3]


@pytest.mark.parametrize(
    ("url", "authority", "path"),
    [
        ("https://Hooks.Example.com", "hooks.example.com", "/"),
        ("https://example.com:443/a/b@c?d=%20", "example.com", "/a/b@c?d=%20"),
        ("https://[2001:db8::1]:8443?a", "[2001:db8::1]:8443", "/?a"),
    ],
)
def test_a_url_is_split(url, authority, path):
    assert (parse_url(url).authority, parse_url(url).path) == (authority, path)


@pytest.mark.parametrize(
    ("words", "urls"),
    [
        ("https://", ["http://example.com/secret", "example.com/secret", "file:///secret"]),
        ("no user", ["https://me:secret@example.com", "https://example.com/#secret"]),
        ("ASCII", ["", "https://bücher.example", "https://example.com/\r\nsecret: 1", "https://a.example\\@b.example"]),
        ("host or port", ["https:///secret", "https://example.com:0", "https://example.com:secret", "https://[::1"]),
        ("host or port", ["https://2130706433", "https://0x7f.1", "https://127.1", "https://[fe80::1%25eth0]"]),
        ("host or port", ["https://a..example", f"https://{'a' * 64}.example", "https://example.com:65536"]),
    ],
)
def test_a_wrong_url_is_refused_without_repeating_it(words, urls):
    for url in urls:
        with pytest.raises(ValueError, match=words) as refusal:
            parse_url(url)
        assert "secret" not in str(refusal.value)
