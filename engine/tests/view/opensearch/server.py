"""A real OpenSearch on loopback, from the Maven coordinates in pom.xml."""

import fcntl
import hashlib
import os
import shutil
import subprocess
from contextlib import contextmanager
from pathlib import Path

import httpx

HERE = Path(__file__).parent
# Of all jars, in the order of their names.
SHA256 = "f6021dfe05900ebd0503c224e36eb7ceb684d559ad7781070407c1b2bf1fa768"
COPY = "org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies"
CHEAP = "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"


@contextmanager
def running_opensearch(folder):
    """Yield an HTTP client for it."""
    program = _provide_program()
    command = ["java", *CHEAP, "-Xms256m", "-Xmx512m", "-cp", f"{program}:{program}/lib/*", "Server", folder]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        port = next(line.split()[1] for line in process.stdout if line.startswith("port "))
        with httpx.Client(base_url=f"http://127.0.0.1:{port}", trust_env=False, timeout=120) as client:
            yield client


def _provide_program():
    cache = Path(os.environ.get("FLOWPLANE_CACHE") or Path.home() / ".cache" / "flowplane")
    version = hashlib.sha256(SHA256.encode() + (HERE / "Server.java").read_bytes()).hexdigest()[:12]
    program = cache / f"opensearch-{version}"
    cache.mkdir(parents=True, exist_ok=True)
    with (cache / "maven.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not program.exists():
            unfinished = program.with_suffix(".unfinished")
            shutil.rmtree(unfinished, ignore_errors=True)
            _download(unfinished / "lib", cache / "maven")
            subprocess.run(
                ["javac", "-proc:none", "-cp", f"{unfinished}/lib/*", "-d", unfinished, HERE / "Server.java"],
                check=True,
            )
            unfinished.rename(program)
    return program


def _download(folder, repository):
    options = f"-Dmaven.repo.local={repository}", "-DincludeScope=runtime", f"-DoutputDirectory={folder}"
    command = ["mvn", "--quiet", "--batch-mode", "--strict-checksums", "--file", HERE / "pom.xml", COPY, *options]
    subprocess.run(command, check=True, env={"MAVEN_OPTS": " ".join(CHEAP), **os.environ})
    digest = hashlib.sha256()
    for jar in sorted(folder.iterdir()):
        digest.update(jar.read_bytes())
    assert digest.hexdigest() == SHA256, "Maven has brought other jars than the pinned ones."
