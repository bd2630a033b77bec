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
        prepare: the shell commands that deploy and start the process, for a client that only works on tasks.
    """

    slug: str
    title: str
    sources: tuple[SampleFile, ...]
    install: str
    start: str
    needs_rest: bool = False
    prepare: str = ""

    @property
    def run(self) -> str:
        """The shell commands that load the env file and run the program."""
        return f". ./{FORMATS['shell'].file_name}\n{self.prepare}{self.start}"


PROCESS = SampleFile("greet.bpmn")
CAMUNDA7_PROCESS = SampleFile("greet_camunda7.bpmn")
EVENT_REQUEST = SampleFile("send_event.sh")

SAMPLES = (
    Sample(
        "python", "Python", (SampleFile("greet.py"),),
        "python3 -m venv .venv && . .venv/bin/activate\npip install 'pyzeebe==4.*'",
        "python greet.py",
    ),
    Sample(
        "java", "Java", (SampleFile("Greet.java"), SampleFile("pom.xml")),
        "mvn --quiet validate dependency:copy-dependencies",
        "java -cp 'target/dependency/*' Greet.java",
    ),
    Sample(
        "node", "Node.js", (SampleFile("greet.mjs"),),
        "npm init --yes && npm pkg set 'engines.node=>=26'\nnpm install @camunda8/sdk@8.8",
        "node greet.mjs",
    ),
    Sample(
        "go", "Go", (SampleFile("greet.go"),),
        "go mod init greet\ngo get github.com/camunda-community-hub/zeebe-client-go/v8@v8.6.0\ngo mod tidy && go build",
        "./greet",
    ),
    Sample("curl", "curl", (SampleFile("greet.sh"),), "", "sh greet.sh", needs_rest=True),
)  # fmt: skip

_DEPLOY_AND_START = r"""URL="$ZEEBE_REST_ADDRESS/engine-rest"
LOGIN="$ZEEBE_CLIENT_ID:$ZEEBE_CLIENT_SECRET"
curl -fsS -o /dev/null -u "$LOGIN" "$URL/deployment/create" -F data=@greet_camunda7.bpmn
curl -fsS -o /dev/null -u "$LOGIN" "$URL/process-definition/key/greet7/start" \
  -H 'Content-Type: application/json' -d '{"variables": {"name": {"value": "Ada"}}}'
"""

CAMUNDA7_SAMPLES = (
    Sample(
        "java7", "Java (Camunda 7)", (SampleFile("GreetCamunda7.java"), SampleFile("pom_camunda7.xml")),
        "mvn --quiet -f pom_camunda7.xml validate dependency:copy-dependencies -DoutputDirectory=camunda7",
        "java -cp 'camunda7/*' GreetCamunda7.java",
        needs_rest=True, prepare=_DEPLOY_AND_START,
    ),
    Sample(
        "node7", "Node.js (Camunda 7)", (SampleFile("greet_camunda7.mjs"),),
        "npm init --yes && npm pkg set 'engines.node=>=26'\nnpm install camunda-external-task-client-js@3.1",
        "node greet_camunda7.mjs",
        needs_rest=True, prepare=_DEPLOY_AND_START,
    ),
    Sample(
        "python7", "Python (Camunda 7)", (SampleFile("greet_camunda7.py"),),
        # The client imports pydantic, but does not declare it.
        "python3 -m venv .venv && . .venv/bin/activate\n"
        "pip install 'camunda-external-task-client-python3==4.5.*' 'pydantic==2.*'",
        "python greet_camunda7.py",
        needs_rest=True, prepare=_DEPLOY_AND_START,
    ),
)  # fmt: skip
