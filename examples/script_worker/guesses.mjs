// The JSON of an application's own class does not tell a Long from an Integer, or a UUID from a text. Once a script has
// read such a value, it compares as the cluster's expressions do: values with the same JSON are equal.
import { DATE } from "./classes.mjs";
import { toPlain } from "./numbers.mjs";
import { findJava } from "./objects.mjs";

export const guesses = { areMade: false };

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
