"""Values in Java's own serialization, which a real JVM writes and a real Camunda 7 reads."""

import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory
from uuid import uuid4

from tests.servers.maven import CHEAP

JAVA_FORMAT = "application/x-java-serialized-object"
# Its helpers fill any collection, and take nulls.
_PROGRAM = """
import java.io.*;
import java.math.*;
import java.time.*;
import java.util.*;
import java.util.concurrent.*;

public class Values {
  static <T extends Collection<Object>> T fill(T target, Object... items) {
    target.addAll(Arrays.asList(items));
    return target;
  }

  static <T extends Map<Object, Object>> T put(T target, Object... parts) {
    for (int index = 0; index < parts.length; index += 2) {
      target.put(parts[index], parts[index + 1]);
    }
    return target;
  }

  static void print(Object value) throws IOException {
    var bytes = new ByteArrayOutputStream();
    try (var stream = new ObjectOutputStream(bytes)) {
      stream.writeObject(value);
    }
    System.out.println(value.getClass().getName() + " " + Base64.getEncoder().encodeToString(bytes.toByteArray()));
  }

  METHODS

  public static void main(String[] arguments) throws IOException {
    CALLS
  }
}
"""


def serialize(expressions):
    """Return the value of each Java expression as a variable of /engine-rest."""
    methods = [f"static Object make{number}() {{ return {text}; }}" for number, text in enumerate(expressions)]
    calls = [f"print(make{number}());" for number in range(len(methods))]
    with TemporaryDirectory() as folder:
        source = Path(folder) / "Values.java"
        source.write_text(_PROGRAM.replace("CALLS", "\n".join(calls)).replace("METHODS", "\n".join(methods)))
        result = subprocess.run(["java", *CHEAP, source], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
    return [
        {
            "type": "Object",
            "value": value,
            "valueInfo": {"objectTypeName": name, "serializationDataFormat": JAVA_FORMAT},
        }
        for name, value in map(str.split, result.stdout.splitlines())
    ]


def serialize_all(sources):
    """Return variables by their names, from Java expressions by the same names."""
    return dict(zip(sources, serialize(sources.values()), strict=True))


def deserialize(api, variable):
    """Return the JSON that Camunda 7 shows for a serialized variable."""
    task = uuid4().hex
    api.post("task/create", id=task)
    try:
        api.put(f"task/{task}/localVariables/value", **variable)
        return api.get(f"task/{task}/localVariables/value")["value"]
    finally:
        api.send("DELETE", f"task/{task}")
