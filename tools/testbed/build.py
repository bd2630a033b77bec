"""Compile the testbed's programs from Go modules.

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
from embedded.setup import Tool, find_python, provide_tools
from tools.testbed.cache import build_cached, read_files
from tools.testbed.steps import step
from tools.testbed.toolchain import run_go

BOX = Path(__file__).resolve().parent / "box"
# Only the build with the `node` tag has these components.
NODE_COMPONENTS = frozenset({"kubelet", "kube-proxy", "containerd", "ctr", "coredns", "network-policies"})
HELM = "helm.sh/helm/v4/cmd/helm@v4.3.1"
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
    """The locations of the compiled programs."""

    folder: Path

    @property
    def node_folder(self) -> Path:
        """The folder of the programs that only a real node needs; `provide_for_node` fills it."""
        return self.folder.with_name(f"node-{self.folder.name}")

    @property
    def box(self) -> Path:
        return self.folder / "box"

    @property
    def stages(self) -> Path:
        return self.folder / "stages.yaml"

    @property
    def pause(self) -> Path:
        return self.node_folder / "pause"

    @property
    def path(self) -> str:
        """The PATH prefix for processes inside the testbed."""
        return f"{self.folder}:{self.node_folder}"

    def box_with(self, component: str) -> Path:
        """Return the program that contains this component."""
        return (self.node_folder if component in NODE_COMPONENTS else self.folder) / "box"


def provide(cache: Path) -> Programs:
    """Return the programs, compiled the first time (about seven minutes of two cores, 1 GB of modules).

    Raises:
        SetupError: a Debian package or a recent Go is missing, or compilation failed.
    """
    provide_tools(TOOLS, find_python())
    return Programs(build_cached(cache, "programs", _inputs(), _build))


def provide_for_node(cache: Path) -> Programs:
    """Return the programs, including those that a real node needs.

    Raises:
        SetupError: as with `provide`.
    """
    programs = provide(cache)
    provide_tools(NODE_TOOLS, find_python())
    folder = build_cached(cache, "node-programs", _inputs(), _build_for_node)
    assert folder == programs.node_folder
    return programs


def _inputs() -> list[bytes]:
    return [*read_files(BOX), HELM.encode(), Path(__file__).read_bytes()]


def _build(folder: Path) -> None:
    source = _prepare(folder)
    _build_box(source, folder)
    with step(f"compiled and linked {HELM}"):
        run_go(folder, "install", "-trimpath", "-ldflags", "-s -w", HELM, GOBIN=str(folder))
    stages = _folder_of(source, SIMULATOR) / "kustomize" / "stage"
    (folder / "stages.yaml").write_text("---\n".join((stages / name).read_text() for name in STAGES))
    # Tests and developers call kubectl by its usual name.
    (folder / "kubectl").symlink_to("box")
    shutil.rmtree(source)


def _build_for_node(folder: Path) -> None:
    source = _prepare(folder)
    _build_box(source, folder, "-tags", "node")
    with step("compiled and linked the container shim"):
        run_go(source, "build", "-trimpath", "-ldflags", "-s -w", "-o", f"{folder}/", SHIM, "./pause")
    (folder / "ctr").symlink_to("box")
    shutil.rmtree(source)


def _prepare(folder: Path) -> Path:
    """Return a copy of the `box` module that includes the patched dependency."""
    source = folder / "source"
    shutil.copytree(BOX, source)
    with step("patched the dependencies"):
        _patch_policies(source)
    return source


def _build_box(source: Path, folder: Path, *flags: str) -> None:
    kubernetes = _version_of(source, "k8s.io/kubernetes")
    with step(f"compiled and linked Kubernetes {kubernetes}"):
        target = ("-o", str(folder / "box"), ".")
        run_go(source, "build", "-trimpath", *flags, "-ldflags", _version_flags(kubernetes), *target)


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


def _version_flags(version: str) -> str:
    """Return linker flags that tell Kubernetes which version it is: without one it refuses to start."""
    major, minor, _ = version.removeprefix("v").split(".")
    values = {"gitVersion": version, "gitMajor": major, "gitMinor": minor, "gitTreeState": "archive"}
    packages = ("k8s.io/component-base/version", "k8s.io/client-go/pkg/version")
    stamps = (f"-X {package}.{name}={value}" for package in packages for name, value in values.items())
    return " ".join(("-s", "-w", *stamps))


def _version_of(source: Path, module: str) -> str:
    required = re.search(rf"^\t{re.escape(module)} (v\S+)", (source / "go.mod").read_text(), re.MULTILINE)
    assert required, f"go.mod does not require {module}"
    return required[1]


def _folder_of(source: Path, module: str) -> Path:
    return Path(run_go(source, "list", "-m", "-f", "{{.Dir}}", module).strip())
