// JavaScript's operators and functions for numbers that have a class of Java.
import { classify, toDouble, toPlain } from "./numbers.mjs";
import { OPERATORS, rewrite } from "./rewriting.mjs";
import { checkCaught } from "./unsupported.mjs";

// The worker makes a script's variables and some of its errors, and has other classes of these names than the script.
const OWN_CLASSES = new Map([Object, Array, Date, Error, RangeError, SyntaxError, TypeError].map((type) => [type.name, type]));

function isInstance(value, type) {
  return value instanceof type || (OWN_CLASSES.has(type.name) && value instanceof OWN_CLASSES.get(type.name));
}

const BINARY = {
  "+": (left, right) => left + right,
  "-": (left, right) => left - right,
  "*": (left, right) => left * right,
  "/": (left, right) => left / right,
  "%": (left, right) => left % right,
  "**": (left, right) => toDouble(left ** right),
  "==": (left, right) => left == right,
  "!=": (left, right) => left != right,
  "===": (left, right) => left === right,
  "!==": (left, right) => left !== right,
  instanceof: isInstance,
};

function apply(operator, left, right) {
  return classify(BINARY[operator](toPlain(left), toPlain(right)), left, right);
}

// The target of an assignment, with the value that it had before the right side was evaluated.
class Reference {
  constructor(value, write) {
    this.value = value;
    this.write = write;
  }

  assign(value) {
    this.write(value);
    return value;
  }

  update(operator, operand) { return this.assign(apply(operator, this.value, operand)); }
  assignIf(truth, evaluate) { return Boolean(toPlain(this.value)) === truth ? this.assign(evaluate()) : this.value; }

  step(operator, isPrefix) {
    const isBig = typeof this.value === "bigint";
    if (!isBig) this.value = classify(Number(this.value), this.value);
    const result = this.update(operator, isBig ? 1n : 1);
    return isPrefix ? result : this.value;
  }
}

const operators = {
  apply,
  checkCaught,
  toDouble,
  toPlain,
  // The left side of the `&&` or `||` that was tested last.
  tested: null,
  test(value) {
    this.tested = value;
    return toPlain(value);
  },
  pass: (value) => value,
  sign: (operator, value) => classify(operator === "-" ? -value : +value, value),
  refer: (read, write) => new Reference(read(), write),
  referToMember: (owner, key) => new Reference(owner[key], (value) => Reflect.set(owner, key, value)),
  rewrite: (source) => (typeof source === "string" ? rewrite(source) : source),
};

// Replaces functions. `run` gets the original, the receiver and the arguments.
function adapt(owner, names, run) {
  for (const name of names.split(" ")) {
    // The arguments come in an array of the script's context, whose `map` would call the adapted `Array` again.
    const value = new Proxy(owner[name], {
      apply: (original, receiver, values) => run(original, receiver, [...values]),
      construct: (original, values, type) => Reflect.construct(original, [...values].map(toLength), type),
    });
    if (value.prototype) value.prototype.constructor = value;
    Object.defineProperty(owner, name, { value, writable: true, configurable: true });
  }
}

// Of several arguments, `Array` makes its items, which keep their classes.
function toLength(value, _, values) {
  return values.length === 1 ? toPlain(value) : value;
}

function callWithPlainKey(original, receiver, values) {
  return original.apply(receiver, values.map((value, index) => (index ? value : toPlain(value))));
}

export function adaptArrays(prototype) {
  adapt(prototype, "includes indexOf lastIndexOf", (original, items, values) => (
    original.apply(Array.prototype.map.call(items, toPlain), values.map(toPlain))
  ));
  adapt(prototype, "every filter find findIndex findLast findLastIndex some", (original, items, [test, receiver]) => (
    original.call(items, (...values) => toPlain(test.apply(receiver, values)))
  ));
}

// Prepares a new context for a rewritten script. All other functions of JavaScript convert their numbers themselves.
export function addOperators(context) {
  Object.defineProperty(context, OPERATORS, { value: operators });
  adaptArrays(context.Array.prototype);
  adapt(context, "Array", (original, _, values) => original(...values.map(toLength)));
  adapt(context, "Boolean", callWithPlainKey);
  adapt(context.Object, "is", (original, _, values) => original(...values.map(toPlain)));
  adapt(context.Number, "isFinite isInteger isNaN isSafeInteger", callWithPlainKey);
  adapt(context.Set.prototype, "add delete has", callWithPlainKey);
  adapt(context.Map.prototype, "delete get has set", callWithPlainKey);
  const calculate = (original, _, values) => classify(original(...values), ...values);
  adapt(context, "Number", calculate);
  adapt(context.Math, "abs max min sign", calculate);
  const giveDouble = (original, receiver, values) => toDouble(original.apply(receiver, values));
  adapt(context.Math, "acos asin atan atan2 cbrt cos exp hypot log log10 log2 pow sin sqrt tan trunc", giveDouble);
  adapt(context.Date, "parse UTC", giveDouble);
  const getters = Object.getOwnPropertyNames(context.Date.prototype).filter((name) => name.startsWith("get"));
  adapt(context.Date.prototype, getters.join(" "), giveDouble);
  adapt(context, "parseFloat", (original, _, [text]) => (typeof toPlain(text) === "number" ? text : toDouble(original(text))));
  const keepDouble = (_, part, { source }) => (/[.eE]/.test(source ?? "") ? toDouble(part) : part);
  adapt(context.JSON, "parse", (original, _, [text, revive]) => original(text, revive ?? keepDouble));
}
