// The common methods of Spin, in which Camunda 7 gives a Json variable to a script.
import { ANY } from "./classes.mjs";
import { JavaList } from "./collections.mjs";
import { JavaException } from "./errors.mjs";
import { readJson, writeJson } from "./json.mjs";
import { JavaMap } from "./maps.mjs";
import { FLOAT, INTEGER, LONG, makeNumber, toPlain } from "./numbers.mjs";
import { findJava, JavaObject, listNames } from "./objects.mjs";

// GraalJS chooses among Spin's methods by a number's value. For a fraction, it takes the one for a Float.
function toSpinNumber(number) {
  if (!Number.isInteger(number)) return makeNumber(Math.fround(number), FLOAT);
  return number === (number | 0) ? makeNumber(number | 0, INTEGER) : makeNumber(number, LONG);
}

function throwJsonError(kind, text) {
  throw new JavaException(`org.camunda.spin.json.SpinJson${kind}Exception`, `SPIN/JACKSON-JSON-${text}`);
}

export class JsonNode extends JavaObject {
  static methods = listNames("prop hasProp elements isArray isNull value stringValue numberValue boolValue toString");
  static overloaded = ["prop"];
  static lacking = listNames(`
    append contains deleteProp fieldNames getDataFormatName getNodeType indexOf insertAfter insertAt insertBefore isBoolean
    isNumber isObject isString isValue jsonPath lastIndexOf mapTo propList remove removeAt removeLast unwrap writeToWriter
  `);
  static noun = "a Spin node";
  static advice = "Use node.toString() for its JSON, and JSON.parse(node.toString()) for a JavaScript object.";

  #value;

  constructor(value) {
    super();
    this.#value = value;
  }

  get #kind() {
    if (this.#value === null) return "NULL";
    return Array.isArray(this.#value) ? "ARRAY" : (typeof toPlain(this.#value)).toUpperCase();
  }

  #require(expected, ...kinds) {
    if (!kinds.includes(this.#kind)) throwJsonError("DataFormat", `01002 Expected '${expected}', got '${this.#kind}'`);
    return this.#value;
  }

  static #convert(value) {
    // A node that becomes a property stays the same node, so a later change of it shows there.
    if (findJava(value) instanceof JsonNode) return findJava(value).#value;
    return typeof value === "number" ? toSpinNumber(value) : readJson(writeJson(value, "list"));
  }

  prop(name, ...values) {
    if (values.length) {
      findJava(this.#require("Object", "OBJECT")).put(String(name), JsonNode.#convert(toPlain(values[0])));
      return this;
    }
    if (!this.hasProp(name)) throwJsonError("Property", `01004 Unable to find '${name}'`);
    return new JsonNode(findJava(this.#value).get(String(name)));
  }

  elements() { return new JavaList(ANY, Array.from(this.#require("SpinList", "ARRAY"), (item) => new JsonNode(item).facade)); }
  hasProp(name) { return findJava(this.#value) instanceof JavaMap && findJava(this.#value).containsKey(String(name)); }
  isArray() { return this.#kind === "ARRAY"; }
  isNull() { return this.#value === null; }
  value() { return this.#require("String/Number/Boolean/Null", "STRING", "NUMBER", "BOOLEAN", "NULL"); }
  stringValue() { return this.#require("String", "STRING"); }
  numberValue() { return this.#require("Number", "NUMBER"); }
  boolValue() { return this.#require("Boolean", "BOOLEAN"); }
  toString() { return writeJson(this.#value); }
}

// What a script gets for `S`.
export function makeNode(value) {
  if (findJava(value) instanceof JsonNode) return value;
  const json = typeof value === "string" ? value : writeJson(value, "list");
  if (!/^\s*[[{]/.test(json)) {
    throw new JavaException("org.camunda.spin.spi.SpinDataFormatException", "SPIN-01004 No matching data format detected");
  }
  try {
    return new JsonNode(readJson(json)).facade;
  } catch (error) {
    if (error instanceof SyntaxError) throwJsonError("DataFormat", "01001 Unable to parse input into json node");
    throw error;
  }
}
