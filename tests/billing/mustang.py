"""Mustang, a validator of Factur-X. It checks PDF/A with veraPDF, and the XML by the rules of EN 16931."""

import hashlib
import re
import subprocess

from embedded.files import file_lock
from embedded.home import locate
from embedded.processes import run

VERSION = "2.26.0"
SHA256 = "42d7868cb68264874a7b8cab4c3587b03b23ccc7cd72373da917f66758bb9736"
# Later versions of the plugin also want the jar's parent POM, which is not published.
COPY = "org.apache.maven.plugins:maven-dependency-plugin:2.10:copy"


def provide_jar():
    """Return the program from the cache. Maven fetches it once."""
    cache = locate().cache
    folder = cache / "mustang"
    folder.mkdir(parents=True, exist_ok=True)
    jar = folder / f"Mustang-CLI-{VERSION}.jar"

    def is_intact():
        return jar.exists() and hashlib.sha256(jar.read_bytes()).hexdigest() == SHA256

    # The engine's tests fill the same repository at the same time, and Maven does not lock it.
    with file_lock(cache / "maven.lock"):
        if not is_intact():
            jar.unlink(missing_ok=True)
            options = [f"-Dartifact=org.mustangproject:Mustang-CLI:{VERSION}", f"-DoutputDirectory={folder}"]
            maven = ["mvn", "--quiet", "--batch-mode", f"-Dmaven.repo.local={cache / 'maven'}"]
            run([*maven, COPY, *options], purpose="Fetching Mustang", cwd=folder)
            assert is_intact(), f"{jar} does not have the pinned hash"
    return jar


def validate(files, folder):
    """Return each file's verdict, such as `PDF:valid XML:valid`, and the log. Java starts once for all of them."""
    for name, content in files.items():
        (folder / name).write_bytes(content)
    java = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-jar", provide_jar()]
    action = ["--action", "validateExpectValid", "--directory", folder, "--disable-file-logging"]
    log = subprocess.run(
        [*java, *action], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False
    ).stdout
    # The exit status and the summary say "valid" even if only the XML is.
    found = re.findall(r"Parsed (PDF:\w+ XML:\w+).*?Testing file .*?/([\w.-]+)\)", log, re.DOTALL)
    return {name: verdict for verdict, name in found}, log
