// Converts between Camunda 7's typed variables and a script's values.
import { types } from "node:util";
import { Variables } from "camunda-external-task-client-js";
import { checkClasses, classNames, findFragileClass, needsClass } from "./classes.mjs";
import { JavaList, JavaSet, parseCollection } from "./collections.mjs";
import { Unsupported } from "./unsupported.mjs";

// The common methods of Spin, in which Camunda 7 gives a Json variable to a script.
export class JsonNode {
  #value;

  constructor(value) { this.#value = value; }

  #require(type) {
    if (typeof this.#value !== type) throw new TypeError(`The JSON value is not a ${type}.`);
    return this.#value;
  }

  prop(name, ...values) {
    if (values.length) {
      this.#value[name] = JSON.parse(writeJson(values[0]));
      return this;
    }
    if (!this.hasProp(name)) throw new TypeError(`The JSON value has no property ${name}.`);
    return new JsonNode(this.#value[name]);
  }

  hasProp(name) { return Object.hasOwn(this.#value ?? {}, name); }
  elements() { return JavaList.from(this.#value, (item) => new JsonNode(item)); }
  isArray() { return Array.isArray(this.#value); }
  isNull() { return this.#value === null; }
  value() { return this.#value; }
  stringValue() { return this.#require("string"); }
  numberValue() { return this.#require("number"); }
  boolValue() { return this.#require("boolean"); }
  toJSON() { return this.#value; }
  toString() { return JSON.stringify(this.#value); }
}

// Refuses what JSON.stringify would drop or change, and the whole numbers that JavaScript may have rounded.
function writeJson(value) {
  return JSON.stringify(value ?? null, (_, part) => {
    if (typeof part === "number" && !(Math.abs(part) <= Number.MAX_SAFE_INTEGER)) {
      throw new Unsupported(`The number ${part} is not exact in JavaScript.`);
    }
    if (typeof part === "function" || types.isMap(part) || types.isSet(part) || types.isPromise(part)) {
      throw new TypeError("A variable cannot hold a function, a Map, a Set or a Promise.");
    }
    return part;
  });
}

function fitsNumber(value, type) {
  const limit = { Short: 2 ** 15, Long: 2 ** 63 }[type];
  return typeof value === "number" && (type === "Double" || (Number.isInteger(value) && Math.abs(value) < limit));
}

function nameClass(value) {
  if (value instanceof JavaSet) return "java.util.LinkedHashSet";
  return Array.isArray(value) ? "java.util.ArrayList" : "java.util.LinkedHashMap";
}

export class TaskVariables {
  #fetched;
  // A script can change a list or an object in place, so each is kept with the JSON that it had when it was read.
  #readValues = new Map();
  #setValues = new Map();
  #fragileClasses = [];

  constructor(fetched) {
    this.#fetched = new Map(Object.entries(fetched));
    this.names = [...this.#fetched.keys()];
  }

  has(name) { return this.#setValues.has(name) || this.#fetched.has(name); }
  get(name) { return this.#setValues.has(name) ? this.#setValues.get(name) : this.getFetched(name); }
  set(name, value) { this.#setValues.set(name, value ?? null); }

  getFetched(name) {
    if (!this.#fetched.has(name)) return null;
    if (!this.#readValues.has(name)) {
      const value = this.#read(this.#fetched.get(name));
      this.#readValues.set(name, { value, json: writeJson(value) });
    }
    return this.#readValues.get(name).value;
  }

  remove(name) {
    if (this.#fetched.has(name)) {
      throw new Unsupported(`A cluster cannot remove the variable ${name}. Let the script set it to null.`);
    }
    this.#setValues.delete(name);
  }

  listChanges() {
    const changes = new Variables();
    for (const [name, { value, json }] of this.#readValues) {
      if (!this.#setValues.has(name) && writeJson(value) !== json) this.#write(changes, name, value);
    }
    for (const [name, value] of this.#setValues) this.#write(changes, name, value);
    return changes;
  }

  #read({ type, value, valueInfo }) {
    if (value === null) return null;
    if (type === "Date") return new Date(value);
    if (type === "Json") return new JsonNode(JSON.parse(value));
    if (type !== "Object") return value;
    const parsed = parseCollection(value, valueInfo.objectTypeName);
    if (typeof parsed !== "object" && needsClass(valueInfo.objectTypeName)) {
      throw new Unsupported(`The script worker has no class ${valueInfo.objectTypeName}.`);
    }
    const fragileClass = findFragileClass(valueInfo.objectTypeName);
    if (fragileClass) this.#fragileClasses.push(fragileClass);
    return parsed;
  }

  #write(changes, name, value) {
    const json = writeJson(value);
    const formerType = this.#fetched.get(name)?.type;
    if (fitsNumber(value, formerType)) {
      changes.setTyped(name, { type: formerType, value });
    } else if (value === null || typeof value !== "object") {
      changes.set(name, value);
    } else if (types.isDate(value)) {
      changes.set(name, new Date(value));
    } else if (value instanceof JsonNode) {
      changes.setTyped(name, { type: "json", value: json });
    } else {
      const objectTypeName = classNames.get(value) ?? nameClass(value);
      // What a variable had when it was read cannot have come from another.
      const isFetched = value === this.#readValues.get(name)?.value;
      checkClasses(value, objectTypeName, isFetched ? [] : this.#fragileClasses);
      changes.setTyped(name, { type: "object", value: json, valueInfo: { objectTypeName, serializationDataFormat: "application/json" } });
    }
  }
}
