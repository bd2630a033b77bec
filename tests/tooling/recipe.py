"""Work out what a Containerfile puts into its image, without running it.

The quick tests use this to find a missing file without a build, and the Kubernetes tests compare it with real pods.
"""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Iterator, Mapping
from copy import deepcopy
from dataclasses import dataclass, field, replace
from pathlib import Path, PurePosixPath

from embedded.errors import SetupError
from embedded.setup import CHECKOUT
from tests.tooling.containerfile import Instruction, read_instructions
from tools.testbed.oci import Image

# The commands that RUN may use, joined by &&.
UNLESS_EQUAL = r"test (\w+) = (\w+) \|\| (.+)"
INSTALL_PACKAGES = r"apt-get install --yes --no-install-recommends ([a-z0-9][a-z0-9 .+-]*)"
INSTALL_WHEELS = r"pip install --no-deps --require-hashes --only-binary :all: --no-compile --target (\S+) -r (\S+)"
INSTALL_FRONTEND = r"npm ci --ignore-scripts --no-audit --no-fund"
# Go names a program after its path's last part, unless that is a major version.
INSTALL_PROGRAM = r'CGO_ENABLED=0 GOBIN=(\S+) go install -trimpath -ldflags "-s -w" (\S+?/([^/]+)(?:/v\d+)?@v\S+)'
# These add nothing to a recipe.
HOUSEKEEPING = (
    r"apt-get update",
    r"rm -rf /var/lib/apt/lists/\*",
    r"python3 -m compileall -q -f --invalidation-mode unchecked-hash( /[\w/.]+)+",
    r"chmod -R a\+rX( /[\w/]+)+",
    r"go version -m \S+ > /tmp/\w+",
    r"grep --fixed-strings \S+ /tmp/\w+",
    # The libraries lie beside the sources, and the last stage's check shows that they have arrived.
    r"PYTHONPATH=[\w/:]+ python3 -B -m flowplane_engine\.compiling",
    r'python3 -B -P -m flowplane_engine --version 2>&1 \| grep --line-regexp "Build: compiled"',
)


@dataclass(frozen=True)
class Wheels:
    """A folder with the wheels of a lock file."""

    lock: Path


@dataclass(frozen=True)
class GoProgram:
    """A program compiled from `path@version`.

    Attributes:
        toolchain: the release of Go, such as "go1.27.5", if the stage names one.
    """

    package: str
    toolchain: str = ""


# A Path is a file or folder in the checkout.
Content = Path | Wheels | GoProgram


@dataclass
class Recipe:
    """A stage: its base image, the Debian packages and contents that it adds, and how it runs."""

    base: str
    packages: list[str] = field(default_factory=list)
    contents: dict[PurePosixPath, Content] = field(default_factory=dict)
    image: Image = field(default_factory=lambda: Image(name="", layers=()))

    @property
    def suite(self) -> str:
        """The Debian release of the base image."""
        return re.sub(r"^debian:|-slim$|^python:[\d.]+-slim-", "", self.base)

    @property
    def files(self) -> dict[PurePosixPath, Path]:
        return {target: content for target, content in self.contents.items() if isinstance(content, Path)}

    @property
    def locks(self) -> dict[PurePosixPath, Path]:
        return {target: content.lock for target, content in self.contents.items() if isinstance(content, Wheels)}

    @property
    def programs(self) -> dict[PurePosixPath, GoProgram]:
        return {target: content for target, content in self.contents.items() if isinstance(content, GoProgram)}

    def resolve(self, path: str) -> PurePosixPath:
        """Return a path in the image, which may be relative to the working directory."""
        return PurePosixPath(self.image.folder, path)


def read_recipe(containerfile: Path) -> Recipe:
    """Return the last stage, with the checkout as the build context.

    Raises:
        SetupError: the tests cannot reproduce an instruction. The message names its line.
    """
    stages: dict[str, Recipe] = {}
    start = Instruction("FROM", "", str(containerfile))
    stage = Recipe(base="")
    for instruction in read_instructions(containerfile):
        match instruction.keyword, instruction.text.split():
            case "FROM", [base]:
                start, stage = instruction, deepcopy(stages.get(base, Recipe(base)))
            case "FROM", [base, "AS", name]:
                start, stage = instruction, deepcopy(stages.get(base, Recipe(base)))
                stages[name] = stage
            case "COPY", [_, _, *_]:
                _copy(stage, instruction, stages)
            case "RUN", _:
                for command in instruction.text.split(" && "):
                    _run(stage, command, instruction)
            case _:
                stage.image = _configure(stage, instruction)
    if not re.fullmatch(r"debian:[a-z]+-slim|python:[\d.]+-slim-[a-z]+", stage.base):
        raise start.error("the last stage must be based on a slim image of debian or python.")
    return stage


def list_files(recipe: Recipe) -> Iterator[tuple[Path, PurePosixPath]]:
    """Yield each file that comes from the checkout, with its path in the image. Bytecode is left out."""
    for target, source in recipe.files.items():
        for path in (source, *sorted(source.rglob("*"))):
            if path.is_file() and "__pycache__" not in path.relative_to(source).parts:
                yield path, target / path.relative_to(source)


def _configure(stage: Recipe, instruction: Instruction) -> Image:
    image, text = stage.image, instruction.text
    match instruction.keyword:
        case "ENV":
            return replace(image, variables={**image.variables, **_parse_pairs(instruction)})
        case "LABEL":
            return replace(image, labels={**image.labels, **_parse_pairs(instruction)})
        case "USER":
            return replace(image, user=text)
        case "WORKDIR":
            return replace(image, folder=str(stage.resolve(text)))
        case "ENTRYPOINT" if text.startswith("["):
            return replace(image, entrypoint=json.loads(text))
        case "CMD" if text.startswith("["):
            return replace(image, command=json.loads(text))
    raise _unsupported(f"{instruction.keyword} {text}", instruction)


def _parse_pairs(instruction: Instruction) -> dict[str, str]:
    pairs = [word.partition("=") for word in shlex.split(instruction.text)]
    if not all(equals for _, equals, _ in pairs):
        raise instruction.error(f"write {instruction.keyword} name=value.")
    return {name: value for name, _, value in pairs}


def _run(stage: Recipe, command: str, instruction: Instruction) -> None:
    def find_copied(name: str) -> Path:
        if (source := stage.files.get(stage.resolve(name))) is None:
            raise instruction.error(f"this stage has no {stage.resolve(name)}. COPY it first.")
        return source

    if found := re.fullmatch(UNLESS_EQUAL, command):
        if found[1] != found[2]:
            _run(stage, found[3], instruction)
    elif found := re.fullmatch(INSTALL_PACKAGES, command):
        stage.packages += found[1].split()
    elif found := re.fullmatch(INSTALL_WHEELS, command):
        stage.contents[stage.resolve(found[1])] = Wheels(find_copied(found[2]))
    elif re.fullmatch(INSTALL_FRONTEND, command):
        # `make setup` has run the same command in the checkout.
        stage.contents[stage.resolve("node_modules")] = find_copied("package-lock.json").with_name("node_modules")
    elif found := re.fullmatch(INSTALL_PROGRAM, command):
        stage.contents[stage.resolve(found[1]) / found[3]] = GoProgram(
            found[2], stage.image.variables.get("GOTOOLCHAIN", "")
        )
    elif not any(re.fullmatch(pattern, command) for pattern in HOUSEKEEPING):
        raise _unsupported(command, instruction)


def _copy(stage: Recipe, instruction: Instruction, stages: Mapping[str, Recipe]) -> None:
    *sources, destination = instruction.text.split()
    context: Mapping[PurePosixPath, Content] = {PurePosixPath("/"): CHECKOUT}
    if sources[0].startswith("--"):
        origin = stages.get(sources.pop(0).removeprefix("--from="))
        if origin is None:
            raise _unsupported(f"COPY {instruction.text}", instruction)
        context = origin.contents
    for name in sources:
        source = PurePosixPath("/", name)
        selected = dict(_select(context, source))
        if not selected:
            raise instruction.error(f"there is no {name} to copy. If npm installs it, run `make setup`.")
        for relative, content in selected.items():
            target = stage.resolve(destination) / relative
            # A file is copied into a destination that ends with a slash. Of a folder, only the contents are copied.
            is_file = isinstance(content, GoProgram) or (isinstance(content, Path) and content.is_file())
            if is_file and not relative.parts and destination.endswith("/"):
                target /= source.name
            stage.contents[target] = content


def _select(context: Mapping[PurePosixPath, Content], source: PurePosixPath) -> Iterator[tuple[PurePosixPath, Content]]:
    """Yield the contents at or below `source`, each with its path relative to it."""
    for path, content in context.items():
        if path.is_relative_to(source):
            yield path.relative_to(source), content
        elif source.is_relative_to(path) and isinstance(content, Path):
            inside = content / source.relative_to(path)
            if inside.exists():
                yield PurePosixPath(), inside


def _unsupported(text: str, instruction: Instruction) -> SetupError:
    return instruction.error(f"the tests cannot reproduce `{text}`. Add support for it to tests/tooling/recipe.py.")
