import io.camunda.client.CamundaClient;

void main() {
  try (var client = CamundaClient.newClientBuilder().build()) {
    client.newDeployResourceCommand().addResourceFile("greet.bpmn").send().join();

    client.newWorker().jobType("greet").handler((jobs, job) ->
        jobs.newCompleteCommand(job)
            .variables(Map.of("greeting", "Hello, " + job.getVariable("name") + "!"))
            .send().join()
    ).open();

    var result = client.newCreateInstanceCommand()
        .bpmnProcessId("greet").latestVersion()
        .variables(Map.of("name", "Ada"))
        .withResult().send().join();
    IO.println(result.getVariable("greeting"));
  }
}
