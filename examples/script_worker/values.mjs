// The single values of Java in a script, their classes, and Java's `equals`.
import { STRING } from "./classes.mjs";
import { guesses, haveSameJson } from "./guesses.mjs";
import { nameNumberClass, toPlain } from "./numbers.mjs";
import { findJava, JavaObject } from "./objects.mjs";
import { Unsupported } from "./unsupported.mjs";

// The classes that expressions know and this worker lacks.
export const MISSING_CLASSES = /^java\.(math\.|time\.|util\.UUID$)/;
// Java writes these as their JSON does.
const WITH_TEXT = ["java.util.UUID", "java.time.LocalDate"];

// A value of a missing class. A script can copy it, and find it in a collection.
export class OpaqueValue extends JavaObject {
  constructor(className, json) {
    super();
    this.singleClass = className;
    this.json = json;
  }

  refuse() {
    throw new Unsupported(`The script worker has no class ${this.singleClass}. A script can only copy such a value.`);
  }

  toString() {
    return WITH_TEXT.includes(this.singleClass) && this.json.startsWith('"') ? JSON.parse(this.json) : this.refuse();
  }
}

// Returns "" for null and for a collection.
export function nameSingleClass(value) {
  if (typeof value === "string") return STRING;
  if (typeof value === "boolean") return "java.lang.Boolean";
  return findJava(value)?.singleClass ?? nameNumberClass(value);
}

// Returns a text that only equal values share, or null for a collection. The Long 7 does not equal the Integer 7.
export function identify(value) {
  if (value === null || value === undefined) return "null";
  const className = nameSingleClass(value);
  return className ? `${className} ${findJava(value)?.json ?? toPlain(value)}` : null;
}

// As in Java, the first value decides. A script's own object equals only itself.
export function areEqual(one, other) {
  if (one === other) return true;
  const id = identify(one);
  if (id === null) return findJava(one)?.equals?.(other) ?? false;
  return id === identify(other) || (guesses.areMade && haveSameJson(one, other));
}
