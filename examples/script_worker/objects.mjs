// A script never holds a Java object itself, but its facade. That shows what the object's class declares, and refuses
// any other look at it, so that JavaScript's own behaviour cannot silently take the place of Java's.
import { inspect } from "node:util";
import { toJava } from "./numbers.mjs";
import { realm } from "./realm.mjs";
import { Unsupported } from "./unsupported.mjs";

const objectsByFacade = new WeakMap();
const IN_EVERY_OBJECT = ["equals", "hashCode", "getClass", "clone"];

// Returns the Java object behind a script's value, or undefined.
export function findJava(value) {
  return objectsByFacade.get(value);
}

export function listNames(text) {
  return text.trim().split(/\s+/);
}

export class JavaObject {
  // The methods that a script can call. Each takes as many arguments as it has parameters.
  static methods = ["toString"];
  // Those of them that can take one more.
  static overloaded = [];
  // All other members that it has in Camunda 7. Only with this list is any further name known to be undefined there.
  static lacking = null;
  // The class of JavaScript from which it inherits in Camunda 7.
  static parent = "Object";
  // What a message calls it, and what that recommends.
  static noun = "a Java object";
  static advice = "Use its methods.";

  constructor() {
    const { parent } = this.constructor;
    // Only an array as the target makes `Array.isArray` true. The console looks at the target and not at the facade.
    const target = parent === "Array" ? [] : {};
    target[inspect.custom] = () => String(this.facade);
    this.facade = new Proxy(target, {
      get: (_, name) => (typeof name === "symbol" ? this.readSymbol(name) : this.#readName(name)),
      set: (_, name, value) => this.write(String(name), toJava(value)) ?? true,
      deleteProperty: (_, name) => this.erase(String(name)) ?? true,
      has: (_, name) => this.has(String(name)),
      ownKeys: () => this.listCopiedKeys(),
      getOwnPropertyDescriptor: (_, name) => this.describe(name),
      getPrototypeOf: () => realm.globals[parent].prototype,
      setPrototypeOf: () => this.refuse("change the prototype of"),
      defineProperty: () => this.refuse("define a property of"),
      preventExtensions: () => this.refuse("freeze"),
    });
    objectsByFacade.set(this.facade, this);
  }

  refuse(action, advice = this.constructor.advice) {
    throw new Unsupported(`The script worker cannot ${action} ${this.constructor.noun} as Camunda 7 does. ${advice}`);
  }

  #readName(name) {
    if (name !== "toJSON" || !realm.isStringifying || this.constructor.parent === "Date") return this.read(name);
    return () => this.stringify();
  }

  #call(name, values) {
    const { length } = this[name];
    const most = length + Number(this.constructor.overloaded.includes(name));
    if (values.length < length || values.length > most) {
      this.refuse(`call ${name} with ${values.length} arguments on`, `Java's ${name} takes ${length}.`);
    }
    const result = this[name](...values.map(toJava));
    return result instanceof JavaObject ? result.facade : result ?? null;
  }

  isLacking(name) {
    const { lacking, parent } = this.constructor;
    if (IN_EVERY_OBJECT.includes(name)) return true;
    return lacking ? lacking.includes(name) : !(name in realm.globals[parent].prototype);
  }

  // The following are what a script can do with a facade. A class overrides those that it can do as Camunda 7 does.

  read(name) {
    if (this.constructor.methods.includes(name)) return (...values) => this.#call(name, values);
    if (this.isLacking(name)) this.refuse(`read the member ${name} of`);
    return realm.globals[this.constructor.parent].prototype[name];
  }

  readSymbol(symbol) {
    if (symbol === Symbol.toPrimitive) return (hint) => this.toPrimitive(hint);
    return symbol === Symbol.iterator ? () => this.iterate() : undefined;
  }

  // Both `in` and `hasOwnProperty` see Java's members in Camunda 7.
  has(name) {
    if (this.constructor.methods.includes(name)) return true;
    if (this.isLacking(name) || name in realm.globals[this.constructor.parent].prototype) this.refuse(`look for ${name} in`);
    return false;
  }

  write(name) { this.refuse(`set the property ${name} of`); }
  erase(name) { this.refuse(`delete the property ${name} of`); }
  describe() { this.refuse("describe a property of"); }
  // For `for (key in it)`, for `{ ...it }`, and for `for (item of it)`.
  listKeys() { this.refuse("list the properties of"); }
  listCopiedKeys() { this.refuse("copy the properties of"); }
  iterate() { this.refuse("iterate over"); }
  toPrimitive() { return this.toString(); }
  toString() { this.refuse("make a text of"); }

  // Camunda 7 loses the content. That is harmless only in a log.
  stringify(advice) {
    return realm.isLogging ? {} : this.refuse("apply JSON.stringify to", `There it gives {}. ${advice ?? this.constructor.advice}`);
  }
}
