// The JSON of a field that nobody has declared does not tell a Long from an Integer, or a UUID from a text. Once a script
// has read such a field, or a variable that is a copy of one, all values with the same JSON are equal for it.
import { types } from "node:util";
import { DATE } from "./classes.mjs";
import { toPlain } from "./numbers.mjs";
import { findJava } from "./objects.mjs";
import { Unsupported } from "./unsupported.mjs";

export const guesses = { areMade: false };

export const DECLARE = "Declare the field's type in the cluster variable JAVA_CLASSES.";

// A text without digits is no Date, UUID or number.
export function isEvidentField(value) {
  return value === null || typeof value === "boolean" || (typeof value === "string" && !/\d/.test(value));
}

// JavaScript would find a text neither before nor after a Date.
export function checkOperands(operands) {
  const hasDate = operands.some((value) => findJava(value)?.singleClass === DATE || types.isDate(value));
  if (guesses.areMade && hasDate && operands.some((value) => typeof value === "string")) {
    throw new Unsupported(`The script compares a date with a text, which may be a Date field of your class. ${DECLARE}`);
  }
}

function toJsonValue(value) {
  return findJava(value)?.singleClass ? JSON.parse(findJava(value).json) : toPlain(value);
}

export function haveSameJson(one, other) {
  const values = [toJsonValue(one), toJsonValue(other)];
  if (values.some((value) => typeof value !== "string" && typeof value !== "number")) return false;
  // Jackson writes a Date as a number or as a text.
  const hasDate = [one, other].some((value) => findJava(value)?.singleClass === DATE);
  const [first, second] = hasDate ? values.map((value) => new Date(value).getTime()) : values;
  return first === second;
}

// JSON writes each key as a text.
export function haveSameKey(one, other) {
  return haveSameJson(one, other) || String(toJsonValue(one)) === other;
}
