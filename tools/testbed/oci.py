"""Write container images to an OCI layout archive, using only the standard library.

Layers never leave this disk, so they are stored uncompressed, and a layer's digest equals that of its blob. Images that
share a layer share the blob.
"""

from __future__ import annotations

import hashlib
import io
import json
import tarfile
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

ARCHIVE = "images.oci.tar"
LAYER = "application/vnd.oci.image.layer.v1.tar"
CONFIG = "application/vnd.oci.image.config.v1+json"
MANIFEST = "application/vnd.oci.image.manifest.v1+json"
SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


@dataclass(frozen=True)
class Image:
    """An image's layers and runtime configuration."""

    name: str
    layers: Sequence[Path]
    entrypoint: Sequence[str] = ()
    command: Sequence[str] = ()
    user: str = ""
    folder: str = "/"
    variables: Mapping[str, str] = field(default_factory=dict)
    labels: Mapping[str, str] = field(default_factory=dict)

    def configuration(self, digests: Sequence[str]) -> dict[str, Any]:
        """Return the image's configuration with its layers' digests."""
        variables = {"PATH": SYSTEM_PATH, **self.variables}
        return {
            "architecture": "amd64",
            "os": "linux",
            "config": {
                "Env": [f"{name}={value}" for name, value in variables.items()],
                "WorkingDir": self.folder,
                "User": self.user,
                "Entrypoint": list(self.entrypoint),
                "Cmd": list(self.command),
                "Labels": dict(self.labels),
            },
            "rootfs": {"type": "layers", "diff_ids": digests},
        }


def write_layer(target: Path, contents: Iterable[tuple[Path, str]]) -> Path:
    """Write a reproducible layer from pairs of a source file or tree and its path in the image."""
    with tarfile.open(target, "w", format=tarfile.PAX_FORMAT) as layer:
        for source, destination in contents:
            for path in (source, *sorted(source.rglob("*"))):
                name = f"{destination}/{path.relative_to(source)}" if path != source else destination
                _add(layer, path, name.lstrip("/"))
    return target


def _add(layer: tarfile.TarFile, path: Path, destination: str) -> None:
    member = layer.gettarinfo(path, destination)
    if member.islnk():  # store hard links as copies, which every reader supports
        member.type, member.size, member.linkname = tarfile.REGTYPE, path.stat().st_size, ""
    member.uid = member.gid = 0
    member.uname = member.gname = ""
    member.mtime = 0
    if not member.isreg():
        layer.addfile(member)
        return
    with path.open("rb") as content:
        layer.addfile(member, content)


def write_archive(target: Path, images: Iterable[Image]) -> None:
    """Write an archive for containerd to import."""
    digests: dict[Path, str] = {}
    manifests = []
    with tarfile.open(target, "w") as archive:
        _put(archive, "oci-layout", json.dumps({"imageLayoutVersion": "1.0.0"}).encode())
        for image in images:
            for layer in image.layers:
                if layer not in digests:
                    digests[layer] = _put_file(archive, layer)
            manifests.append(_put_image(archive, image, digests))
        _put(archive, "index.json", json.dumps({"schemaVersion": 2, "manifests": manifests}).encode())


def _put_image(archive: tarfile.TarFile, image: Image, digests: Mapping[Path, str]) -> dict[str, Any]:
    configuration = image.configuration([digests[layer] for layer in image.layers])
    layers = [_describe(LAYER, digests[layer], layer.stat().st_size) for layer in image.layers]
    config = _put_json(archive, CONFIG, configuration)
    manifest = {"schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": layers}
    names = {"io.containerd.image.name": image.name, "org.opencontainers.image.ref.name": image.name.rpartition(":")[2]}
    return {**_put_json(archive, MANIFEST, manifest), "annotations": names}


def _describe(kind: str, digest: str, size: int) -> dict[str, Any]:
    return {"mediaType": kind, "digest": digest, "size": size}


def _put_json(archive: tarfile.TarFile, kind: str, value: Any) -> dict[str, Any]:
    content = json.dumps(value, sort_keys=True).encode()
    sha256 = hashlib.sha256(content).hexdigest()
    if f"blobs/sha256/{sha256}" not in archive.getnames():
        _put(archive, f"blobs/sha256/{sha256}", content)
    return _describe(kind, f"sha256:{sha256}", len(content))


def _hash_file(path: Path) -> str:
    with path.open("rb") as content:
        return hashlib.file_digest(content, "sha256").hexdigest()


def _put_file(archive: tarfile.TarFile, path: Path) -> str:
    sha256 = _hash_file(path)
    with path.open("rb") as content:
        member = tarfile.TarInfo(f"blobs/sha256/{sha256}")
        member.size = path.stat().st_size
        archive.addfile(member, content)
    return f"sha256:{sha256}"


def _put(archive: tarfile.TarFile, name: str, content: bytes) -> None:
    member = tarfile.TarInfo(name)
    member.size = len(content)
    archive.addfile(member, io.BytesIO(content))
