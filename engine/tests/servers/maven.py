"""Java programs from Maven coordinates, kept in the cache."""

import fcntl
import hashlib
import os
import re
import shutil
import subprocess
from pathlib import Path

COPY = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies"
CHEAP = "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"
OLDEST = {"Java": (25,), "Maven": (3, 10)}


def provide_program(name, pom, sha256, *sources, transitive=True, scope="runtime"):
    """Return a folder with the compiled `sources`, and with the dependencies of a pom.xml in lib/.

    `sha256` is that of all jars, in the order of their names. A jar that contains its dependencies is not `transitive`.
    """
    cache = Path(os.environ.get("FLOWPLANE_CACHE") or Path.home() / ".cache" / "flowplane")
    version = hashlib.sha256(sha256.encode() + b"".join(source.read_bytes() for source in sources)).hexdigest()[:12]
    program = cache / f"{name}-{version}"
    cache.mkdir(parents=True, exist_ok=True)
    with (cache / "maven.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not program.exists():
            check_versions()
            unfinished = program.with_suffix(".unfinished")
            shutil.rmtree(unfinished, ignore_errors=True)
            _download(pom, unfinished / "lib", cache / "maven", transitive, scope)
            _verify(unfinished / "lib", sha256)
            if sources:
                command = ["javac", "-proc:none", "-cp", f"{unfinished}/lib/*", "-d", unfinished, *sources]
                subprocess.run(command, check=True)
            unfinished.rename(program)
    return program


def java(program, megabytes):
    """Return the beginning of a command that runs a class of a program with this much heap."""
    return ["java", *CHEAP, f"-Xmx{megabytes}m", "-cp", f"{program}:{program}/lib/*"]


def check_versions():
    """Refuse an older Java or Maven, such as a distribution's, before it fails with a less helpful message."""
    output = subprocess.check_output(["mvn", "--batch-mode", "--version"], text=True)
    for name, oldest in OLDEST.items():
        found = re.search(rf"{name}(?: version:)? (\d+(?:\.\d+)*)", output)[1]
        needed = ".".join(map(str, oldest))
        is_recent = tuple(map(int, found.split("."))) >= oldest
        assert is_recent, f"The tests need {name} {needed} or later, but found {found}. Put a later one on the PATH."


def _download(pom, folder, repository, transitive, scope):
    command = ["mvn", "--quiet", "--batch-mode", "--strict-checksums", "--file", pom, COPY, f"-DincludeScope={scope}"]
    # Some libraries name their makers' repositories, which Maven would also ask.
    command.append("--ignore-transitive-repositories")
    options = f"-Dmaven.repo.local={repository}", f"-DoutputDirectory={folder}", f"-DexcludeTransitive={not transitive}"
    subprocess.run([*command, *options], check=True, env={"MAVEN_OPTS": " ".join(CHEAP), **os.environ})


def _verify(folder, sha256):
    digest = hashlib.sha256()
    for jar in sorted(folder.iterdir()):
        digest.update(jar.read_bytes())
    assert digest.hexdigest() == sha256, f"Maven has brought other jars than the pinned ones: {digest.hexdigest()}."
