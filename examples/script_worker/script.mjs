// Runs one script with the names that Camunda 7 gives it. Add here what else your scripts need.
import vm from "node:vm";
import { JsonNode } from "./variables.mjs";

export class BpmnError extends Error {
  constructor(code, message) {
    super(message);
    if (!code) throw new TypeError("A BpmnError needs a code.");
    this.code = String(code);
  }
}

function makeExecution(task, variables) {
  const execution = {
    hasVariable: (name) => variables.has(name),
    getVariable: (name) => variables.get(name),
    setVariable: (name, value) => variables.set(name, value),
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
  return new Proxy(execution, {
    get(target, name) {
      if (name in target) return target[name];
      throw new TypeError(`The script worker has no execution.${String(name)}.`);
    },
  });
}

export function runScript(task, variables, timeout) {
  const { script, resultVariable } = task.extensionProperties;
  if (!script) throw new Error("The task has no script.");
  const engine = { bpm: { engine: { delegate: { BpmnError } } } };
  const globals = {
    execution: makeExecution(task, variables),
    S: (value) => new JsonNode(JSON.parse(typeof value === "string" ? value : JSON.stringify(value))),
    print: console.log,
    console,
    org: { camunda: engine, operaton: engine, cibseven: engine },
  };
  // As in Camunda 7, an assignment changes only the script's own name, and not the process variable.
  const assigned = new Map();
  for (const name of variables.names.filter((each) => each !== "execution")) {
    Object.defineProperty(globals, name, {
      configurable: true,
      get: () => (assigned.has(name) ? assigned.get(name) : variables.get(name)),
      set: (value) => assigned.set(name, value),
    });
  }
  const result = vm.runInNewContext(script, globals, { filename: task.activityId, timeout, microtaskMode: "afterEvaluate" });
  if (resultVariable) variables.set(resultVariable, result);
}
