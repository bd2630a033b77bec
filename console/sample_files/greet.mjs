import { Camunda8 } from "@camunda8/sdk";

const client = new Camunda8().getZeebeGrpcApiClient();
await client.deployResource({ processFilename: "greet.bpmn" });

client.createWorker({
  taskType: "greet",
  taskHandler: (job) => job.complete({ greeting: `Hello, ${job.variables.name}!` }),
});

const result = await client.createProcessInstanceWithResult({
  bpmnProcessId: "greet",
  variables: { name: "Ada" },
});
console.log(result.variables.greeting);
process.exit();
