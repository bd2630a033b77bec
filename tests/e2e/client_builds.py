"""Generates clients with OpenAPI Generator, and compiles each of them, unedited, with a program that uses it."""

import os
import shutil
import subprocess
from pathlib import Path

from engine.tests.go_tools import GO
from engine.tests.npm_tools import BIN, provide_npm_packages
from engine.tests.servers.maven import CHEAP, java, provide_program

FILES = Path(__file__).with_name("generated_clients")
GENERATOR_SHA256 = "db9c4b738727698748746144394cb7ee96512fe50166555baaeeca9311ee1dba"
# Of the libraries that the generated pom.xml names.
LIBRARIES_SHA256 = "fdc7a9753d916d4eb8f556b00a78ee90f742efa36321e8ce7e25d48993f23352"


def build_client(language, document, folder, *options):
    """Return the command that runs the language's program."""
    generator = provide_program("openapi-generator", FILES / "pom.xml", GENERATOR_SHA256, transitive=False)
    arguments = ["generate", "-g", language, "-i", document, "-o", folder, *options]
    only_code = "--global-property=apiDocs=false,modelDocs=false,apiTests=false,modelTests=false"
    run([*java(generator, 1024), "org.openapitools.codegen.OpenAPIGenerator", *arguments, only_code], folder)
    return COMPILERS[language](folder)


def run(command, folder, **variables):
    result = subprocess.run(
        command, cwd=folder, env=os.environ | variables, capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, result.stdout[-3000:] + result.stderr[:6000]
    return result.stdout


def compile_java(folder):
    libraries = provide_program("openapi-libraries", folder / "pom.xml", LIBRARIES_SHA256, scope="compile")
    path = f"{folder}/classes:{libraries}/lib/*"
    sources = [FILES / "Journey.java", *folder.glob("src/main/**/*.java")]
    options = [*(f"-J{it}" for it in CHEAP), "-proc:none", "-parameters", "-encoding", "UTF-8"]
    run(["javac", *options, "-cp", path, "-d", "classes", *sources], folder)
    return ["java", *CHEAP, "-cp", path, "Journey"]


def compile_go(folder):
    # The generated go.sum pins the libraries. The flags are those with which other tests have compiled Go's own.
    flags = ["-mod=readonly", "-buildvcs=false", "-trimpath", "-gcflags=all=-dwarf=false"]
    (folder / "journey").mkdir()
    shutil.copy(FILES / "journey.go", folder / "journey")
    run([GO, "build", *flags, "-o", "program", "./journey"], folder, GOWORK="off", CGO_ENABLED="0", GOGC="400")
    return [folder / "program"]


def compile_typescript(folder):
    compiler = provide_npm_packages(FILES) / "typescript/bin/tsc"
    shutil.copy(FILES / "journey.ts", folder)
    run([BIN / "node", compiler, "--strict", "--target", "es2022", "--module", "commonjs", "journey.ts"], folder)
    return [BIN / "node", folder / "journey.js"]


COMPILERS = {"java": compile_java, "go": compile_go, "typescript-fetch": compile_typescript}
