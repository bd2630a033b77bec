"""The private key of the test backup in this folder. It derives from a public phrase, and the data is fictional."""

from __future__ import annotations

import hashlib

PHRASE = "flowplane, account data of released commits, for tests"
LETTERS = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"


def checksum(values: list[int]) -> int:
    """Return the Bech32 checksum, as defined in BIP 173."""
    check = 1
    for value in values:
        top, check = check >> 25, (check & 0x1FFFFFF) << 5 ^ value
        for bit, generator in enumerate((0x3B6A57B2, 0x26508E6D, 0x1EA119FA, 0x3D4233DD, 0x2A1462B3)):
            check ^= generator if top >> bit & 1 else 0
    return check


def bech32(prefix: str, data: bytes) -> str:
    bits = int.from_bytes(data, "big") << (-8 * len(data) % 5)
    count = -(-8 * len(data) // 5)
    words = [bits >> 5 * (count - 1 - i) & 31 for i in range(count)]
    spread = [ord(c) >> 5 for c in prefix] + [0] + [ord(c) & 31 for c in prefix]
    check = checksum(spread + words + [0] * 6) ^ 1
    return prefix + "1" + "".join(LETTERS[w] for w in words + [check >> 5 * (5 - i) & 31 for i in range(6)])


def identity() -> str:
    return bech32("age-secret-key-", hashlib.sha256(PHRASE.encode()).digest()).upper()
