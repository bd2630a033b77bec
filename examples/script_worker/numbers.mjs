// Java's classes of numbers. JavaScript has one kind of number, but an expression tells a Long from an Integer.
// As in Camunda 7's GraalJS, a copy keeps its class, and arithmetic with anything but Integers gives a Double.
import { inspect } from "node:util";

export const INTEGER = "java.lang.Integer";
export const LONG = "java.lang.Long";
export const DOUBLE = "java.lang.Double";
export const SHORT = "java.lang.Short";
export const FLOAT = "java.lang.Float";
export const NUMBER_CLASSES = [SHORT, INTEGER, LONG, FLOAT, DOUBLE];

// A number whose value does not tell its class. `operators.mjs` makes it behave as a plain number in a script.
class JavaNumber extends Number {
  #value;
  #className;

  constructor(value, className) {
    super(value);
    this.#value = value;
    this.#className = className;
    Object.freeze(this);
  }

  static readValue(number) { return number.#value; }
  static readClass(number) { return number.#className; }
  [inspect.custom]() { return this.#value; }
}
delete JavaNumber.prototype.constructor;

// Gives these numbers the `constructor` and the methods that a script's own numbers have.
export function inheritNumberMethods(prototype) {
  Object.setPrototypeOf(JavaNumber.prototype, prototype);
}

export function toPlain(value) {
  return value instanceof JavaNumber ? JavaNumber.readValue(value) : value;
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

// The `Math.pow` of GraalJS multiplies where it can, which changes the last digits of a compound interest.
export function raise(base, exponent) {
  if (base > 0 && [1.5, 2.5].includes(exponent)) return toDouble((exponent === 1.5 ? base : base * base) * Math.sqrt(base));
  if (exponent !== (exponent | 0) || exponent <= 0) return toDouble(base ** exponent);
  let result = 1;
  for (let bits = exponent, factor = base; bits; bits >>= 1, factor *= factor) {
    if (bits & 1) result *= factor;
  }
  return toDouble(result);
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
  const isDate = (each) => typeof each === "object" && Object.prototype.toString.call(each) === "[object Date]";
  const isDouble = (each) => isDate(each) || [LONG, DOUBLE, FLOAT].includes(nameNumberClass(each));
  return typeof result === "number" && operands.some(isDouble) ? toDouble(result) : result;
}
