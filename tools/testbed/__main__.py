"""`python -m tools.testbed`: build, start, inspect and destroy a test Kubernetes, and run commands inside it."""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING

from embedded.errors import SetupError
from embedded.files import file_lock
from embedded.home import locate
from embedded.installing import binaries
from embedded.processes import forward_interrupts, ignore_interrupts, run_as_command
from tools import testbench
from tools.testbed import build, control, definitions, images, node, plane, product, simulated, status
from tools.testbed.bed import DEFAULT_HOME, Bed, build_command, build_environment
from tools.testbed.build import Programs
from tools.testbed.plane import Plane
from tools.testbed.steps import FRUGAL_GO, step

if TYPE_CHECKING:
    from collections.abc import Sequence

TIERS = {
    "control": (),
    "simulated": ("simulated",),
    "node": ("node",),
    "all": ("simulated", "node"),
    "packaged": ("simulated",),
}
SIMULATED_NODES = 3


def main(argv: Sequence[str] | None = None) -> int:
    """Run the subcommand and return its exit status."""
    cli_args = list(sys.argv[1:] if argv is None else argv)
    options = _parser().parse_args(cli_args)
    return run_as_command(lambda: int(options.action(Bed(options.home.resolve()), options, cli_args)))


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m tools.testbed", description=__doc__)
    home = Path(os.environ.get("TESTBED_HOME", DEFAULT_HOME))
    parser.add_argument("--home", type=Path, default=home, help=f"folder for all state ({home})")
    actions = parser.add_subparsers(required=True)
    build_parser = actions.add_parser("build", help="compile the programs and build the images, unless they are cached")
    build_parser.set_defaults(action=_build)
    tidy = actions.add_parser("tidy", help="update go.mod and go.sum after a change to tools/testbed/box")
    tidy.set_defaults(action=_tidy)
    up = actions.add_parser("up", help="start the testbed, or any components that are not running")
    up.add_argument("tier", choices=sorted(TIERS), nargs="?", default="all", help="what to start (all)")
    up.add_argument("--name", default=plane.DEFAULT_NAME, help="control plane name; several can run at once")
    up.add_argument("--nodes", type=int, default=SIMULATED_NODES, help=f"simulated nodes ({SIMULATED_NODES})")
    up.add_argument(
        "--domain", default=plane.DOMAIN, help=f"region domain, which resolves to the edge ({plane.DOMAIN})"
    )
    up.add_argument(
        "--audited", metavar="GROUP", default="", help="log every request of this user group (first start only)"
    )
    up.add_argument("--frugal", action="store_true", help="save CPU time in a small cluster, as `around` does")
    up.set_defaults(action=_up)
    down = actions.add_parser("down", help="stop everything and delete all state")
    down.add_argument("--name", help="delete only this control plane")
    down.set_defaults(action=_down)
    product_parser = actions.add_parser("product", help="build the Flowplane image and import it on the node")
    product_parser.set_defaults(action=_product)
    status_parser = actions.add_parser("status", help="show running components, addresses and memory usage")
    status_parser.set_defaults(action=_status)
    run = actions.add_parser("run", help="run a command inside the testbed, with its programs on the PATH")
    run.add_argument("--name", default=plane.DEFAULT_NAME, help="control plane to use")
    run.add_argument("command", nargs=argparse.REMAINDER, metavar="-- COMMAND")
    run.set_defaults(action=_run)
    around = actions.add_parser("around", help="start the testbed, run a command inside it, then destroy it")
    around.add_argument("--tier", choices=sorted(TIERS), default="all", help="what to start (all)")
    around.add_argument("--product", action="store_true", help="also import the Flowplane image")
    around.add_argument("command", nargs=argparse.REMAINDER, metavar="-- COMMAND")
    around.set_defaults(action=_around)
    return parser


def _build(bed: Bed, options: argparse.Namespace, cli_args: list[str]) -> int:
    programs, archives = _provide()
    print(f"programs: {programs.folder}")
    print("images:", *archives)
    print(f"definitions: {definitions.provide(locate().cache)}")
    return 0


def _tidy(bed: Bed, options: argparse.Namespace, cli_args: list[str]) -> int:
    build.tidy()
    return 0


def _provide() -> tuple[Programs, list[Path]]:
    """Return the programs and the images of a real node."""
    cache = locate().cache
    cache.mkdir(parents=True, exist_ok=True)
    programs = build.provide_for_node(cache)
    return programs, images.provide(cache, programs)


def _download(tier: str) -> None:
    """Provide everything for a tier and its tests, which have no network access inside the testbed."""
    cache = locate().cache
    binaries.provide_binaries(cache, testbench.POSTGRES)
    if tier == "packaged":
        build.provide_packaged(cache)
        return
    if "node" in TIERS[tier]:
        _provide()
    else:
        build.provide(cache)
    definitions.provide(cache)


def _find_programs(bed: Bed) -> Programs:
    provide = build.provide_packaged if bed.packaged_marker.exists() else build.provide
    return provide(locate().cache)


def _up(bed: Bed, options: argparse.Namespace, cli_args: list[str]) -> int:
    if not bed.is_inside():
        is_packaged = options.tier == "packaged"
        if bed.init_pid() is not None and is_packaged != bed.packaged_marker.exists():
            raise SetupError("The tier `packaged` cannot share a testbed with another. Run `make testbed-down` first.")
        _download(options.tier)
        with step("namespaces"):
            bed.create()
        if is_packaged:
            bed.packaged_marker.touch()
        return _rerun_inside(bed, cli_args)
    programs = _find_programs(bed)
    if options.frugal:
        os.environ.update(FRUGAL_GO)
    with file_lock(bed.home), ThreadPoolExecutor(1) as pool:
        chosen = plane.provide(bed.planes, programs, options.name, options.domain)
        if "node" in TIERS[options.tier] and chosen.slot != 0:
            raise SetupError("Only the first control plane can have the real node. Use simulated nodes for the others.")
        runtime = None
        if "node" in TIERS[options.tier]:
            runtime = pool.submit(node.start_runtime, chosen, images.provide(locate().cache, programs))
        control.start(chosen, audited=options.audited)
        if "simulated" in TIERS[options.tier]:
            simulated.start(chosen, options.nodes)
        if runtime is not None:
            runtime.result()
            node.start(bed, chosen)
    print(f"kubeconfig: {chosen.kubeconfig}")
    return 0


def _product(bed: Bed, options: argparse.Namespace, cli_args: list[str]) -> int:
    # Build outside the testbed, where packages can be downloaded. Import from inside.
    archives = product.provide(locate().cache)
    if not bed.is_inside():
        return _rerun_inside(bed, cli_args)
    with step("Flowplane images imported"):
        node.import_images(_get_plane(bed, plane.DEFAULT_NAME), archives)
    return 0


def _down(bed: Bed, options: argparse.Namespace, cli_args: list[str]) -> int:
    if options.name is None:
        with step(f"destroyed the testbed in {bed.home}"):
            bed.destroy()
        return 0
    if not bed.is_inside():
        return _rerun_inside(bed, cli_args)
    _get_plane(bed, options.name).remove()
    return 0


def _status(bed: Bed, options: argparse.Namespace, cli_args: list[str]) -> int:
    if not bed.is_inside():
        if bed.init_pid() is None:
            print(f"No testbed is running in {bed.home}.")
            return 1
        return _rerun_inside(bed, cli_args)
    for line in status.describe(bed, _planes(bed)):
        print(line)
    return 0


def _run(bed: Bed, options: argparse.Namespace, cli_args: list[str]) -> int:
    command = options.command[1:] if options.command[:1] == ["--"] else options.command
    if not command:
        raise SetupError("Specify a command after `--`.")
    chosen = _get_plane(bed, options.name)
    variables = build_environment(bed, chosen.programs.path, chosen.kubeconfig)
    if bed.is_inside():
        os.execvpe(command[0], command, variables)
    return bed.enter_and_run(command, variables)


def _around(bed: Bed, options: argparse.Namespace, cli_args: list[str]) -> int:
    """Start a tier, run a command inside it, then destroy the testbed unless it was already running."""
    was_running = bed.init_pid() is not None
    home = ["--home", str(bed.home)]
    try:
        # Use subprocesses, because a process that has entered the testbed cannot destroy it.
        product_step = [[*home, "product"]] if options.product else []
        for arguments in ([*home, "up", "--frugal", options.tier], *product_step, [*home, "run", *options.command]):
            with subprocess.Popen(build_command(arguments)) as child, forward_interrupts(child):
                status = child.wait()
            if status != 0:
                return status
        return 0
    finally:
        if not was_running:
            with ignore_interrupts(), step("destroyed the testbed"):
                bed.destroy()


def _rerun_inside(bed: Bed, cli_args: list[str]) -> int:
    """Run the same command again inside the testbed's PID and network namespaces."""
    return bed.enter_and_run(build_command(cli_args), dict(os.environ))


def _planes(bed: Bed) -> list[Plane]:
    return plane.find_all(bed.planes, _find_programs(bed))


def _get_plane(bed: Bed, name: str) -> Plane:
    for candidate in _planes(bed):
        if candidate.name == name:
            return candidate
    raise SetupError(f"No control plane {name!r} in {bed.home}: `python -m tools.testbed up --name {name}` starts it.")


if __name__ == "__main__":
    sys.exit(main())
