"""The backup file: its content, its encryption, and the errors for damaged files."""

from __future__ import annotations

import io
import os
import resource
import stat
import subprocess
import sys
import tarfile
from collections.abc import Iterator
from hashlib import sha256
from pathlib import Path
from typing import Any

import pyrage
import pytest

from config import archive
from config.archive import CHUNK_BYTES, InstallationBackupError
from tests.config.archives import DUMP, KEY, OTHER_KEY, SECRETS, chunks, exhaust, make_manifest, read, write

pytestmark = pytest.mark.product

ROOT = Path(__file__).parents[2]


@pytest.fixture(scope="module")
def intact(tmp_path_factory: pytest.TempPathFactory) -> bytes:
    """Return the bytes of a valid backup file."""
    path = tmp_path_factory.mktemp("archive") / "whole.age"
    write(path)
    return path.read_bytes()


@pytest.fixture
def to_file(tmp_path: Path) -> Any:
    """Return a function that writes content to a file and returns its path."""

    def make(content: bytes) -> Path:
        path = tmp_path / "input.age"
        path.write_bytes(content)
        return path

    return make


# --- Round trip ---


@pytest.mark.parametrize("size", [0, 1, CHUNK_BYTES, len(DUMP)])
def test_round_trip(tmp_path: Path, size: int) -> None:
    manifest = write(tmp_path / "backup.age", chunks(DUMP[:size]))
    with archive.open_archive(tmp_path / "backup.age", [OTHER_KEY, KEY]) as opened:
        assert opened.manifest == manifest
        assert opened.secrets == SECRETS
        assert b"".join(opened.dump()) == DUMP[:size]


def test_each_recipient_can_decrypt(tmp_path: Path) -> None:
    write(tmp_path / "backup.age", recipients=[KEY.to_public(), OTHER_KEY.to_public()])
    assert read(tmp_path / "backup.age", KEY) == read(tmp_path / "backup.age", OTHER_KEY) == DUMP


def test_file_is_private_and_no_temporary_file_remains(tmp_path: Path) -> None:
    write(tmp_path / "backup.age")
    assert stat.S_IMODE((tmp_path / "backup.age").stat().st_mode) == 0o600
    assert [path.name for path in tmp_path.iterdir()] == ["backup.age"]


def test_file_contains_no_plaintext(intact: bytes) -> None:
    for secret in (*SECRETS.values(), b"canary", DUMP[:64], b"tenants_user", b"flowplane.example"):
        assert secret not in intact


def test_standard_tools_can_unpack_the_file(tmp_path: Path, intact: bytes) -> None:
    """Equivalent to `age --decrypt | tar x`, because pyrage wraps age."""
    subprocess.run(["tar", "xf", "-"], input=pyrage.decrypt(intact, [KEY]), cwd=tmp_path, check=True)
    script = "sha256sum --quiet --check SHA256SUMS && cat database/*"
    unpacked = subprocess.run(["sh", "-c", script], cwd=tmp_path, capture_output=True, check=True)
    assert unpacked.stdout == DUMP
    assert (tmp_path / "secrets/secret_key").read_bytes() == SECRETS["secret_key"]


def test_memory_does_not_grow_with_the_dump(tmp_path: Path) -> None:
    script = (
        "import resource\n"
        "from pathlib import Path\n"
        "from tests.config.archives import write, read, exhaust, KEY, archive\n"
        "def peak(): return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1024\n"
        "before = peak()\n"
        "block = bytes(archive.CHUNK_BYTES)\n"
        f"write(Path({str(tmp_path / 'large.age')!r}), (block for _ in range(75)))\n"
        "print(peak() - before)\n"
    )
    result = subprocess.run([sys.executable, "-c", script], cwd=ROOT, capture_output=True, text=True, check=True)
    assert int(result.stdout) < 60, "MiB more, for 300 MiB written and read back"


# --- Invalid files ---


def header_length(content: bytes) -> int:
    return content.index(b"\n", content.index(b"\n---") + 1) + 1


@pytest.mark.parametrize("kept", [1, 10, 22, 60, 200])
def test_truncated_inside_the_header(intact: bytes, to_file: Any, kept: int) -> None:
    with pytest.raises(InstallationBackupError, match="is truncated inside its header"):
        read(to_file(intact[:kept]))


@pytest.mark.parametrize("more", [0, 8])
def test_truncated_right_after_the_header(intact: bytes, to_file: Any, more: int) -> None:
    with pytest.raises(InstallationBackupError, match="is truncated inside its header"):
        read(to_file(intact[: header_length(intact) + more]))


@pytest.mark.parametrize("missing", [1, 17, 600, 65_552, 70_000, CHUNK_BYTES, CHUNK_BYTES * 2])
def test_truncated_in_the_body(intact: bytes, to_file: Any, missing: int) -> None:
    with pytest.raises(InstallationBackupError, match="is truncated, or damaged at its end"):
        read(to_file(intact[:-missing]))


@pytest.mark.parametrize("chunk", [1, 20, 100])
def test_truncated_between_two_age_chunks(intact: bytes, to_file: Any, chunk: int) -> None:
    with pytest.raises(InstallationBackupError, match="is truncated, or damaged at its end"):
        read(to_file(intact[: header_length(intact) + 16 + chunk * 65_552]))


def test_appended_bytes_are_detected(intact: bytes, to_file: Any) -> None:
    with pytest.raises(InstallationBackupError, match="is truncated, or damaged at its end"):
        read(to_file(intact + b"x"))


@pytest.mark.parametrize("position", [0.1, 0.5, 0.9])
def test_flipped_bit_is_detected(intact: bytes, to_file: Any, position: float) -> None:
    content = bytearray(intact)
    content[int(len(content) * position)] ^= 1
    with pytest.raises(InstallationBackupError, match="is damaged: part of its content has changed"):
        read(to_file(bytes(content)))


def test_flipped_bit_in_the_header_is_detected(intact: bytes, to_file: Any) -> None:
    content = bytearray(intact)
    content[header_length(intact) - 5] ^= 1
    with pytest.raises(InstallationBackupError, match="has a damaged header"):
        read(to_file(bytes(content)))


def test_other_key_cannot_decrypt(intact: bytes, to_file: Any) -> None:
    with pytest.raises(
        InstallationBackupError, match=r"The private key cannot decrypt .*: it was encrypted for another key"
    ):
        read(to_file(intact), OTHER_KEY)


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b"", "is empty"),
        (b"PGDMP\x01\x0f\x00 a dump in clear", "is not a Flowplane backup: it is not an age file"),
        (os.urandom(500), "is not a Flowplane backup: it is not an age file"),
    ],
)
def test_not_an_archive(to_file: Any, content: bytes, message: str) -> None:
    with pytest.raises(InstallationBackupError, match=message):
        read(to_file(content))


def test_missing_file_is_reported(tmp_path: Path) -> None:
    with pytest.raises(InstallationBackupError, match=r"absent\.age cannot be read: No such file"):
        read(tmp_path / "absent.age")


@pytest.mark.parametrize("inside", [b"", b"Dear diary,\n" * 200, bytes(10_240)])
def test_unrelated_age_file_is_rejected(to_file: Any, inside: bytes) -> None:
    with pytest.raises(InstallationBackupError, match="was decrypted, but is not a Flowplane backup"):
        read(to_file(pyrage.encrypt(inside, [KEY.to_public()])))


def tar_of(*members: tuple[str, bytes]) -> bytes:
    """Return an unencrypted tar file with these members."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for name, content in members:
            info = tarfile.TarInfo(name)
            info.size = len(content)
            tar.addfile(info, io.BytesIO(content))
    return buffer.getvalue()


@pytest.mark.parametrize(
    "members",
    [
        [("database/000000", b"x"), ("SHA256SUMS", b"")],  # wrong checksums
        [("database/000001", b"x")],  # the first chunk is missing
        [("../../etc/passwd", b"x")],
        [],
    ],
)
def test_content_that_does_not_match_the_checksums_is_rejected(to_file: Any, members: list[tuple[str, bytes]]) -> None:
    manifest = ("manifest.json", make_manifest(secrets=()).to_json())
    with pytest.raises(InstallationBackupError, match="its content does not match its checksums"):
        read(to_file(pyrage.encrypt(tar_of(manifest, *members), [KEY.to_public()])))


def test_newer_format_is_rejected(tmp_path: Path) -> None:
    later = tmp_path / "later.age"
    later.write_bytes(
        pyrage.encrypt(tar_of(("manifest.json", make_manifest(format=2).to_json())), [KEY.to_public()]),
    )
    with pytest.raises(InstallationBackupError, match="has format 2, but this version reads format 1"):
        read(later)


# --- Keys ---


def test_private_keys_are_read_in_age_keygen_format(tmp_path: Path) -> None:
    path = tmp_path / "identity"
    path.write_text(f"# created: 2026-11-25\n# public key: {KEY.to_public()}\n{KEY}\n\n{OTHER_KEY}\n")
    assert [str(found) for found in archive.read_private_keys(path)] == [str(KEY), str(OTHER_KEY)]


@pytest.mark.parametrize(
    "content",
    ["", "# only a comment\n", "AGE-SECRET-KEY-1QQQQ", pytest.param(str(KEY.to_public()), id="public key"), "\x00"],
)
def test_invalid_key_file_is_rejected_without_quoting_it(tmp_path: Path, content: str) -> None:
    path = tmp_path / "identity"
    path.write_text(content)
    with pytest.raises(InstallationBackupError, match="contains no private key") as error:
        archive.read_private_keys(path)
    assert "QQQQ" not in str(error.value)


def test_missing_key_file_is_reported(tmp_path: Path) -> None:
    with pytest.raises(InstallationBackupError, match=r"identity cannot be read: No such file"):
        archive.read_private_keys(tmp_path / "identity")


@pytest.mark.parametrize("text", ["", "age1", "bob", pytest.param(str(KEY), id="private key")])
def test_a_recipient_is_a_public_key(text: str) -> None:
    with pytest.raises(InstallationBackupError, match="starts with age1"):
        archive.parse_public_keys([text])


# --- Failed writes ---


def test_existing_file_is_not_overwritten(tmp_path: Path) -> None:
    (tmp_path / "backup.age").write_bytes(b"yesterday's")
    with pytest.raises(InstallationBackupError, match="a backup never overwrites a file"):
        write(tmp_path / "backup.age")
    assert (tmp_path / "backup.age").read_bytes() == b"yesterday's"


def test_file_created_during_the_backup_is_not_overwritten(tmp_path: Path) -> None:
    def racing_dump() -> Iterator[bytes]:
        yield from chunks(DUMP)
        (tmp_path / "backup.age").write_bytes(b"another file")

    with pytest.raises(InstallationBackupError, match="a backup never overwrites a file"):
        write(tmp_path / "backup.age", racing_dump())
    assert (tmp_path / "backup.age").read_bytes() == b"another file"
    assert [path.name for path in tmp_path.iterdir()] == ["backup.age"]


def test_backup_left_hard_linked_by_a_killed_run_is_not_overwritten(tmp_path: Path) -> None:
    write(tmp_path / "backup.age")
    (tmp_path / ".backup.age.unfinished").hardlink_to(tmp_path / "backup.age")
    (tmp_path / "backup.age").rename(tmp_path / "yesterday.age")
    write(tmp_path / "backup.age", chunks(b"today"))
    assert read(tmp_path / "yesterday.age") == DUMP
    assert read(tmp_path / "backup.age") == b"today"
    assert sorted(path.name for path in tmp_path.iterdir()) == ["backup.age", "yesterday.age"]


def test_missing_folder_is_reported(tmp_path: Path) -> None:
    with pytest.raises(InstallationBackupError, match=r"Cannot write the backup to .*: No such file"):
        write(tmp_path / "absent" / "backup.age")


@pytest.mark.parametrize("after", [0, 1, 2])
def test_failed_dump_keeps_its_error_and_leaves_no_file(tmp_path: Path, after: int) -> None:
    def failing_dump() -> Iterator[bytes]:
        yield from [bytes(CHUNK_BYTES)] * after
        raise InstallationBackupError("pg_dump failed.")

    with pytest.raises(InstallationBackupError, match=r"^pg_dump failed\.$"):
        write(tmp_path / "backup.age", failing_dump())
    assert list(tmp_path.iterdir()) == []


def test_failed_verification_leaves_no_file(tmp_path: Path) -> None:
    def failing_check(dump: Iterator[bytes]) -> None:
        exhaust(dump)
        raise InstallationBackupError("pg_restore failed.")

    with pytest.raises(InstallationBackupError, match="pg_restore failed"):
        write(tmp_path / "backup.age", check=failing_check)
    assert list(tmp_path.iterdir()) == []


def test_temporary_file_of_a_killed_run_is_reused(tmp_path: Path) -> None:
    (tmp_path / ".backup.age.unfinished").write_bytes(b"x" * 100_000_00)
    write(tmp_path / "backup.age")
    assert read(tmp_path / "backup.age") == DUMP
    assert [path.name for path in tmp_path.iterdir()] == ["backup.age"]


def test_concurrent_backup_to_the_same_file_is_refused(tmp_path: Path) -> None:
    def concurrent_dump() -> Iterator[bytes]:
        with pytest.raises(InstallationBackupError, match=r"Another backup to .* is running"):
            write(tmp_path / "backup.age")
        yield from chunks(DUMP)

    write(tmp_path / "backup.age", concurrent_dump())
    assert read(tmp_path / "backup.age") == DUMP


@pytest.fixture(params=["limit", pytest.param("tmpfs", marks=pytest.mark.faults)] if os.geteuid() == 0 else ["limit"])
def small_disk(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Path]:
    """Yield a folder where writes fail beyond 1 MiB, through a small disk or a file size limit."""
    if request.param == "limit":
        before = resource.getrlimit(resource.RLIMIT_FSIZE)
        resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 20, before[1]))
        yield tmp_path
        resource.setrlimit(resource.RLIMIT_FSIZE, before)
        return
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m", "flowplane-test", tmp_path], check=True)
    yield tmp_path
    subprocess.run(["umount", tmp_path], check=True)


# age swallows an error in its last write of up to 64 KiB, so the file would look complete.
@pytest.mark.parametrize("size", [len(DUMP), (1 << 20) - 4_000, (1 << 20) - 2_000])
def test_full_disk_is_reported_and_leaves_no_file(small_disk: Path, size: int) -> None:
    with pytest.raises(OSError, match=r"No space left on device|File too large"):
        write(small_disk / "backup.age", chunks(DUMP[:size]))
    assert list(small_disk.iterdir()) == []


# --- Command line ---


def run_cli(*arguments: str | Path) -> subprocess.CompletedProcess[str]:
    """Run `python -m config.archive` without any settings, as after a total loss."""
    argv = [sys.executable, "-m", "config.archive", *map(str, arguments)]
    env = {name: value for name, value in os.environ.items() if not name.startswith(("FLOWPLANE_", "DJANGO_"))}
    return subprocess.run(argv, cwd=ROOT, env=env, capture_output=True, text=True, check=False)


@pytest.fixture
def identity(tmp_path: Path) -> Path:
    path = tmp_path / "identity"
    path.write_text(f"{KEY}\n")
    return path


def test_secrets_are_extracted_without_settings(to_file: Any, intact: bytes, identity: Path, tmp_path: Path) -> None:
    arguments = ("secrets", "--from", to_file(intact), "--identity", identity, "--to", tmp_path / "deep" / "secrets")
    for _ in range(2):  # repeating it is harmless
        result = run_cli(*arguments)
        assert (result.returncode, result.stderr) == (0, "")
    folder = tmp_path / "deep" / "secrets"
    assert {path.name: path.read_bytes() for path in folder.iterdir()} == SECRETS
    assert {stat.S_IMODE(path.stat().st_mode) for path in folder.iterdir()} == {0o600}
    assert "canary" not in result.stdout

    (folder / "secret_key").write_text("another")
    (folder / "ca.pem").unlink()
    result = run_cli(*arguments)
    assert result.returncode == 1
    assert f"{folder / 'secret_key'}: already exists with different content" in result.stderr
    assert not (folder / "ca.pem").exists()


@pytest.mark.parametrize("name", ["../outside", "{folder}/outside", "a/../../outside", "..", ".hidden", "", "Upper"])
def test_unsafe_secret_name_is_rejected(to_file: Any, identity: Path, tmp_path: Path, name: str) -> None:
    """Anyone with the public key can write a backup, so a backup must not control which paths are written."""
    name = name.format(folder=tmp_path)
    members = (("manifest.json", make_manifest(secrets=(name,)).to_json()), (f"secrets/{name}", b"chosen"))
    sums = "".join(f"{sha256(content).hexdigest()}  {member}\n" for member, content in members)
    path = to_file(pyrage.encrypt(tar_of(*members, ("SHA256SUMS", sums.encode())), [KEY.to_public()]))
    result = run_cli("secrets", "--from", path, "--identity", identity, "--to", tmp_path / "deep" / "secrets")
    assert result.returncode == 1
    assert f"The backup contains the invalid secret name {name!r}" in result.stderr
    assert sorted(found.name for found in tmp_path.rglob("*")) == ["identity", "input.age"]


def test_show_verifies_the_whole_file(to_file: Any, intact: bytes, identity: Path) -> None:
    result = run_cli("show", "--from", to_file(intact), "--identity", identity)
    assert result.returncode == 0
    assert f"Verified. The dump has {len(DUMP)} bytes." in result.stdout
    assert "canary" not in result.stdout
    result = run_cli("show", "--from", to_file(intact[:-1]), "--identity", identity)
    assert (result.returncode, result.stdout) == (1, "")
    assert "Traceback" not in result.stderr


def test_secrets_are_not_extracted_from_a_damaged_file(
    to_file: Any, intact: bytes, identity: Path, tmp_path: Path
) -> None:
    result = run_cli("secrets", "--from", to_file(intact[:-1]), "--identity", identity, "--to", tmp_path / "secrets")
    assert result.returncode == 1
    assert not (tmp_path / "secrets").exists()
