import { Camunda8 } from "@camunda8/sdk";

const client = new Camunda8().getZeebeGrpcApiClient();

client.createWorker({
  taskType: "JOB_TYPE",
  taskHandler: (job) => {
    // Do the work here, and pass the variables to set. An exception fails the job.
    console.log(job.key, job.variables);
    return job.complete({});
  },
});
