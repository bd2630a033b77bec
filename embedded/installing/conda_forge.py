"""A program that resolves and downloads conda-forge's packages with py-rattler, so that nobody needs conda.

The lock names no address. conda's own variable CONDA_CHANNEL_ALIAS selects a mirror.
"""

from __future__ import annotations

import asyncio
import os
import sys
from pathlib import Path

import rattler
from rattler.exceptions import GatewayError, InstallerError, InvalidChannelError, SolverError

from embedded.files import write_atomically
from embedded.installing.conda import PLATFORMS, LockedPackage, find_packages, read_lock

HEADER = f"# `make lock-programs` writes this file: {', '.join(LockedPackage._fields)}."
# The oldest system on which the locked packages must run.
OLDEST_SYSTEM = {"__glibc": "2.28", "__linux": "5.3", "__unix": "0"}


def _channel() -> rattler.Channel:
    mirror = os.environ.get("CONDA_CHANNEL_ALIAS", "").rstrip("/")
    if mirror and not mirror.startswith(("https://", "http://", "file://")):
        sys.exit("CONDA_CHANNEL_ALIAS must be a URL, such as https://mirror.example/conda.")
    return rattler.Channel(f"{mirror}/conda-forge" if mirror else "conda-forge")


async def install(packages: list[LockedPackage], scratch: Path, final_prefix: Path) -> None:
    """Install packages into `scratch`/prefix, for use in `final_prefix`. No script of a package runs."""
    await rattler.install(
        [_to_record(package) for package in packages],
        scratch / "prefix",
        cache_dir=scratch / "downloads",
        alternative_target_prefix=final_prefix,
        execute_link_scripts=False,
        show_progress=False,
    )


def _to_record(package: LockedPackage) -> rattler.RepoDataRecord:
    build, sha256 = rattler.BuildString(package.build), bytes.fromhex(package.sha256)
    record = rattler.PackageRecord(package.name, package.version, build, 0, package.subdir, sha256=sha256)
    channel, file = _channel().base_url, f"{package.name}-{package.version}-{package.build}.{package.extension}"
    return rattler.RepoDataRecord(record, file, f"{channel}{package.subdir}/{file}", channel)


async def write_lock(lock: Path, *, upgrade: bool) -> None:
    """Lock what the `.in` file beside the lock asks for. Without `upgrade`, only add what is missing."""
    known = read_lock(lock) if lock.exists() else []
    lines = lock.with_suffix(".in").read_text(encoding="utf-8").splitlines()
    packages: list[LockedPackage] = []
    for program, spec in (line.split(maxsplit=1) for line in lines if line and not line.startswith("#")):
        for platform in PLATFORMS.values():
            kept = [package for package in known if (package.program, package.platform) == (program, platform)]
            is_current = not upgrade and any(rattler.MatchSpec(spec).matches(_to_record(each)) for each in kept)
            packages += kept if is_current else await _resolve(program, spec, platform) or kept
    write_atomically(lock, "\n".join([HEADER, *map(" ".join, sorted(packages)), ""]))


async def _resolve(program: str, spec: str, platform: str) -> list[LockedPackage]:
    system = [
        rattler.GenericVirtualPackage(rattler.PackageName(name), rattler.Version(version), rattler.BuildString("0"))
        for name, version in OLDEST_SYSTEM.items()
    ]
    platforms = [rattler.Subdir(platform), rattler.Subdir("noarch")]
    try:
        records = await rattler.solve([_channel()], [spec], platforms=platforms, virtual_packages=system)
    except SolverError as error:
        # A mirror may carry only some platforms.
        print(f"Not resolved: {program} for {platform}. {str(error).strip()}", file=sys.stderr)
        return []
    return [_from_record(record, program, platform) for record in records]


def _from_record(record: rattler.RepoDataRecord, program: str, platform: str) -> LockedPackage:
    assert record.sha256, f"{record.file_name} has no hash"
    extension = "conda" if record.file_name.endswith(".conda") else "tar.bz2"
    name, version, build = record.file_name.removesuffix(f".{extension}").rsplit("-", 2)
    return LockedPackage(program, platform, record.subdir, name, version, build, extension, record.sha256.hex())


def main(arguments: list[str]) -> int:
    """Run an action, and return the exit status."""
    try:
        match arguments:
            case ["install", lock, program, scratch, prefix]:
                asyncio.run(install(find_packages(program, Path(lock)), Path(scratch), Path(prefix)))
            case ["lock" | "upgrade" as action, lock]:
                asyncio.run(write_lock(Path(lock), upgrade=action == "upgrade"))
            case _:
                sys.exit("Usage: lock LOCK | upgrade LOCK | install LOCK PROGRAM SCRATCH PREFIX")
    except (GatewayError, InstallerError, InvalidChannelError) as error:
        mirror = "and the" if os.environ.get("CONDA_CHANNEL_ALIAS") else "or name a"
        print(f"{str(error).strip()}\nCheck the network, {mirror} mirror in CONDA_CHANNEL_ALIAS.", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    # The library's threads may still call into Python, which crashes if it is shutting down.
    os._exit(main(sys.argv[1:]))
