import io.camunda.client.CamundaClient;

void main() throws InterruptedException {
  try (var client = CamundaClient.newClientBuilder().build()) {
    client.newWorker().jobType("JOB_TYPE").handler((jobs, job) -> {
      // Do the work here, and pass the variables to set. An exception fails the job.
      IO.println(job.getKey() + " " + job.getVariables());
      jobs.newCompleteCommand(job).variables(Map.of()).send().join();
    }).open();

    Thread.currentThread().join();
  }
}
