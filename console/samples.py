"""The sample process, and a program for each language that runs it. Tests run these texts against a real cluster."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from importlib.resources import files

from provisioning.domain.envfile import FORMATS


@dataclass(frozen=True)
class SampleFile:
    """A file in `sample_files/`."""

    name: str

    @cached_property
    def text(self) -> str:
        """The file's content."""
        return (files("console") / "sample_files" / self.name).read_text(encoding="utf-8")


@dataclass(frozen=True, slots=True)
class Sample:
    """A program that deploys the sample process, starts an instance and completes its job.

    Attributes:
        install: the shell commands that fetch its client library.
        start: the shell command that runs it.
    """

    slug: str
    title: str
    sources: tuple[SampleFile, ...]
    install: str
    start: str
    needs_rest: bool = False

    @property
    def run(self) -> str:
        """The shell commands that load the env file and run the program."""
        return f". ./{FORMATS['shell'].file_name}\n{self.start}"


PROCESS = SampleFile("greet.bpmn")
EVENT_REQUEST = SampleFile("send_event.sh")

SAMPLES = (
    Sample(
        "python", "Python", (SampleFile("greet.py"),),
        "python3 -m venv .venv && . .venv/bin/activate\npip install 'pyzeebe==4.*'",
        "python greet.py",
    ),
    Sample(
        "java", "Java", (SampleFile("Greet.java"), SampleFile("pom.xml")),
        "mvn --quiet dependency:copy-dependencies",
        "java -cp 'target/dependency/*' Greet.java",
    ),
    Sample(
        "node", "Node.js", (SampleFile("greet.mjs"),),
        "npm init --yes && npm install @camunda8/sdk@8.8",
        "node greet.mjs",
    ),
    Sample(
        "go", "Go", (SampleFile("greet.go"),),
        "go mod init greet\ngo get github.com/camunda-community-hub/zeebe-client-go/v8@v8.6.0\ngo mod tidy && go build",
        "./greet",
    ),
    Sample("curl", "curl", (SampleFile("greet.sh"),), "", "sh greet.sh", needs_rest=True),
)  # fmt: skip
