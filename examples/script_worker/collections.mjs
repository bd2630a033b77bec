// The common methods of Java's lists, sets and maps, as which Camunda 7 gives collections to a script.
// Each is still an array or an object, so `list[0]` and `map.key` work, and so does JSON.stringify.
import { inspect } from "node:util";
import { JavaClass, STRING } from "./classes.mjs";
import { INTEGER, LONG, makeNumber, nameNumberClass, toJava, toPlain, writeAsJava } from "./numbers.mjs";
import { adaptArrays } from "./operators.mjs";
import { Unsupported } from "./unsupported.mjs";
import { nameSingleClass, opaqueValues } from "./values.mjs";

// The Java class of each collection that a variable or a constructor has given.
export const declaredClasses = new WeakMap();
// The entries of each map by the texts of their keys, and the class of those keys.
const contents = new WeakMap();

function isObject(value) {
  return value !== null && typeof value === "object";
}

// Returns the items of any collection with their positions, or with the texts of their keys.
export function listEntries(collection) {
  if (Array.isArray(collection)) return Array.from(collection, (item, index) => [index, item]);
  return contents.has(collection) ? [...contents.get(collection).entries] : Object.entries(collection);
}

export function readKeyClass(map) {
  return contents.get(map)?.keyClass ?? STRING;
}

// As in Java, the Long 7 does not equal the Integer 7.
function areEqual(one, other) {
  if (nameSingleClass(one) !== nameSingleClass(other)) return false;
  if (opaqueValues.has(one)) return opaqueValues.get(one).json === opaqueValues.get(other).json;
  if (!isObject(one) || !isObject(other)) return (one ?? null) === (other ?? null);
  if (nameSingleClass(one)) return Number(one) === Number(other);
  if (one instanceof JavaSet || other instanceof JavaSet) {
    return one instanceof JavaSet && other instanceof JavaSet && one.length === other.length && one.containsAll(other);
  }
  // A Spin node or an entry has no properties to compare.
  if ([one, other].some((each) => !contents.has(each) && each.toJSON instanceof Function)) {
    return JSON.stringify(one) === JSON.stringify(other);
  }
  const entries = listEntries(one);
  const others = new Map(listEntries(other));
  if (Array.isArray(one) !== Array.isArray(other) || entries.length !== others.size) return false;
  if (entries.length && readKeyClass(one) !== readKeyClass(other)) return false;
  return entries.every(([key, item]) => others.has(key) && areEqual(item, others.get(key)));
}

function findItem(items, wanted) {
  return items.findIndex((each) => areEqual(each, wanted));
}

function checkIndex(given, limit) {
  const index = toPlain(given);
  if (!Number.isInteger(index) || index < 0 || index >= limit) throw new RangeError(`The list has no index ${index}.`);
  return index;
}

function append(collection, item) {
  return !(collection instanceof JavaSet && findItem(collection, item) >= 0) && collection.push(item) > 0;
}

class PlainArray extends Array {}
adaptArrays(PlainArray.prototype);

class JavaCollection extends PlainArray {
  // JavaScript's own methods, such as `filter`, give plain arrays.
  static get [Symbol.species]() { return PlainArray; }

  size() { return this.length; }
  isEmpty() { return this.length === 0; }
  contains(item) { return findItem(this, toJava(item)) >= 0; }
  containsAll(items) { return items.every((item) => findItem(this, item) >= 0); }
  equals(other) { return areEqual(this, other); }
  toArray() { return PlainArray.from(this); }
  toString() { return `[${this.map(writeAsJava).join(", ")}]`; }
  clear() { this.length = 0; }
  removeAll(items) { return this.removeIf((item) => items.some((each) => areEqual(each, item))); }
  retainAll(items) { return this.removeIf((item) => !items.some((each) => areEqual(each, item))); }

  remove(item) {
    const index = findItem(this, toJava(item));
    if (index >= 0) this.splice(index, 1);
    return index >= 0;
  }

  removeIf(test) {
    const kept = this.filter((item) => !toPlain(test(item)));
    const isChanged = kept.length < this.length;
    this.length = kept.length;
    Object.assign(this, kept);
    return isChanged;
  }

  addAll(...values) {
    const formerLength = this.length;
    const items = [...values.pop()];
    if (values.length) this.splice(checkIndex(values[0], this.length + 1), 0, ...items);
    else for (const item of items) append(this, item ?? null);
    return this.length > formerLength;
  }

  iterator() {
    let next = 0;
    return {
      hasNext: () => next < this.length,
      next: () => this[checkIndex(next++, this.length)],
      remove: () => { this.splice(checkIndex(--next, this.length), 1); },
    };
  }
}

export class JavaList extends JavaCollection {
  get(index) { return this[checkIndex(index, this.length)]; }
  indexOf(item) { return findItem(this, toJava(item)); }
  lastIndexOf(item) { return this.findLastIndex((each) => areEqual(each, toJava(item))); }

  add(...values) {
    if (values.length === 1) return append(this, toJava(values[0]));
    this.splice(checkIndex(values[0], this.length + 1), 0, toJava(values[1]));
    return null;
  }

  set(index, item) {
    const former = this.get(index);
    this[index] = toJava(item);
    return former;
  }

  // As in Camunda 7, a whole number of any class is an index.
  remove(item) {
    return Number.isInteger(toPlain(item)) ? this.splice(checkIndex(item, this.length), 1)[0] : super.remove(item);
  }

  subList(start, end) {
    checkIndex(start, checkIndex(end, this.length + 1) + 1);
    return copyView(JavaList, this.slice(start, end));
  }
}

export class JavaSet extends JavaCollection {
  add(item) { return append(this, toJava(item)); }
}

// In Java, a change of such a view changes its collection. A copy must refuse what it would lose.
function copyView(type, items) {
  return Object.freeze(type.from(items));
}

function listKeys(map) {
  const { entries, keyClass } = contents.get(map);
  return [...entries.keys()].map((key) => {
    if (keyClass === STRING) return key;
    if (!Number.isSafeInteger(Number(key))) throw new Unsupported(`The key ${key} is not exact in JavaScript.`);
    return makeNumber(Number(key), keyClass);
  });
}

function hasKey(map, key) {
  return nameSingleClass(toJava(key)) === readKeyClass(map) && contents.get(map).entries.has(String(key));
}

function readEntry(map, key) {
  return hasKey(map, key) ? contents.get(map).entries.get(String(key)) : null;
}

function writeEntry(map, key, value, keyClass = nameSingleClass(toJava(key))) {
  const content = contents.get(map);
  if (keyClass !== content.keyClass && (content.entries.size || ![STRING, INTEGER, LONG].includes(keyClass))) {
    throw new Unsupported(`The keys of a map must be all Strings, all Integers or all Longs, and ${key} does not fit.`);
  }
  content.keyClass = keyClass;
  content.entries.set(String(key), value);
}

// Returns a map whose entries are also its properties. A key such as `size` hides the method of that name.
export function makeMap(given = [], keyClass = STRING) {
  const entries = new Map(given);
  function checkKey(name) {
    if (typeof name === "string" && readKeyClass(map) !== STRING && /^-?\d+$/.test(name)) {
      throw new Unsupported(`Brackets lose the class of the key ${name}. Use the methods get and put of its map.`);
    }
    return name;
  }
  const isEntry = (name) => entries.has(checkKey(name));
  const map = new Proxy(new JavaMap(), {
    get: (methods, name) => (isEntry(name) ? entries.get(name) : methods[name]),
    has: (methods, name) => isEntry(name) || name in methods,
    ownKeys: () => [...entries.keys()],
    getOwnPropertyDescriptor(_, name) {
      return entries.has(name) ? { value: entries.get(name), writable: true, enumerable: true, configurable: true } : undefined;
    },
    set(_, name, value) {
      writeEntry(map, checkKey(name), toJava(value));
      return true;
    },
    deleteProperty: (_, name) => !isEntry(name) || entries.delete(name),
  });
  contents.set(map, { entries, keyClass });
  return map;
}

export class MapEntry {
  #map;
  #key;

  constructor(map, key) {
    this.#map = map;
    this.#key = key;
  }

  get key() { return this.#key; }
  get value() { return contents.get(this.#map).entries.get(String(this.#key)); }
  getKey() { return this.key; }
  getValue() { return this.value; }
  setValue(value) { return JavaMap.prototype.put.call(this.#map, this.#key, value); }
  toJSON() { return { [this.key]: this.value }; }
  toString() { return `${this.key}=${writeAsJava(this.value)}`; }
}

function listValues(map) {
  return [...contents.get(map).entries.values()];
}

function listMapEntries(map) {
  return listKeys(map).map((key) => new MapEntry(map, key));
}

// The methods of what `makeMap` returns.
export class JavaMap {
  get(key) { return readEntry(this, key); }
  getOrDefault(key, fallback) { return hasKey(this, key) ? readEntry(this, key) : fallback; }
  containsKey(key) { return hasKey(this, key); }
  containsValue(value) { return findItem(listValues(this), toJava(value)) >= 0; }
  size() { return contents.get(this).entries.size; }
  isEmpty() { return contents.get(this).entries.size === 0; }
  equals(other) { return areEqual(this, other); }
  keySet() { return copyView(JavaSet, listKeys(this)); }
  values() { return copyView(JavaList, listValues(this)); }
  entrySet() { return copyView(JavaSet, listMapEntries(this)); }
  forEach(visit) { for (const { key, value } of listMapEntries(this)) visit(key, value); }
  clear() { contents.get(this).entries.clear(); }
  toString() { return `{${listEntries(this).map(([key, value]) => `${key}=${writeAsJava(value)}`).join(", ")}}`; }
  toJSON() { return Object.fromEntries(listEntries(this)); }
  [inspect.custom]() { return Object.fromEntries(listEntries(this)); }

  putAll(other) {
    for (const [key, value] of listEntries(other)) writeEntry(this, key, value ?? null, readKeyClass(other));
  }

  put(key, value) {
    const former = readEntry(this, key);
    writeEntry(this, key, toJava(value));
    return former;
  }

  putIfAbsent(key, value) {
    const former = readEntry(this, key);
    if (former === null) writeEntry(this, key, toJava(value));
    return former;
  }

  remove(key, ...expected) {
    const former = readEntry(this, key);
    const isRemoved = hasKey(this, key) && (!expected.length || areEqual(former, toJava(expected[0])));
    if (isRemoved) contents.get(this).entries.delete(String(key));
    return expected.length ? isRemoved : former;
  }
}

function defineClass(name, type) {
  const className = `java.util.${name}`;
  // The argument is a collection to copy, or a capacity.
  function create(source) {
    const collection = type === JavaMap ? makeMap() : new type();
    declaredClasses.set(collection, new JavaClass(className));
    if (isObject(toPlain(source))) collection[type === JavaMap ? "putAll" : "addAll"](source);
    return collection;
  }
  const isInstance = (value) => value instanceof type;
  return [className, Object.defineProperty(create, Symbol.hasInstance, { value: isInstance })];
}

export const COLLECTION_CLASSES = Object.fromEntries([
  defineClass("ArrayList", JavaList),
  defineClass("LinkedList", JavaList),
  defineClass("HashSet", JavaSet),
  defineClass("LinkedHashSet", JavaSet),
  defineClass("HashMap", JavaMap),
  defineClass("LinkedHashMap", JavaMap),
]);
