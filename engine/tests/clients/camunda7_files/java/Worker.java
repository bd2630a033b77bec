import java.io.InputStream;
import java.util.Date;
import java.util.HashMap;
import java.util.Map;
import org.camunda.bpm.client.ExternalTaskClient;
import org.camunda.bpm.client.interceptor.auth.BasicAuthProvider;
import org.camunda.bpm.client.task.ExternalTask;
import org.camunda.bpm.client.task.ExternalTaskService;
import org.camunda.bpm.engine.variable.Variables;

/** A worker with Camunda 7's Java client. Arguments: URL, user, password and topic. */
public class Worker {
  public static void main(String[] arguments) {
    ExternalTaskClient client = ExternalTaskClient.create()
        .baseUrl(arguments[0])
        .addInterceptor(new BasicAuthProvider(arguments[1], arguments[2]))
        .asyncResponseTimeout(10_000)
        .lockDuration(600_000)
        .build();
    client.subscribe(arguments[3]).handler(Worker::handle).open();
    client.subscribe("idle").handler(Worker::handle).open();
  }

  static void handle(ExternalTask task, ExternalTaskService service) {
    if (task.getBusinessKey().equals("fail")) {
      int retries = task.getRetries() == null ? 1 : task.getRetries() - 1;
      service.handleFailure(task, "No stock", "line 1", retries, 1);
    } else if (task.getBusinessKey().equals("throw")) {
      service.handleBpmnError(task, "NO", "Too late", Map.of("why", "late"));
    } else if (task.getBusinessKey().equals("file")) {
      InputStream content = task.getVariable("scan");
      service.complete(task, Map.of("copy", Variables.fileValue("copy.txt").file(content).create()));
    } else {
      service.unlock(task);
      service.lock(task, 600_000);
      service.extendLock(task, 600_000);
      Map<String, Object> copies = new HashMap<>();
      for (String name : task.getAllVariables().keySet()) {
        copies.put(name + "2", task.getVariableTyped(name));
      }
      // These casts fail unless the types are right.
      Short small = task.getVariable("small");
      Long large = task.getVariable("large");
      Double real = task.getVariable("real");
      Date day = task.getVariable("day");
      Map<String, Object> cast = Map.of("small2", small, "large2", large, "real2", real, "day2", day);
      copies.keySet().removeAll(cast.keySet());
      service.setVariables(task, cast);
      service.complete(task, copies);
    }
  }
}
