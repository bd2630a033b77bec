// Converts between a script's values and JSON with a class, so that each item keeps its own class.
import { types } from "node:util";
import { ANY, DATE, STRING } from "./classes.mjs";
import { restoreList, restoreMap } from "./constructors.mjs";
import { JavaDate } from "./dates.mjs";
import { guesses } from "./guesses.mjs";
import { DOUBLE, FLOAT, INTEGER, LONG, makeNumber, nameNumberClass, NUMBER_CLASSES, SHORT, toPlain, writeAsJava } from "./numbers.mjs";
import { findJava } from "./objects.mjs";
import { realm } from "./realm.mjs";
import { makeEntry } from "./table.mjs";
import { Unsupported } from "./unsupported.mjs";
import { MISSING_CLASSES, OpaqueValue } from "./values.mjs";

const ISO_DATE = /^\d{4}-\d\d-\d\d(T|$)/;
const TEXT = /"([^"\\]*(?:\\.[^"\\]*)*)"(\s*:)?/g;

export function readJson(json, type = ANY) {
  return convert(parse(json), type, false);
}

function parse(json) {
  // JavaScript would move the keys that are whole numbers to the front, so each key gets a prefix meanwhile.
  const marked = json.replace(TEXT, (text, key, colon) => (colon ? `"_${key}":` : text));
  return JSON.parse(marked, (_, part, { source }) => (typeof part === "number" ? JSON.rawJSON(source) : part));
}

function convert(part, type, isInScriptValue) {
  if (part === null) return null;
  if (MISSING_CLASSES.test(type.name)) return new OpaqueValue(type.name, JSON.stringify(part)).facade;
  const digits = JSON.isRawJSON(part) ? part.rawJSON : "";
  if (type.name === DATE && (digits || typeof part === "string")) {
    const json = JSON.stringify(part);
    if (!digits && !ISO_DATE.test(part)) return new OpaqueValue(DATE, json).facade;
    // Jackson reads a time without an offset in UTC.
    return new JavaDate(digits ? Number(digits) : part.replace(/(T[\d:.]+)$/, "$1Z"), json).facade;
  }
  // The JSON of such an object, as of an id with one value, does not tell the classes inside it.
  guesses.areMade ||= type.isOfApplication && (Boolean(digits) || Array.isArray(part));
  if (digits) return readNumber(digits, type.hasLongs ? LONG : type.name);
  // Jackson also reads a number from a text.
  if (typeof part === "string" && NUMBER_CLASSES.includes(type.name) && /^-?\d+(\.\d+)?$/.test(part)) return readNumber(part, type.name);
  if (typeof part !== "object") return part;
  const isOfScript = type.meansScriptValue(isInScriptValue);
  if (Array.isArray(part)) {
    const items = part.map((item, index) => convert(item, type.findItem(index), isOfScript));
    return isOfScript ? Object.setPrototypeOf(items, realm.globals.Array.prototype) : restoreList(type, items);
  }
  addInitialValues(part, type);
  const pairs = Object.entries(part).map(([key, item]) => [key.slice(1), convertEntry(item, type, key.slice(1), isOfScript)]);
  if (isOfScript) return Object.setPrototypeOf(Object.fromEntries(pairs), realm.globals.Object.prototype);
  const { keyName } = type;
  return restoreMap(type, pairs.map(([key, item]) => (
    keyName === STRING ? makeEntry(key, item) : makeEntry(makeNumber(Number(key), keyName), item, key)
  )));
}

function addInitialValues(part, type) {
  const unknown = [];
  for (const [name, { initial, zero }] of type.fields) {
    if (zero && part[`_${name}`] === null) part[`_${name}`] = parse(zero);
    if (Object.hasOwn(part, `_${name}`)) continue;
    if (initial) part[`_${name}`] = parse(initial);
    else unknown.push(name);
  }
  if (unknown.length) {
    throw new Unsupported(
      `The JSON of ${type.name} lacks ${unknown.join(", ")}. Camunda 7 gives such a field its initial value. `
      + 'Declare that value in the cluster variable JAVA_CLASSES, as in "Date = null" or "int = 0".',
    );
  }
}

// A script that does not read a field must not fail for its size.
function convertEntry(part, owner, key, isInScriptValue) {
  const type = owner.findItem(key);
  const isHuge = JSON.isRawJSON(part) && /^-?\d+$/.test(part.rawJSON) && !Number.isSafeInteger(Number(part.rawJSON));
  if (isHuge && owner.isOfApplication && [LONG, ANY.name].includes(type.name)) return new OpaqueValue(LONG, part.rawJSON).facade;
  return convert(part, type, isInScriptValue);
}

function readNumber(digits, className) {
  const value = Number(digits);
  if (className === FLOAT) return makeNumber(Math.fround(value), FLOAT);
  if (className === DOUBLE || /[.eE]/.test(digits)) return makeNumber(value, DOUBLE);
  if (className === SHORT || className === LONG) return makeNumber(value, className);
  return makeNumber(value, value === (value | 0) ? INTEGER : LONG);
}

export function isList(collection) {
  const java = findJava(collection);
  return java ? java.keyClass === undefined : Array.isArray(collection);
}

// Returns the items of any collection with their positions, or with the texts of their keys.
// A variable can be stored in any order, but a text in a script needs the method `list`.
export function listParts(collection, method = "listToStore") {
  const java = findJava(collection);
  if (isList(collection)) return Array.from(java?.[method]() ?? collection, (item, index) => [index, item]);
  return java ? java.table[method]().map(({ key, digits, value }) => [digits ?? String(key), value]) : Object.entries(collection);
}

// Refuses what Camunda 7 or JSON would lose, and the whole numbers that JavaScript may have rounded.
function checkStorable(value) {
  const java = findJava(value);
  if (java) {
    if (!java.type) throw new Unsupported(`This variable cannot hold ${java.constructor.noun}. ${java.constructor.advice}`);
  } else if (types.isDate(value)) {
    throw new Unsupported(
      "Camunda 7 stores a JavaScript date as an empty Object. Store new java.util.Date(date.getTime()), or date.toISOString().",
    );
  } else if (typeof value === "function" || types.isMap(value) || types.isSet(value) || types.isPromise(value)) {
    throw new Unsupported("A variable cannot hold a function, a Map, a Set or a Promise. Use a plain object or an array.");
  } else if (typeof value === "bigint" || typeof value === "symbol" || types.isBoxedPrimitive(value)) {
    throw new Unsupported("A variable cannot hold a BigInt, a Symbol or a value such as new String(). Use a plain number or text.");
  }
}

export function writeJson(value, method = "listToStore") {
  if (findJava(value)?.singleClass) return findJava(value).givenJson ?? findJava(value).json;
  if (nameNumberClass(value)) {
    const number = toPlain(value);
    if (!(Math.abs(number) <= Number.MAX_SAFE_INTEGER)) throw new Unsupported(`The number ${number} is not exact in JavaScript.`);
    return writeAsJava(value);
  }
  checkStorable(value);
  if (value === null || typeof value !== "object") return JSON.stringify(value ?? null);
  const parts = listParts(value, method).map(([key, item]) => [JSON.stringify(key), writeJson(item, method)]);
  return isList(value) ? `[${parts.map(([, item]) => item)}]` : `{${parts.map((part) => part.join(":"))}}`;
}
