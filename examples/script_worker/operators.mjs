// JavaScript's operators and statements for Java's numbers and objects. `rewriting.mjs` makes a script call them.
import { checkCaught } from "./errors.mjs";
import { checkOperands } from "./guesses.mjs";
import { classify, toDouble, toPlain } from "./numbers.mjs";
import { findJava } from "./objects.mjs";
import { runWithFlag } from "./realm.mjs";
import { rewrite } from "./rewriting.mjs";

// The worker throws some of a script's errors, and has other classes of these names than the script.
const OWN_CLASSES = new Map([Object, Error, RangeError, SyntaxError, TypeError].map((type) => [type.name, type]));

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
  "<": (left, right) => left < right,
  "<=": (left, right) => left <= right,
  ">": (left, right) => left > right,
  ">=": (left, right) => left >= right,
  instanceof: isInstance,
};

function apply(operator, left, right) {
  if (operator !== "+") checkOperands([left, right]);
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

// Returns what `for (key in value)` visits.
function* listKeys(value) {
  if (findJava(value)) yield* findJava(value).listKeys();
  else for (const key in value) yield key;
}

export const operators = {
  apply,
  checkCaught,
  listKeys,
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
  // The script itself makes the assignment, because only strict code fails for a property that cannot be set.
  referToMember: (owner, key, write) => new Reference(owner[key], (value) => write(owner, key, value)),
  // Only strict code gets a number as `this`. Any other gets an object for it, as `readThis` shows.
  toReceiver: (value, readThis) => (value === toPlain(value) || readThis() === undefined ? value : readThis.call(toPlain(value))),
  rewrite: (source) => (typeof source === "string" ? rewrite(source) : source),
  log: (write) => runWithFlag("isLogging", write),
};
