// Converts between a script's values and JSON with a class, so that each item keeps its own class.
import { types } from "node:util";
import { ANY, DATE, JavaClass, STRING } from "./classes.mjs";
import { declaredClasses, JavaList, JavaMap, JavaSet, listEntries, makeMap, readKeyClass } from "./collections.mjs";
import { makeDate } from "./dates.mjs";
import { DOUBLE, FLOAT, INTEGER, LONG, makeNumber, nameNumberClass, SHORT, toPlain, writeAsJava } from "./numbers.mjs";
import { Unsupported } from "./unsupported.mjs";
import { makeOpaque, MISSING_CLASSES, nameSingleClass, opaqueValues } from "./values.mjs";

// The classes by which an expression reads an item. Any other, such as an application's enum, leaves that to the JSON.
const KNOWN = /^(\[|java\.lang\.(String|Boolean|Short|Integer|Long|Float|Double)$|java\.util\.(Date|UUID|.*(List|Set|Map))$|java\.(math|time)\.)/;
const TEXT = /"([^"\\]*(?:\\.[^"\\]*)*)"(\s*:)?/g;

export function readJson(json, type = ANY) {
  // JavaScript would move the keys that are whole numbers to the front, so each key gets a prefix meanwhile.
  const marked = json.replace(TEXT, (text, key, colon) => (colon ? `"_${key}":` : text));
  return convert(JSON.parse(marked, (_, part, { source }) => (typeof part === "number" ? JSON.rawJSON(source) : part)), type);
}

function convert(part, type) {
  if (part === null) return null;
  if (MISSING_CLASSES.test(type.name)) return makeOpaque(type.name, JSON.stringify(part));
  const digits = JSON.isRawJSON(part) ? part.rawJSON : "";
  if (type.name === DATE && (digits || typeof part === "string")) return makeDate(digits ? Number(digits) : part);
  if (digits) return readNumber(digits, type.name);
  if (typeof part !== "object") return part;
  let collection;
  if (Array.isArray(part)) {
    collection = (type.isSet ? JavaSet : JavaList).from(part, (item, index) => convert(item, type.findItem(index)));
    if (type.isArray) collection = convertNewItems(collection, type.findItem(0).name);
  } else {
    const entries = Object.entries(part).map(([key, item]) => [key.slice(1), convert(item, type.findItem(key.slice(1)))]);
    collection = makeMap(entries, type.keyName);
  }
  if (type.name !== ANY.name) declaredClasses.set(collection, type);
  return collection;
}

// As in Java, a number that a script puts into an array of numbers gets the array's class.
function convertNewItems(array, className) {
  if (![SHORT, INTEGER, LONG, FLOAT, DOUBLE].includes(className)) return array;
  return new Proxy(array, {
    set(_, key, item) {
      if (key === "length" || item === null) return Reflect.set(array, key, item);
      const number = toPlain(item);
      if (typeof number !== "number" || !(Number.isInteger(number) || [FLOAT, DOUBLE].includes(className))) {
        throw new TypeError(`An array of ${className} cannot hold ${number}.`);
      }
      return Reflect.set(array, key, makeNumber(number, className));
    },
  });
}

function readNumber(digits, className) {
  const value = Number(digits);
  if (className === FLOAT) return makeNumber(Math.fround(value), FLOAT);
  if (className === DOUBLE || /[.eE]/.test(digits)) return makeNumber(value, DOUBLE);
  if (className === SHORT || className === LONG) return makeNumber(value, className);
  return makeNumber(value, value === (value | 0) ? INTEGER : LONG);
}

// Refuses what JSON.stringify would drop or change, and the whole numbers that JavaScript may have rounded.
export function writeJson(value) {
  if (opaqueValues.has(value)) return opaqueValues.get(value).json;
  if (nameNumberClass(value)) {
    const number = toPlain(value);
    if (!(Math.abs(number) <= Number.MAX_SAFE_INTEGER)) throw new Unsupported(`The number ${number} is not exact in JavaScript.`);
    return writeAsJava(value);
  }
  if (typeof value === "function" || types.isMap(value) || types.isSet(value) || types.isPromise(value)) {
    throw new TypeError("A variable cannot hold a function, a Map, a Set or a Promise.");
  }
  if (!isCollection(value)) return isObject(value) ? writeJson(value.toJSON()) : JSON.stringify(value ?? null);
  // As in JSON.stringify, an object has no property whose value is undefined.
  const entries = listEntries(value).filter(([, item]) => item !== undefined || Array.isArray(value));
  const parts = entries.map(([key, item]) => [JSON.stringify(key), writeJson(item)]);
  return Array.isArray(value) ? `[${parts.map(([, item]) => item)}]` : `{${parts.map((part) => part.join(":"))}}`;
}

function isObject(value) {
  return value !== null && typeof value === "object";
}

// An object that writes its own JSON, such as a Spin node, has no items with classes.
function isCollection(value) {
  return isObject(value) && !nameSingleClass(value) && (value instanceof JavaMap || typeof value.toJSON !== "function");
}

function nameKind(value) {
  if (!isCollection(value)) return nameSingleClass(value) || STRING;
  if (declaredClasses.get(value)?.isArray) return declaredClasses.get(value).name;
  if (Array.isArray(value)) return value instanceof JavaSet ? "java.util.LinkedHashSet" : "java.util.ArrayList";
  return `java.util.LinkedHashMap<${readKeyClass(value)}`;
}

// Returns whether the JSON of a single value tells its class.
function isEvident(value) {
  if (nameNumberClass(value) === LONG) return nameNumberClass(toPlain(value)) !== INTEGER;
  return [STRING, "java.lang.Boolean", INTEGER, DOUBLE].includes(nameSingleClass(value));
}

// Returns whether a value comes back from its JSON under this class as it is.
function fits(value, type) {
  const single = nameSingleClass(value);
  if (single) return type.name === single || (isEvident(value) && !KNOWN.test(type.name));
  if (!isCollection(value)) return true;
  const declared = declaredClasses.get(value);
  if (type.isSet !== value instanceof JavaSet || type.isArray !== Boolean(declared?.isArray)) return false;
  if (!Array.isArray(value) && readKeyClass(value) !== type.keyName) return false;
  return listEntries(value).every(([key, item]) => fits(item, type.findItem(key)));
}

// Returns one class for all these values, or null. Sharing it keeps the name of a long list's class short.
function infer(values) {
  const present = values.filter((value) => value !== null && value !== undefined);
  const declared = present.map((value) => declaredClasses.get(value)).find(Boolean);
  if (declared && present.every((value) => fits(value, declared))) return declared;
  const kinds = [...new Set(present.map(nameKind))];
  if (kinds.length !== 1) return present.every((value) => fits(value, ANY)) ? ANY : null;
  if (!isCollection(present[0])) return present.every(nameSingleClass) ? new JavaClass(kinds[0]) : ANY;
  const [usualName, ...keyNames] = kinds[0].split("<");
  const plain = new JavaClass(declared?.name ?? usualName);
  if (plain.isArray && plain.findItem(0).name !== ANY.name) return plain;
  if (present.every((value) => fits(value, plain))) return plain;
  const keys = keyNames.map((name) => new JavaClass(name));
  const entries = present.flatMap(listEntries);
  const item = plain.isOfJavaUtil ? infer(entries.map(([, each]) => each)) : null;
  if (item) return new JavaClass(plain.name, [...keys, item]);
  const members = new Map();
  for (const [key, group] of Map.groupBy(entries, ([each]) => String(each))) {
    const items = group.map(([, each]) => each);
    if (!items.every((each) => fits(each, ANY))) members.set(key, infer(items));
  }
  if ([...members.values()].includes(null)) return null;
  return new JavaClass(plain.name, plain.isOfJavaUtil ? [...keys, ANY] : [], members);
}

// Returns the class under which a value comes back from its JSON with the classes of all its items.
export function inferClass(value) {
  const found = infer([value]);
  return found === ANY ? new JavaClass("java.util.LinkedHashMap") : found;
}
