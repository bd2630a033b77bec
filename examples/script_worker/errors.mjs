// The errors that a script can catch. Scripts store their texts, so the common ones have Camunda 7's wording.
import { types } from "node:util";
import { realm } from "./realm.mjs";
import { Unsupported } from "./unsupported.mjs";

const COMMON_METHODS = /^(get|size|isEmpty|contains|containsKey|prop|hasProp|elements)$/;

export class JavaException extends Error {
  constructor(className, message) {
    super(message);
    Object.defineProperty(this, "name", { value: className });
  }

  getMessage() { return this.message || null; }
}

export class BpmnError extends JavaException {
  #code;

  constructor(code, message) {
    super("org.camunda.bpm.engine.delegate.BpmnError", message);
    if (!code) throw new TypeError("A BpmnError needs a code.");
    this.#code = String(code);
  }

  getErrorCode() { return this.#code; }
  toString() { return `${super.toString()} (errorCode='${this.#code}')`; }
}

// Returns whether the script calls a name, or uses it with a method that a variable would hardly have.
function hasUnknownCall(name) {
  const calls = realm.script.matchAll(new RegExp(String.raw`(?<![\w$.])${RegExp.escape(name)}\s*(?:\.\s*([\w$]+)\s*)?\(`, "g"));
  const isOfJavaScript = (method) => [String, Number, Array, Date].some((type) => method in type.prototype);
  return calls.some(([, method]) => !method || !(COMMON_METHODS.test(method) || isOfJavaScript(method)));
}

// Returns the error that a script is about to catch.
export function checkCaught(error) {
  if (!types.isNativeError(error)) return error;
  const name = error.name === "ReferenceError" && error.message.match(/^(.+) is not defined$/)?.[1];
  if (name && hasUnknownCall(name)) {
    return new Unsupported(`The task has no variable ${name}. If Camunda 7 has such a bean or function, use a worker.`);
  }
  if (error.name !== "TypeError") return error;
  // A method that is missing here may well exist in Java.
  if (/ is not (a function|iterable)/.test(error.message)) {
    return new Unsupported(`The script uses a method that the script worker lacks: ${error.message}.`);
  }
  error.message = error.message.replace(/^(Cannot \w+) properties of (\w+) \(\w+ ('.*')\)$/, "$1 property $3 of $2");
  return error;
}

// Returns how much of a text could be the beginning of JSON.
function measureValidStart(text) {
  function isValid(length) {
    try {
      JSON.parse(text.slice(0, length));
      return true;
    } catch ({ message }) {
      return message.startsWith("Unexpected end") || new RegExp(`at position ${length} \\(line \\d+ column \\d+\\)$`).test(message);
    }
  }
  let [valid, invalid] = [0, text.length + 1];
  while (invalid - valid > 1) {
    const middle = (valid + invalid) >> 1;
    if (isValid(middle)) valid = middle;
    else invalid = middle;
  }
  return valid;
}

// Returns the usual message of GraalJS for a text that is no JSON, or null for one that is.
export function explainBadJson(text) {
  try {
    JSON.parse(text);
    return null;
  } catch {
    const position = measureValidStart(text);
    if (position === text.length) return "Unexpected end of JSON input";
    return `Unexpected token ${text[position]} in JSON at position ${position}`;
  }
}
