import io.camunda.client.CamundaClient;
import java.util.Map;

public class Greet {
  public static void main(String[] args) {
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
      System.out.println(result.getVariable("greeting"));
    }
  }
}
