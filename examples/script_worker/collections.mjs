// The common methods of Java's lists, sets and maps, as which Camunda 7 gives collections to a script.
// Each is still an array or an object, so `list[0]` and `map.key` work, and so does JSON.stringify.
import { types } from "node:util";
import { classNames, inheritClasses, listArguments, recordClasses } from "./classes.mjs";
import { Unsupported } from "./unsupported.mjs";

function isObject(value) {
  return value !== null && typeof value === "object";
}

function areEqual(one, other) {
  if (!isObject(one) || !isObject(other)) return (one ?? null) === (other ?? null);
  if (types.isDate(one) || types.isDate(other)) return Number(one) === Number(other);
  if (one instanceof JavaSet || other instanceof JavaSet) {
    return one instanceof JavaSet && other instanceof JavaSet && one.length === other.length && one.containsAll(other);
  }
  // A Spin node or an entry has no properties to compare.
  if (one.toJSON instanceof Function || other.toJSON instanceof Function) return JSON.stringify(one) === JSON.stringify(other);
  const keys = Object.keys(one);
  if (Array.isArray(one) !== Array.isArray(other) || keys.length !== Object.keys(other).length) return false;
  return keys.every((key) => Object.hasOwn(other, key) && areEqual(one[key], other[key]));
}

function checkIndex(index, limit) {
  if (!Number.isInteger(index) || index < 0 || index >= limit) throw new RangeError(`The list has no index ${index}.`);
  return index;
}

// A key such as `size` hides the method of its map, and `__proto__` must be a key like any other.
function writeEntry(map, key, value) {
  Object.defineProperty(map, key, { value: value ?? null, writable: true, enumerable: true, configurable: true });
}

function readEntry(map, key) {
  return Object.hasOwn(map, key) ? map[key] : null;
}

class JavaCollection extends Array {
  // JavaScript's own methods, such as `filter`, give plain arrays.
  static get [Symbol.species]() { return Array; }

  size() { return this.length; }
  isEmpty() { return this.length === 0; }
  contains(item) { return this.some((each) => areEqual(each, item)); }
  containsAll(items) { return items.every((item) => this.contains(item)); }
  equals(other) { return areEqual(this, other); }
  toArray() { return [...this]; }
  toString() { return `[${this.map(String).join(", ")}]`; }
  clear() { this.length = 0; }
  removeAll(items) { return this.removeIf((item) => items.some((each) => areEqual(each, item))); }
  retainAll(items) { return this.removeIf((item) => !items.some((each) => areEqual(each, item))); }

  remove(item) {
    const index = this.findIndex((each) => areEqual(each, item));
    if (index >= 0) this.splice(index, 1);
    return index >= 0;
  }

  removeIf(test) {
    const kept = this.filter((item) => !test(item));
    const isChanged = kept.length < this.length;
    this.length = kept.length;
    Object.assign(this, kept);
    return isChanged;
  }

  addAll(...values) {
    const formerLength = this.length;
    inheritClasses(this, values.at(-1));
    const items = [...values.pop()];
    if (values.length) this.splice(checkIndex(values[0], this.length + 1), 0, ...items);
    else for (const item of items) this.add(item);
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
  indexOf(item) { return this.findIndex((each) => areEqual(each, item)); }
  lastIndexOf(item) { return this.findLastIndex((each) => areEqual(each, item)); }

  add(...values) {
    if (values.length === 1) return this.push(values[0] ?? null) > 0;
    this.splice(checkIndex(values[0], this.length + 1), 0, values[1] ?? null);
    return null;
  }

  set(index, item) {
    const former = this.get(index);
    this[index] = item ?? null;
    return former;
  }

  // As in Java, a whole number is an index.
  remove(item) {
    return Number.isInteger(item) ? this.splice(checkIndex(item, this.length), 1)[0] : super.remove(item);
  }

  subList(start, end) {
    checkIndex(start, checkIndex(end, this.length + 1) + 1);
    return copyView(JavaList, this.slice(start, end), readArguments(this).at(-1));
  }
}

export class JavaSet extends JavaCollection {
  add(item) { return !this.contains(item) && this.push(item ?? null) > 0; }
}

// In Java, a change of such a view changes its collection. A copy must refuse what it would lose.
function copyView(type, items, itemClass) {
  const view = Object.freeze(type.from(items));
  if (itemClass) classNames.set(view, `java.util.${type === JavaSet ? "LinkedHashSet" : "ArrayList"}<${itemClass}>`);
  return view;
}

function readArguments(collection) {
  return listArguments(classNames.get(collection));
}

// JSON has each key as a text.
function listKeys(map) {
  const keys = Object.keys(map);
  if (!/^java\.lang\.(Short|Integer|Long)$/.test(readArguments(map).at(0))) return keys;
  const inexact = keys.find((key) => !Number.isSafeInteger(Number(key)));
  if (inexact) throw new Unsupported(`The key ${inexact} is not exact in JavaScript.`);
  return keys.map(Number);
}

export class MapEntry {
  #map;
  #key;

  constructor(map, key) {
    this.#map = map;
    this.#key = key;
  }

  get key() { return this.#key; }
  get value() { return this.#map[this.#key]; }
  getKey() { return this.key; }
  getValue() { return this.value; }
  setValue(value) { return JavaMap.prototype.put.call(this.#map, this.#key, value); }
  toJSON() { return { [this.key]: this.value }; }
  toString() { return `${this.key}=${this.value}`; }
}

export class JavaMap {
  get(key) { return readEntry(this, key); }
  getOrDefault(key, fallback) { return Object.hasOwn(this, key) ? this[key] : fallback; }
  containsKey(key) { return Object.hasOwn(this, key); }
  containsValue(value) { return Object.values(this).some((each) => areEqual(each, value)); }
  size() { return Object.keys(this).length; }
  isEmpty() { return Object.keys(this).length === 0; }
  equals(other) { return areEqual(this, other); }
  keySet() { return copyView(JavaSet, listKeys(this), readArguments(this).at(0)); }
  values() { return copyView(JavaList, Object.values(this), readArguments(this).at(-1)); }
  entrySet() { return copyView(JavaSet, listKeys(this).map((key) => new MapEntry(this, key))); }
  forEach(visit) { for (const key of listKeys(this)) visit(key, this[key]); }
  clear() { for (const key of Object.keys(this)) delete this[key]; }
  toString() { return `{${Object.entries(this).map(([key, value]) => `${key}=${value}`).join(", ")}}`; }

  putAll(other) {
    inheritClasses(this, other);
    for (const [key, value] of Object.entries(other)) writeEntry(this, key, value);
  }

  put(key, value) {
    const former = readEntry(this, key);
    writeEntry(this, key, value);
    return former;
  }

  putIfAbsent(key, value) {
    const former = readEntry(this, key);
    if (former === null) writeEntry(this, key, value);
    return former;
  }

  remove(key, ...expected) {
    const former = readEntry(this, key);
    const isRemoved = Object.hasOwn(this, key) && (!expected.length || areEqual(former, expected[0]));
    if (isRemoved) delete this[key];
    return expected.length ? isRemoved : former;
  }
}

export function parseCollection(json, className) {
  const parsed = JSON.parse(json, (_, part) => {
    if (!isObject(part)) return part;
    return Array.isArray(part) ? JavaList.from(part) : Object.setPrototypeOf(part, JavaMap.prototype);
  });
  if (Array.isArray(parsed) && /^java\.util\.\w*Set\b/.test(className)) Object.setPrototypeOf(parsed, JavaSet.prototype);
  if (isObject(parsed)) recordClasses(parsed, className);
  return parsed;
}

function defineClass(name, type) {
  const className = `java.util.${name}`;
  // The argument is a collection to copy, or a capacity.
  function create(source) {
    const collection = new type();
    classNames.set(collection, className);
    if (isObject(source)) collection[type === JavaMap ? "putAll" : "addAll"](source);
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
