"""Provide the testbed's programs: Kubernetes from conda-forge, and the others compiled from Go modules.

The module `box` holds the glue code, and its go.mod and go.sum lock the versions. The build patches one dependency in a
temporary copy.
"""

from __future__ import annotations

import json
import re
import shutil
import tempfile
from dataclasses import dataclass
from pathlib import Path

from embedded.errors import SetupError
from embedded.installing.conda import provide_prefix
from embedded.setup import Tool, find_python, provide_tools
from tools.testbed.cache import build_cached, read_files
from tools.testbed.steps import step
from tools.testbed.toolchain import run_go

BOX = Path(__file__).resolve().parent / "box"
FROM_CONDA = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "kubelet", "kubectl")
# Compiled, because tests must render with the version in Flowplane's image.
HELM = "helm.sh/helm/v4/cmd/helm"
# Kubernetes' clients are hundreds of generated packages, in which inlining takes long and gains nothing.
WITHOUT_INLINING = "-gcflags=k8s.io/client-go/...=-dwarf=false -l"
SHIM = "github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2"
POLICIES = "sigs.k8s.io/kube-network-policies"
SIMULATOR = "sigs.k8s.io/kwok"
# The simulator's own lifecycle definitions for nodes and pods.
STAGES = (
    "node/fast/node-initialize.yaml",
    "node/heartbeat-with-lease/node-heartbeat-with-lease.yaml",
    "pod/fast/pod-ready.yaml",
    "pod/fast/pod-complete.yaml",
    "pod/fast/pod-delete.yaml",
)
# nftables' "queue" needs CONFIG_NFT_QUEUE, which small kernels lack. queue.go.txt has the replacement.
QUEUE = re.compile(
    r"queue := &expr\.Queue\{Num: uint16\(c\.config\.QueueID\)\}\n"
    r"\tif c\.config\.FailOpen \{\n\t\tqueue\.Flag = expr\.QueueFlagBypass\n\t\}"
)
EXPECTED_QUEUES = 2
# A line of the controller -> what goes before it.
INSERTIONS = {
    # Its rules check only what the node forwards, so queue.go.txt adds what the node receives.
    "if c.config.NetfilterBug1766Fix {\n\t\tc.addDNSRacersWorkaroundRules(": "checkTrafficToNode(nft, table, queue)",
    # Without the container runtime's plugin, it would crash at the first address that is not a pod's.
    "podKey := c.nriPlugin.GetPodFromIP(podIP)": "if c.nriPlugin == nil { return nil }",
}
# Not every module proxy has the first major version of this library. The second has the same functions.
QUEUE_LIBRARY = "github.com/florianl/go-nfqueue"
CNI_FOLDER = Path("/usr/lib/cni")
TOOLS = (
    Tool("nft", ("nftables",), "shows what a testbed leaves behind"),
    Tool("ip", ("iproute2",), "creates the testbed's network"),
    Tool("openssl", ("openssl",), "creates certificates"),
    Tool("mount", ("mount",), "separates the testbed from the machine"),
)
NODE_TOOLS = (
    Tool("mmdebstrap", ("mmdebstrap",), "creates the images' file systems"),
    Tool("runc", ("runc",), "runs containers"),
    Tool(str(CNI_FOLDER / "ptp"), ("containernetworking-plugins",), "connects pods"),
)


@dataclass(frozen=True)
class Programs:
    """The folders of the compiled programs and of Kubernetes' own.

    In the tier `packaged` nothing is compiled. Then `folder` has only Helm, and `packaged_etcd` is set.
    """

    folder: Path
    kubernetes: Path
    packaged_etcd: Path | None = None

    @property
    def is_packaged(self) -> bool:
        """Whether these are the programs of the tier `packaged`."""
        return self.packaged_etcd is not None

    @property
    def stages(self) -> Path:
        return self.folder / "stages.yaml"

    @property
    def pause(self) -> Path:
        return self.folder / "pause"

    @property
    def path(self) -> str:
        """The PATH prefix for processes inside the testbed."""
        return f"{self.folder}:{self.kubernetes}"

    def command(self, component: str) -> list[str]:
        """Return the command that runs this component."""
        if component == "etcd" and self.packaged_etcd:
            return [str(self.packaged_etcd)]
        return [str(self.kubernetes / component)] if component in FROM_CONDA else [str(self.folder / "box"), component]


def provide(cache: Path) -> Programs:
    """Return the programs, downloaded and compiled the first time, which takes minutes.

    Raises:
        SetupError: a Debian package or a recent Go is missing, or a download or compilation failed.
    """
    provide_tools(TOOLS, find_python())
    kubernetes = provide_prefix(cache, "kubernetes") / "bin"
    inputs = [*read_files(BOX), Path(__file__).read_bytes()]
    return Programs(build_cached(cache, "programs", inputs, _build), kubernetes)


def provide_packaged(cache: Path) -> Programs:
    """Return Kubernetes, and conda-forge's older etcd and Helm, which need only a download.

    Raises:
        SetupError: a Debian package is missing, or a download failed.
    """
    provide_tools(TOOLS, find_python())
    helm, kubernetes, etcd = (provide_prefix(cache, name) / "bin" for name in ("helm", "kubernetes", "etcd"))
    return Programs(helm, kubernetes, etcd / "etcd")


def provide_for_node(cache: Path) -> Programs:
    """Return the programs, and install the Debian packages that a real node needs.

    Raises:
        SetupError: as with `provide`.
    """
    provide_tools(NODE_TOOLS, find_python())
    return provide(cache)


def find_helm_version() -> str:
    """Return the version of Helm that go.mod locks."""
    return _version_of(BOX, HELM.removesuffix("/cmd/helm"))


def _build(folder: Path) -> None:
    source = _prepare(folder)
    with step("compiled and linked the programs"):
        flags = ("-trimpath", WITHOUT_INLINING, "-ldflags", "-s -w")
        run_go(source, "build", *flags, "-o", f"{folder}/", ".", "./pause", HELM, SHIM)
    stages = _folder_of(source, SIMULATOR) / "kustomize" / "stage"
    (folder / "stages.yaml").write_text("---\n".join((stages / name).read_text() for name in STAGES))
    (folder / "ctr").symlink_to("box")
    shutil.rmtree(source)


def _prepare(folder: Path) -> Path:
    """Return a copy of the `box` module that includes the patched dependency."""
    source = folder / "source"
    shutil.copytree(BOX, source)
    with step("patched the dependencies"):
        _patch_policies(source)
    return source


def tidy() -> None:
    """Update go.mod and go.sum after a change to imports or versions."""
    with tempfile.TemporaryDirectory() as folder:
        source = Path(folder) / "source"
        shutil.copytree(BOX, source)
        _patch_policies(source)
        run_go(source, "mod", "tidy")
        for name in ("go.mod", "go.sum"):
            shutil.copy(source / name, BOX / name)


def _patch_policies(source: Path) -> None:
    """Write a patched copy of kube-network-policies to the path in go.mod's `replace` directive."""
    version = _version_of(source, POLICIES)
    target = source / "third_party" / "kube-network-policies"
    downloaded = json.loads(run_go(source.parent, "mod", "download", "-json", f"{POLICIES}@{version}"))
    shutil.copytree(downloaded["Dir"], target)
    _make_writable(target)
    package = target / "pkg" / "networkpolicy"
    controller = package / "controller.go"
    text, count = QUEUE.subn(
        "queue := queueTarget(uint16(c.config.QueueID), c.config.FailOpen)", controller.read_text()
    )
    if count != EXPECTED_QUEUES:
        raise SetupError(f"{POLICIES} {version} creates the queue {count} times; expected {EXPECTED_QUEUES}.")
    for line, insertion in INSERTIONS.items():
        if text.count(line) != 1:
            raise SetupError(f"{POLICIES} {version} has {line!r} {text.count(line)} times; expected once.")
        text = text.replace(line, f"{insertion}\n{line}")
    controller.write_text(text)
    shutil.copy(source / "queue.go.txt", package / "queue.go")
    for file in package.glob("*.go"):
        file.write_text(file.read_text().replace(f'"{QUEUE_LIBRARY}"', f'"{QUEUE_LIBRARY}/v2"'))
    run_go(target, "mod", "edit", f"-droprequire={QUEUE_LIBRARY}")


def _make_writable(folder: Path) -> None:
    """Add write permission, which copies from Go's module cache lack."""
    for path in (folder, *folder.rglob("*")):
        path.chmod(path.stat().st_mode | 0o200)


def _version_of(source: Path, module: str) -> str:
    required = re.search(rf"^\t{re.escape(module)} (v\S+)", (source / "go.mod").read_text(), re.MULTILINE)
    assert required, f"go.mod does not require {module}"
    return required[1]


def _folder_of(source: Path, module: str) -> Path:
    return Path(run_go(source, "list", "-m", "-f", "{{.Dir}}", module).strip())
