// Makes JavaScript's own functions treat Java's numbers and objects as GraalJS does.
import { abbreviateZone, parseDate } from "./dates.mjs";
import { explainBadJson } from "./errors.mjs";
import { classify, inheritNumberMethods, raise, toDouble, toPlain } from "./numbers.mjs";
import { findJava, listNames } from "./objects.mjs";
import { runWithFlag } from "./realm.mjs";
import { sortAsJava } from "./sorting.mjs";

// Replaces functions. `run` gets the original, the receiver and the arguments. `prepare` converts those of `new`.
function adapt(owner, names, run, prepare = (values) => values) {
  for (const name of listNames(names)) {
    // The arguments come in an array of the script's context, whose `map` would call the adapted `Array` again.
    const value = new Proxy(owner[name], {
      apply: (original, receiver, values) => run(original, receiver, [...values]),
      construct: (original, values, type) => Reflect.construct(original, prepare([...values]), type),
    });
    if (value.prototype) value.prototype.constructor = value;
    Object.defineProperty(owner, name, { value, writable: true, configurable: true });
  }
}

function listFunctions(owner, test) {
  return Object.getOwnPropertyNames(owner).filter((name) => typeof owner[name] === "function" && test(name)).join(" ");
}

function withPlainFirst(values) {
  return values.map((value, index) => (index ? value : toPlain(value)));
}

function callWithPlainFirst(original, receiver, values) {
  return original.apply(receiver, withPlainFirst(values));
}

function giveDouble(original, receiver, values) {
  return toDouble(original.apply(receiver, values));
}

function adaptNumbers(context) {
  inheritNumberMethods(context.Number.prototype);
  adapt(context, "Boolean Object", callWithPlainFirst, withPlainFirst);
  adapt(context.Number, "isFinite isInteger isNaN isSafeInteger", callWithPlainFirst);
  const calculate = (original, _, values) => classify(original(...values), ...values);
  adapt(context, "Number", calculate);
  adapt(context, "parseFloat", (original, _, [text]) => (typeof toPlain(text) === "number" ? text : toDouble(original(text))));
  adapt(context.Math, "abs max min sign", calculate);
  adapt(context.Math, "acos asin atan atan2 cbrt cos exp hypot log log10 log2 sin sqrt tan trunc", giveDouble);
  adapt(context.Math, "pow", (_, __, [base, exponent]) => raise(Number(base), Number(exponent)));
}

function adaptCollections(context) {
  // Of several arguments, `Array` makes its items, which keep their classes.
  const withLength = (values) => (values.length === 1 ? withPlainFirst(values) : values);
  adapt(context, "Array", (original, _, values) => original(...withLength(values)), withLength);
  adapt(context.Array.prototype, "includes indexOf lastIndexOf", (original, items, values) => (
    original.apply(Array.prototype.map.call(items, toPlain), values.map(toPlain))
  ));
  adapt(context.Array.prototype, "every filter find findIndex findLast findLastIndex some", (original, items, [test, receiver]) => (
    original.call(items, (...values) => toPlain(test.apply(receiver, values)))
  ));
  adapt(context.Array.prototype, "sort toSorted", (original, items, [compare]) => {
    if (typeof compare !== "function") return original.call(items, compare);
    // The original makes the copy for `toSorted`, and moves undefined to the end.
    const sorted = sortAsJava(Array.from(items).filter((item) => item !== undefined), compare);
    return Object.assign(original.call(items, () => 0), sorted);
  });
  adapt(context.Map, "groupBy", (original, _, [items, findKey]) => original(items, (...values) => toPlain(findKey(...values))));
  adapt(context.Set.prototype, "add delete has", callWithPlainFirst);
  adapt(context.Map.prototype, "delete get has set", callWithPlainFirst);
}

function adaptDates(context) {
  function withTime(values) {
    if (values.length !== 1) return values;
    const [value] = values;
    return [findJava(value)?.date ?? (typeof value === "string" || findJava(value) ? parseDate(String(value)) : value)];
  }
  const nameZone = (text, date) => text.replace(/\(.*\)$/, () => `(${abbreviateZone(date)})`);
  adapt(context, "Date", (original) => nameZone(original(), new Date()), withTime);
  adapt(context.Date, "parse", (_, __, [text]) => toDouble(parseDate(String(text))));
  adapt(context.Date, "UTC", giveDouble);
  adapt(context.Date.prototype, listFunctions(Date.prototype, (name) => name.startsWith("get")), giveDouble);
  // Node.js replaces the narrow space that Unicode's formats have before AM and PM.
  const narrowSpace = (text) => text.replace(/(?<=\d) (?=[AP]M\b)/, "\u202f");
  adapt(context.Date.prototype, "toLocaleString toLocaleDateString toLocaleTimeString", (original, date, values) => (
    narrowSpace(original.apply(date, values))
  ));
  const { get } = Object.getOwnPropertyDescriptor(context.Intl.DateTimeFormat.prototype, "format");
  Object.defineProperty(context.Intl.DateTimeFormat.prototype, "format", {
    get() { return (date) => narrowSpace(get.call(this)(date)); },
  });
  adapt(context.Date.prototype, "toString toTimeString", (original, date) => nameZone(original.call(date), date));
}

// In Camunda 7, these functions see the methods of a Java object, and not its content. So they refuse one by default.
function adaptReflection(context) {
  const refuseJava = (name, values) => values.forEach((value) => findJava(value)?.refuse(`apply ${name} to`));
  const hasOwn = (original, owner, name) => findJava(owner)?.has(String(name)) ?? original.call(owner, name);
  const { hasOwnProperty } = context.Object.prototype;
  const special = ["assign", "fromEntries", "groupBy", "hasOwn", "is"];
  for (const owner of ["Object", "Reflect"]) {
    adapt(context[owner], listFunctions(context[owner], (name) => !special.includes(name)), (original, receiver, values) => {
      refuseJava(`${owner}.${original.name}`, values.slice(0, 1));
      return callWithPlainFirst(original, receiver, values);
    });
  }
  adapt(context.Object, "assign", (original, _, values) => {
    refuseJava("Object.assign", values.slice(1));
    return original(...values);
  });
  adapt(context.Object, "is", (original, _, values) => original(...values.map(toPlain)));
  adapt(context.Object, "hasOwn", (_, __, [owner, name]) => hasOwn(hasOwnProperty, owner, name));
  adapt(context.Object.prototype, "hasOwnProperty", (original, owner, [name]) => hasOwn(original, owner, name));
  adapt(context.Object.prototype, "propertyIsEnumerable", (original, owner, values) => {
    refuseJava("propertyIsEnumerable", [owner]);
    return original.apply(owner, values);
  });
}

function adaptJson(context) {
  const keepDouble = (_, part, { source }) => (/[.eE]/.test(source ?? "") ? toDouble(part) : part);
  adapt(context.JSON, "parse", (original, _, [value, revive]) => {
    const text = String(value);
    try {
      return original(text, revive ?? keepDouble);
    } catch (error) {
      const problem = explainBadJson(text);
      throw problem ? new context.SyntaxError(problem) : error;
    }
  });
  adapt(context.JSON, "stringify", (original, _, values) => runWithFlag("isStringifying", () => original(...values)));
}

// All other functions of JavaScript convert their arguments themselves.
export function adaptBuiltins(context) {
  for (const adaptPart of [adaptNumbers, adaptCollections, adaptDates, adaptReflection, adaptJson]) adaptPart(context);
}
