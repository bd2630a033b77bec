"""A file of sealing keys may change, and may be unusable for a while."""

import pytest
from flowplane_engine.support.encryption import Cipher
from flowplane_engine.support.key_ring import KeyRing


@pytest.fixture
def keys(tmp_path):
    (tmp_path / "keys").write_text("old\n")
    return KeyRing(tmp_path / "keys", ["fixed"], [""])


def test_a_changed_file_replaces_only_its_own_keys(keys):
    keys.file.write_text("new, other\n")

    assert keys.reload()
    assert keys.cipher.key_id == Cipher(["new"]).key_id
    assert keys.cipher.key_ids == Cipher(["new", "other", "fixed", ""]).key_ids


@pytest.mark.parametrize("content", [None, "", " ,\n"])
def test_a_missing_or_empty_file_leaves_the_keys_in_use(keys, content):
    keys.file.unlink()
    if content is not None:
        keys.file.write_text(content)

    assert not keys.reload()
    assert keys.cipher.key_id == Cipher(["old"]).key_id
