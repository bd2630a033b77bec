// Java's classes of numbers. JavaScript has one kind of number, but an expression tells a Long from an Integer.
// As in Camunda 7's GraalJS, a copy keeps its class, and arithmetic with anything but Integers gives a Double.
import { inspect, types } from "node:util";

export const INTEGER = "java.lang.Integer";
export const LONG = "java.lang.Long";
export const DOUBLE = "java.lang.Double";
export const SHORT = "java.lang.Short";
export const FLOAT = "java.lang.Float";

// A number whose value does not tell its class. `operators.mjs` makes it behave as a plain number in a script.
class JavaNumber extends Number {
  #className;

  constructor(value, className) {
    super(value);
    this.#className = className;
  }

  static readClass(value) { return value.#className; }
  [inspect.custom]() { return this.valueOf(); }
}

export function toPlain(value) {
  return value instanceof JavaNumber ? value.valueOf() : value;
}

// Returns "" for anything but a number.
export function nameNumberClass(value) {
  if (value instanceof JavaNumber) return JavaNumber.readClass(value);
  if (typeof value !== "number") return "";
  return Object.is(value | 0, value) ? INTEGER : DOUBLE;
}

export function makeNumber(value, className) {
  return nameNumberClass(value) === className ? value : new JavaNumber(value, className);
}

// Returns a value as a method of Java gets it from a script, which has no Shorts and no Floats of its own.
export function toJava(value) {
  const wider = { [SHORT]: INTEGER, [FLOAT]: DOUBLE }[nameNumberClass(value)];
  return wider ? makeNumber(toPlain(value), wider) : value ?? null;
}

export function toDouble(result) {
  return typeof result === "number" ? makeNumber(result, DOUBLE) : result;
}

// Returns the fewest digits that tell a Float from its neighbours.
function shortenFloat(number) {
  let digits = 1;
  while (digits < 9 && Math.fround(number.toPrecision(digits)) !== number) digits++;
  return Number(number.toPrecision(digits));
}

// Returns the text that Java writes for a value. Its fractions always have a point, and an exponent from 10^7 on.
export function writeAsJava(value) {
  const className = nameNumberClass(value);
  if (![DOUBLE, FLOAT].includes(className) || !Number.isFinite(toPlain(value))) return String(value);
  const number = className === FLOAT ? shortenFloat(toPlain(value)) : toPlain(value);
  if (number === 0) return Object.is(toPlain(value), -0) ? "-0.0" : "0.0";
  const isPlain = Math.abs(number) >= 1e-3 && Math.abs(number) < 1e7;
  const [digits, exponent] = (isPlain ? String(number) : number.toExponential()).split("e");
  return `${digits}${digits.includes(".") ? "" : ".0"}${isPlain ? "" : `E${Number(exponent)}`}`;
}

// Gives the result of a calculation its class.
export function classify(result, ...operands) {
  const isDouble = (each) => types.isDate(each) || [LONG, DOUBLE, FLOAT].includes(nameNumberClass(each));
  return typeof result === "number" && operands.some(isDouble) ? toDouble(result) : result;
}
