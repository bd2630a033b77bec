// Replaces each part of a script that could notice or lose a value's Java class with a call of `operators.mjs`.
import { parse } from "acorn";

// The name under which a script finds those functions.
export const OPERATORS = "__operators";

const ARITHMETIC = ["+", "-", "*", "/", "%", "**"];
const COMPARISONS = ["==", "!=", "===", "!==", "<", "<=", ">", ">=", "instanceof"];
// The part of each node of which only the value counts.
const TESTS = {
  IfStatement: "test",
  WhileStatement: "test",
  DoWhileStatement: "test",
  ForStatement: "test",
  ConditionalExpression: "test",
  SwitchStatement: "discriminant",
  SwitchCase: "test",
};
const OPTIONS = { ecmaVersion: "latest", preserveParens: true, allowReturnOutsideFunction: true };

// A replacement begins with a space and a name, so that it cannot join the keyword or the statement before it.
function call(name, ...values) {
  return ` ${OPERATORS}.${name}(${values.join(", ")})`;
}

function dropParentheses(node) {
  return node.type === "ParenthesizedExpression" ? dropParentheses(node.expression) : node;
}

class Rewriter {
  #source;

  constructor(source) { this.#source = source; }

  write(node) {
    return this[node.type]?.(node) ?? this.#copy(node, node[TESTS[node.type]], "toPlain");
  }

  // Returns a node with its parts rewritten. One of them may pass through a function.
  #copy(node, wrapped, name) {
    const parts = Object.values(node).flat().filter((each) => typeof each?.type === "string");
    let text = "";
    let position = node.start;
    for (const part of parts.sort((one, other) => one.start - other.start || other.end - one.end)) {
      // In `{ a }`, the key and the value are the same text.
      if (part.start < position) continue;
      text += this.#source.slice(position, part.start);
      text += part === wrapped ? call(name, `(${this.write(part)})`) : this.write(part);
      position = part.end;
    }
    return text + this.#source.slice(position, node.end);
  }

  // The target of an assignment such as `list[next()] += 1` must be evaluated once.
  #refer(target) {
    const { type, object, property, computed } = dropParentheses(target);
    if (type === "MemberExpression" && object.type !== "Super" && property.type !== "PrivateIdentifier") {
      const key = computed ? `(${this.write(property)})` : JSON.stringify(property.name);
      return call("referToMember", this.write(object), key, "(owner, key, value) => owner[key] = value");
    }
    const text = this.write(target);
    return call("refer", `() => ${text}`, `(__value) => ${text} = __value`);
  }

  BinaryExpression({ operator, left, right }) {
    if (![...ARITHMETIC, ...COMPARISONS].includes(operator)) return null;
    return call("apply", `"${operator}"`, this.write(left), this.write(right));
  }

  LogicalExpression({ operator, left, right }) {
    if (operator === "??") return null;
    const outcomes = [`${OPERATORS}.tested`, this.write(right)];
    if (operator === "&&") outcomes.reverse();
    return call("pass", `${call("test", this.write(left))} ? ${outcomes.join(" : ")}`);
  }

  UnaryExpression(node) {
    const { operator, argument } = node;
    if (operator === "+" || operator === "-") return call("sign", `"${operator}"`, this.write(argument));
    if (operator !== "!" && operator !== "typeof") return null;
    const { type, name } = dropParentheses(argument);
    if (operator === "!" || type !== "Identifier") return this.#copy(node, argument, "toPlain");
    // The name need not exist.
    return call("pass", `typeof ${name} === "undefined" ? "undefined" : typeof ${call("toPlain", name)}`);
  }

  UpdateExpression({ operator, argument, prefix }) {
    return `${this.#refer(argument)}.step("${operator[0]}", ${prefix})`;
  }

  AssignmentExpression({ operator, left, right }) {
    const sign = operator.slice(0, -1);
    if (ARITHMETIC.includes(sign)) return `${this.#refer(left)}.update("${sign}", ${this.write(right)})`;
    if (sign !== "&&" && sign !== "||") return null;
    return `${this.#refer(left)}.assignIf(${sign === "&&"}, () => (${this.write(right)}))`;
  }

  ThisExpression() { return `(${call("toReceiver", "this", "function () { return this; }")})`; }

  ForInStatement({ left, right, body }) {
    return `for (${this.write(left)} of${call("listKeys", `(${this.write(right)})`)}) ${this.write(body)}`;
  }

  CallExpression(node) {
    // A text that only goes to the output need not be Camunda 7's. An arrow function could not hold these two keywords.
    const isLog = node.type === "CallExpression" && (node.callee.name === "print" || node.callee.object?.name === "console");
    if (isLog && !/\b(await|yield)\b/.test(this.#source.slice(node.start, node.end))) return call("log", `() => ${this.#copy(node)}`);
    // JavaScript itself needs a plain number from `valueOf`, so only the script's own call can give it a class.
    const isInChain = () => this.#source.slice(node.start, node.end).includes("?.");
    if (node.callee.property?.name === "valueOf" && !isInChain()) return call("toDouble", this.#copy(node));
    const source = { eval: node.arguments.at(0), Function: node.arguments.at(-1) }[node.callee.name];
    return source?.type && source.type !== "SpreadElement" ? this.#copy(node, source, "rewrite") : null;
  }

  NewExpression(node) { return this.CallExpression(node); }

  TryStatement({ block, handler, finalizer }) {
    const checked = `try ${this.write(block)} catch (__error) { throw${call("checkCaught", "__error")}; }`;
    return `try { ${checked} } ${handler ? this.write(handler) : ""}${finalizer ? ` finally ${this.write(finalizer)}` : ""}`;
  }
}

export function rewrite(script) {
  // A line that begins with a bracket does not continue `count++`, but it would continue the call that replaces it.
  const ends = [];
  parse(script, { ...OPTIONS, onInsertedSemicolon: (position) => ends.push(position) });
  const source = [0, ...ends].map((start, index) => script.slice(start, ends[index])).join(";");
  return new Rewriter(source).write(parse(source, OPTIONS));
}
