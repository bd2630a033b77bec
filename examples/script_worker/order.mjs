// The orders in which Java's sets and maps list their entries. `arrange` gets these in the order of their insertion,
// and `isKnown` says whether its result is certainly Java's.
import { DATE, STRING } from "./classes.mjs";
import { DOUBLE, INTEGER, LONG, SHORT } from "./numbers.mjs";

const LOAD_FACTOR = 0.75;
const USUAL_CAPACITY = 16;
// Java turns a longer bucket into a tree, which has another order.
const MAX_BUCKET_LENGTH = 8;

function hashBits(bits) {
  return Number(BigInt.asIntN(32, bits ^ (bits >> 32n)));
}

const HASH_CODES = {
  [STRING]: ({ key }) => key.split("").reduce((hash, unit) => (Math.imul(hash, 31) + unit.charCodeAt(0)) | 0, 0),
  [SHORT]: ({ key }) => Number(key),
  [INTEGER]: ({ key }) => Number(key),
  [LONG]: ({ key, digits }) => hashBits(BigInt(digits ?? Number(key))),
  [DATE]: ({ key }) => hashBits(BigInt(Number(key))),
  [DOUBLE]: ({ key }) => hashBits(new BigInt64Array(Float64Array.of(key).buffer)[0]),
  "java.lang.Boolean": ({ key }) => (key ? 1231 : 1237),
};

// Returns null for a key whose hash code the worker does not know.
function findHash(entry) {
  return entry.key === null ? 0 : HASH_CODES[entry.keyClass]?.(entry) ?? null;
}

function roundUp(capacity) {
  return 2 ** Math.ceil(Math.log2(Math.max(capacity, 1)));
}

function fitCapacity(size) {
  return roundUp(Math.ceil(size / LOAD_FACTOR));
}

// Java's `compareTo` for strings, numbers and dates of one class.
export function compareNaturally(one, other) {
  return Number(one > other) - Number(one < other);
}

class InsertionOrder {
  reserve() {}
  noteAdded() {}
  noteRemoved() {}
  arrange(entries) { return entries; }
  isKnown() { return true; }
}

// A variable of any other class has the right order until it gets a new key.
class StoredOrder extends InsertionOrder {
  #isChanged = false;

  noteAdded() { this.#isChanged = true; }
  isKnown() { return !this.#isChanged; }
}

class NaturalOrder extends InsertionOrder {
  arrange(entries) { return entries.toSorted((one, other) => compareNaturally(one.key, other.key)); }
  isKnown(entries) { return entries.every(({ keyClass }) => keyClass in HASH_CODES && keyClass === entries[0].keyClass); }
}

// The order of a HashMap since Java 19: by bucket, and inside a bucket by insertion.
class HashOrder {
  #capacity;
  // Until the first entry, `putAll` can still choose the capacity.
  #isUsed = false;
  #lengths = new Map();
  #isKnown = true;

  constructor(capacity, entries = []) {
    this.#capacity = capacity;
    if (entries.length) this.#resize(capacity, entries);
  }

  #findBucket(entry) {
    const hash = findHash(entry);
    return (hash ^ (hash >>> 16)) & (this.#capacity - 1);
  }

  #count(entry, change) {
    const bucket = this.#findBucket(entry);
    const length = (this.#lengths.get(bucket) ?? 0) + change;
    this.#lengths.set(bucket, length);
    if (length > MAX_BUCKET_LENGTH || findHash(entry) === null) this.#isKnown = false;
  }

  #resize(capacity, entries) {
    this.#isUsed = true;
    this.#capacity = capacity;
    this.#lengths.clear();
    for (const entry of entries) this.#count(entry, 1);
  }

  reserve(size, listEntries) {
    if (!size || fitCapacity(size) <= this.#capacity) return;
    if (this.#isUsed) this.#resize(fitCapacity(size), listEntries());
    else this.#capacity = fitCapacity(size);
  }

  noteAdded(entry, size, listEntries) {
    if (!this.#isUsed) this.#resize(this.#capacity || USUAL_CAPACITY, []);
    this.#count(entry, 1);
    if (size > this.#capacity * LOAD_FACTOR) this.#resize(this.#capacity * 2, listEntries());
  }

  noteRemoved(entry) { this.#count(entry, -1); }
  isKnown(entries) { return this.#isKnown || entries.length < 2; }

  arrange(entries) {
    const buckets = new Map(entries.map((entry) => [entry, this.#findBucket(entry)]));
    return entries.toSorted((one, other) => buckets.get(one) - buckets.get(other));
  }
}

function isSameSequence(entries, others) {
  return entries.every((entry, index) => entry === others[index]);
}

// One of several orders, which is known as long as they agree.
class EitherOrder {
  #orders;

  constructor(orders) { this.#orders = orders; }

  reserve() {}
  noteAdded(...values) { for (const order of this.#orders) order.noteAdded(...values); }
  noteRemoved(entry) { for (const order of this.#orders) order.noteRemoved(entry); }
  arrange(entries) { return this.#orders[0].arrange(entries); }

  isKnown(entries) {
    return this.#orders.every((order) => order.isKnown(entries) && isSameSequence(order.arrange(entries), this.arrange(entries)));
  }
}

// Returns the order of a collection that a script makes. Its constructor may have got a capacity, or a collection's size.
export function makeOrder(type, { capacity, size }) {
  if (type.order === "natural") return new NaturalOrder();
  if (type.order === "insertion") return new InsertionOrder();
  if (type.isSet && size !== undefined) return new HashOrder(Math.max(fitCapacity(size), USUAL_CAPACITY));
  return new HashOrder(capacity === undefined ? 0 : roundUp(capacity));
}

// Returns the order of a variable's collection, which Camunda 7 has just read from its database.
export function restoreOrder(type, entries) {
  if (type.order === "insertion") return new InsertionOrder();
  // An application's enum looks like a text in JSON, but has another order.
  if (type.order === "other" || !type.hasKeysOfJava) return new StoredOrder();
  const order = type.order === "natural" ? new NaturalOrder() : restoreHashOrder(type, entries);
  return order.isKnown(entries) ? order : new StoredOrder();
}

function restoreHashOrder(type, entries) {
  if (!entries.length && !type.isSet) return new HashOrder(0);
  const usual = new HashOrder(Math.max(fitCapacity(entries.length), USUAL_CAPACITY), entries);
  if (!type.isSet) return usual;
  // Java's serialization gives a set a smaller capacity than JSON does. Only the stored order can tell which one it had.
  const small = new HashOrder(roundUp(Math.trunc(entries.length / LOAD_FACTOR)), entries);
  const possible = [small, usual].filter((order) => isSameSequence(order.arrange(entries), entries));
  return possible.length ? new EitherOrder(possible) : usual;
}
