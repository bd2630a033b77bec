// Converts between Camunda 7's typed variables and a script's values.
import { Variables } from "camunda-external-task-client-js";
import { declareClasses, readClass } from "./classes.mjs";
import { JavaDate } from "./dates.mjs";
import { guesses } from "./guesses.mjs";
import { inferClass, MAX_CLASS_LENGTH } from "./inference.mjs";
import { readJson, writeJson } from "./json.mjs";
import { makeNumber, nameNumberClass, toJava, toPlain } from "./numbers.mjs";
import { findJava } from "./objects.mjs";
import { JsonNode } from "./spin.mjs";
import { Unsupported } from "./unsupported.mjs";

// The Long 7 and the Integer 7 have the same JSON.
function describe(value) {
  return findJava(value) instanceof JsonNode ? String(value) : `${writeJson(value)} ${inferClass(value)}`;
}

// Camunda 7 stores a Date or Json as it is when it is set, and an Object as it is at the end.
function capture(value) {
  const java = findJava(value);
  if (java instanceof JavaDate) return new JavaDate(java.date).facade;
  return java instanceof JsonNode ? new JsonNode(readJson(String(value))).facade : value;
}

export class TaskVariables {
  #fetched;
  // A script can change a list or an object in place, so each is kept with what it was when it was read.
  #readValues = new Map();
  #setValues = new Map();
  // What will be stored for each of those.
  #storedValues = new Map();

  constructor(fetched, classes) {
    this.#fetched = new Map(Object.entries(fetched));
    this.names = [...this.#fetched.keys()];
    guesses.areMade = false;
    declareClasses(classes);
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
    guesses.areMade ||= valueInfo?.hasGuessedClasses === true;
    if (type === "Date") return new JavaDate(value).facade;
    if (type === "Json") return new JsonNode(readJson(value)).facade;
    if (type === "Object") return readJson(value, readClass(valueInfo.exactTypeName ?? valueInfo.objectTypeName ?? ""));
    return typeof value === "number" ? makeNumber(value, `java.lang.${type}`) : value;
  }

  #write(changes, name, value) {
    const java = findJava(value);
    const json = java instanceof JsonNode ? String(value) : writeJson(value);
    const guessed = guesses.areMade ? { hasGuessedClasses: true } : {};
    if (nameNumberClass(value)) {
      const type = nameNumberClass(value).replace("java.lang.", "");
      changes.setTyped(name, { type, value: toPlain(value), valueInfo: guessed });
    } else if (typeof value === "string") {
      changes.setTyped(name, { type: "string", value, valueInfo: guessed });
    } else if (value === null || typeof value !== "object") {
      changes.set(name, value);
    } else if (java instanceof JavaDate) {
      changes.set(name, java.date);
    } else if (java instanceof JsonNode) {
      changes.setTyped(name, { type: "json", value: json });
    } else {
      const type = inferClass(value);
      if (String(type).length > MAX_CLASS_LENGTH) {
        throw new Unsupported(`The variable ${name} mixes more classes than its type can name.`);
      }
      const names = { objectTypeName: type.write(false), exactTypeName: String(type) };
      const valueInfo = { ...names, ...guessed, serializationDataFormat: "application/json" };
      changes.setTyped(name, { type: "object", value: json, valueInfo });
    }
  }
}
