// Runs one script with the names that Camunda 7 gives it. Add here what else your scripts need.
import vm from "node:vm";
import { COLLECTION_CLASSES } from "./collections.mjs";
import { readJson, writeJson } from "./json.mjs";
import { addOperators } from "./operators.mjs";
import { rewrite } from "./rewriting.mjs";
import { runSupported, Unsupported } from "./unsupported.mjs";
import { JsonNode } from "./variables.mjs";

export class BpmnError extends Error {
  constructor(code, message) {
    super(message);
    if (!code) throw new TypeError("A BpmnError needs a code.");
    this.code = String(code);
  }
}

export const LANGUAGES = ["javascript", "js", "ecmascript", "graal.js", "nashorn"];
export const CLASSES = { ...COLLECTION_CLASSES };
for (const product of ["camunda", "operaton", "cibseven"]) CLASSES[`org.${product}.bpm.engine.delegate.BpmnError`] = BpmnError;
// The names with which a class can begin in GraalJS.
const PACKAGES = ["com", "edu", "java", "javafx", "javax", "org", "Packages"];

// Nashorn, which Camunda 7 had before 7.16, gives these methods of Java to every string.
const STRING_METHODS = new vm.Script(`
  for (const [name, value] of Object.entries({
    equals(other) { return String(this) === other; },
    equalsIgnoreCase(other) { return typeof other === "string" && this.toLowerCase() === other.toLowerCase(); },
    contains(part) { return this.includes(part); },
    isEmpty() { return this.length === 0; },
  })) Object.defineProperty(String.prototype, name, { value, writable: true, configurable: true });
`);

function findClass(name) {
  if (!Object.hasOwn(CLASSES, name)) throw new Unsupported(`The script worker has no class ${name}.`);
  return CLASSES[name];
}

// Returns what a script gets for a name such as `java.util`.
function makePackage(path) {
  return new Proxy({}, {
    get(_, part) {
      const name = `${path}.${String(part)}`;
      return Object.keys(CLASSES).some((each) => each.startsWith(`${name}.`)) ? makePackage(name) : findClass(name);
    },
  });
}

function makeExecution(task, variables) {
  const execution = {
    hasVariable: (name) => variables.has(name),
    getVariable: (name) => variables.get(name),
    setVariable: (name, value) => variables.set(name, value),
    removeVariable: (name) => variables.remove(name),
  };
  const properties = {
    id: task.executionId,
    processInstanceId: task.processInstanceId,
    processDefinitionId: task.processDefinitionId,
    businessKey: task.businessKey,
    processBusinessKey: task.businessKey,
    currentActivityId: task.activityId,
  };
  for (const [name, value] of Object.entries(properties)) {
    execution[name] = value;
    execution[`get${name[0].toUpperCase()}${name.slice(1)}`] = () => value;
  }
  // A script must not go on with `undefined` where Camunda 7 has a value.
  function findMember(_, name) {
    if (name in execution) return execution[name];
    throw new Unsupported(`The script worker has no execution.${String(name)}.`);
  }
  return new Proxy(execution, { get: findMember, has: (_, name) => findMember(_, name) !== undefined });
}

export function runScript(task, variables, timeout) {
  const { script, resultVariable } = task.extensionProperties;
  if (!script) throw new Error("The task has no script.");
  // A contextified object would hide the error of a variable that cannot be read, as if the variable did not exist.
  const context = vm.createContext(vm.constants.DONT_CONTEXTIFY, { microtaskMode: "afterEvaluate" });
  STRING_METHODS.runInContext(context);
  addOperators(context);
  Object.assign(context, {
    execution: makeExecution(task, variables),
    S: (value) => new JsonNode(readJson(typeof value === "string" ? value : writeJson(value))),
    print: console.log,
    console,
    Java: { type: findClass },
  });
  for (const name of PACKAGES) context[name] = makePackage(name);
  // As in Camunda 7, an assignment changes only the script's own name, and not the process variable.
  // And that name keeps its value after `execution.setVariable`.
  const assigned = new Map();
  for (const name of variables.names.filter((each) => each !== "execution")) {
    // This leaves out a variable with a constant's name, such as NaN, where Object.defineProperty would throw.
    Reflect.defineProperty(context, name, {
      configurable: true,
      get: () => (assigned.has(name) ? assigned.get(name) : variables.getFetched(name)),
      set: (value) => assigned.set(name, value),
    });
  }
  const result = runSupported(() => vm.runInContext(rewrite(script), context, { filename: task.activityId, timeout }));
  // As in Camunda 7, a script without a result leaves its variable alone.
  if (resultVariable && result !== null && result !== undefined) variables.set(resultVariable, result);
}
