// What Camunda 7 can do and this worker cannot. A script that caught such an error would take another path than there.
let first = null;

export class Unsupported extends Error {
  name = "Unsupported";

  constructor(message) {
    super(message);
    first ??= this;
  }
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
