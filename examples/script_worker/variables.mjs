// Converts between Camunda 7's typed variables and a script's values.
import { types } from "node:util";
import { Variables } from "camunda-external-task-client-js";
import { readClass } from "./classes.mjs";
import { JavaList, JavaMap } from "./collections.mjs";
import { makeDate } from "./dates.mjs";
import { inferClass, readJson, writeJson } from "./json.mjs";
import { FLOAT, INTEGER, LONG, makeNumber, nameNumberClass, toJava, toPlain } from "./numbers.mjs";
import { Unsupported } from "./unsupported.mjs";

// A type has at most 1,000 characters, with its prefix "Object:".
const MAX_CLASS_LENGTH = 993;

// GraalJS chooses among Spin's methods by a number's value. For a fraction, it takes the one for a Float.
function toSpinNumber(number) {
  if (!Number.isInteger(number)) return makeNumber(Math.fround(number), FLOAT);
  return number === (number | 0) ? makeNumber(number | 0, INTEGER) : makeNumber(number, LONG);
}

// The common methods of Spin, in which Camunda 7 gives a Json variable to a script.
export class JsonNode {
  #value;

  constructor(value) { this.#value = value; }

  #require(type) {
    if (typeof toPlain(this.#value) !== type) throw new TypeError(`The JSON value is not a ${type}.`);
    return this.#value;
  }

  static #convert(value) {
    // A node that becomes a property stays the same node, so a later change of it shows there.
    if (value instanceof JsonNode) return value.#value;
    return typeof value === "number" ? toSpinNumber(value) : readJson(writeJson(value));
  }

  prop(name, ...values) {
    if (values.length) {
      if (!(this.#value instanceof JavaMap)) throw new TypeError("The JSON value is not an object.");
      // An assignment would turn a Float into a Double.
      JavaMap.prototype.putAll.call(this.#value, { [name]: JsonNode.#convert(toPlain(values[0])) });
      return this;
    }
    if (!this.hasProp(name)) throw new TypeError(`The JSON value has no property ${name}.`);
    return new JsonNode(this.#value[name]);
  }

  elements() {
    if (!this.isArray()) throw new TypeError("The JSON value is not an array.");
    return JavaList.from(this.#value, (item) => new JsonNode(item));
  }

  hasProp(name) { return Object.hasOwn(this.#value ?? {}, name); }
  isArray() { return Array.isArray(this.#value); }
  isNull() { return this.#value === null; }
  value() { return this.#value; }
  stringValue() { return this.#require("string"); }
  numberValue() { return this.#require("number"); }
  boolValue() { return this.#require("boolean"); }
  toJSON() { return this.#value; }
  toString() { return writeJson(this.#value); }
}

// The Long 7 and the Integer 7 have the same JSON.
function describe(value) {
  return `${writeJson(value)} ${inferClass(value)}`;
}

// Camunda 7 stores a Date or Json as it is when it is set, and an Object as it is at the end.
function capture(value) {
  if (types.isDate(value)) return new Date(value);
  return value instanceof JsonNode ? new JsonNode(readJson(String(value))) : value;
}

export class TaskVariables {
  #fetched;
  // A script can change a list or an object in place, so each is kept with what it was when it was read.
  #readValues = new Map();
  #setValues = new Map();
  // What will be stored for each of those.
  #storedValues = new Map();

  constructor(fetched) {
    this.#fetched = new Map(Object.entries(fetched));
    this.names = [...this.#fetched.keys()];
  }

  has(name) { return this.#setValues.has(name) || this.#fetched.has(name); }
  get(name) { return this.#setValues.has(name) ? this.#setValues.get(name) : this.getFetched(name); }

  set(name, value) {
    this.#setValues.set(name, toJava(value));
    this.#storedValues.set(name, capture(toJava(value)));
  }

  getFetched(name) {
    if (!this.#fetched.has(name)) return null;
    if (!this.#readValues.has(name)) {
      const value = this.#read(this.#fetched.get(name));
      this.#readValues.set(name, { value, state: describe(value) });
    }
    return this.#readValues.get(name).value;
  }

  remove(name) {
    if (this.#fetched.has(name)) {
      throw new Unsupported(`A cluster cannot remove the variable ${name}. Let the script set it to null.`);
    }
    this.#setValues.delete(name);
    this.#storedValues.delete(name);
  }

  listChanges() {
    const changes = new Variables();
    for (const [name, { value, state }] of this.#readValues) {
      // Camunda 7 notices such a change only in an Object, and not in a Date or in Json.
      if (this.#fetched.get(name).type !== "Object") continue;
      if (!this.#setValues.has(name) && describe(value) !== state) this.#write(changes, name, value);
    }
    for (const [name, value] of this.#storedValues) this.#write(changes, name, value);
    return changes;
  }

  #read({ type, value, valueInfo }) {
    if (value === null) return null;
    if (type === "Date") return makeDate(value);
    if (type === "Json") return new JsonNode(readJson(value));
    if (type === "Object") return readJson(value, readClass(valueInfo.exactTypeName ?? valueInfo.objectTypeName ?? ""));
    return typeof value === "number" ? makeNumber(value, `java.lang.${type}`) : value;
  }

  #write(changes, name, value) {
    const json = writeJson(value);
    if (nameNumberClass(value)) {
      changes.setTyped(name, { type: nameNumberClass(value).replace("java.lang.", ""), value: toPlain(value) });
    } else if (value === null || typeof value !== "object") {
      changes.set(name, value);
    } else if (types.isDate(value)) {
      changes.set(name, new Date(value));
    } else if (value instanceof JsonNode) {
      changes.setTyped(name, { type: "json", value: json });
    } else {
      const objectTypeName = String(inferClass(value));
      if (objectTypeName.length > MAX_CLASS_LENGTH) {
        throw new Unsupported(`The variable ${name} mixes more classes than its type can name.`);
      }
      changes.setTyped(name, { type: "object", value: json, valueInfo: { objectTypeName, serializationDataFormat: "application/json" } });
    }
  }
}
