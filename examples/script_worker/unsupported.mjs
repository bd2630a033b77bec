// What Camunda 7 can do and this worker cannot. A script that caught such an error would take another path than there.
import { types } from "node:util";

let first = null;

export class Unsupported extends Error {
  name = "Unsupported";

  constructor(message) {
    super(message);
    first ??= this;
  }
}

// Returns the error that a script is about to catch. A method that is missing here may well exist in Java.
export function checkCaught(error) {
  const isMissing = types.isNativeError(error) && error.name === "TypeError" && / is not (a function|iterable)/.test(error.message);
  return isMissing ? new Unsupported(`The script uses a method that the script worker lacks: ${error.message}.`) : error;
}

// Runs a script, and throws the first such error even if the script has caught it.
export function runSupported(run) {
  first = null;
  let result;
  try {
    result = run();
  } catch (error) {
    throw first ?? error;
  }
  if (first) throw first;
  return result;
}
