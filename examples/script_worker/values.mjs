// The single values of Java in a script, and their classes.
import { types } from "node:util";
import { DATE, STRING } from "./classes.mjs";
import { nameNumberClass } from "./numbers.mjs";
import { Unsupported } from "./unsupported.mjs";

// The classes that expressions know and this worker lacks.
export const MISSING_CLASSES = /^java\.(math\.|time\.|util\.UUID$)/;
// Java writes these as their JSON does.
const WITH_TEXT = ["java.util.UUID", "java.time.LocalDate"];

// The class and the JSON of each value that `makeOpaque` has made.
export const opaqueValues = new WeakMap();

// Returns a value of a missing class. A script can copy it, and find it in a collection. Any other use fails.
export function makeOpaque(className, json) {
  const text = WITH_TEXT.includes(className) && json.startsWith('"') ? JSON.parse(json) : null;
  const value = new Proxy({ className, json }, {
    get(_, name) {
      if (text !== null && [Symbol.toPrimitive, "toString", "toJSON"].includes(name)) return () => text;
      throw new Unsupported(`The script worker has no class ${className}. A script can only copy such a value.`);
    },
  });
  opaqueValues.set(value, { className, json });
  return value;
}

// Returns "" for null and for a collection.
export function nameSingleClass(value) {
  if (typeof value === "string") return STRING;
  if (typeof value === "boolean") return "java.lang.Boolean";
  return opaqueValues.get(value)?.className ?? (types.isDate(value) ? DATE : nameNumberClass(value));
}
