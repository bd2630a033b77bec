import static io.camunda.process.test.api.CamundaAssert.assertThat;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.camunda.client.CamundaClient;
import io.camunda.client.api.response.ProcessInstanceEvent;
import io.camunda.process.test.api.CamundaAssert;
import io.camunda.process.test.api.CamundaProcessTest;
import io.camunda.process.test.api.CamundaProcessTestContext;
import io.camunda.process.test.api.assertions.DecisionSelectors;
import io.camunda.process.test.api.assertions.ProcessInstanceSelectors;
import io.camunda.process.test.api.assertions.UserTaskSelectors;
import java.time.Duration;
import java.time.Instant;
import java.util.Map;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** Tests the claim of models.py. */
@CamundaProcessTest
public class ClaimTest {
  private CamundaClient client;
  private CamundaProcessTestContext context;

  @BeforeEach
  void deployToAnEmptyEngine() {
    CamundaAssert.setAssertionTimeout(Duration.ofSeconds(60));
    assertEquals(0, client.newProcessInstanceSearchRequest().execute().items().size());
    assertEquals(0, client.newProcessDefinitionSearchRequest().execute().items().size());
    assertEquals(0, Duration.between(Instant.now(), context.getCurrentTime()).toHours());
    client.newDeployResourceCommand().addResourceFile("claim.bpmn").addResourceFile("discount.dmn").execute();
  }

  private ProcessInstanceEvent start() {
    return client.newCreateInstanceCommand().bpmnProcessId("claim").latestVersion()
        .variables(Map.of("id", "7", "total", 150)).execute();
  }

  @Test
  void approved() {
    var payments = context.mockJobWorker("pay").thenComplete(Map.of("receipt", "x".repeat(20_000)));
    var claim = start();

    assertThat(DecisionSelectors.byId("discount")).isEvaluated().hasOutput(10).hasMatchedRules(2).hasNotMatchedRules(1);
    var task = UserTaskSelectors.byElementId("approve");
    assertThat(task).isCreated().hasAssignee("ada").hasCandidateGroup("finance").hasPriority(50);
    assertThat(claim).isNotWaitingForMessage("sent");
    context.completeUserTask(task, Map.of("approved", true));
    assertThat(task).isCompleted();
    assertThat(claim).isActive().hasActiveElementsExactly("wait").isWaitingForMessage("sent", "7");
    client.newPublishMessageCommand().messageName("sent").correlationKey("7").execute();

    assertThat(claim).isCompleted().hasCorrelatedMessage("sent", "7")
        .hasCompletedElementsInOrder("start", "rate", "pay", "approve", "wait", "end")
        .hasVariables(Map.of("approved", true, "receipt", "x".repeat(20_000)))
        .hasLocalVariable("pay", "amount", 140).hasNotActivatedElements("late").hasNoActiveIncidents();
    assertEquals(1, payments.getInvocations());
  }

  @Test
  void expired() {
    context.setTime(Instant.parse("2020-02-01T00:00:00Z"));
    var claim = start();
    context.completeJob("pay");
    assertThat(claim).hasActiveElements("approve");

    context.increaseTime(Duration.ofDays(366));

    assertEquals(0, Duration.between(Instant.parse("2021-02-01T00:00:00Z"), context.getCurrentTime()).toHours());
    assertThat(claim).isCompleted().hasTerminatedElements("approve").hasCompletedElementsInOrder("late", "expired");
    assertThat(UserTaskSelectors.byElementId("approve")).isCanceled();
  }

  @Test
  void declined() {
    context.mockDmnDecision("discount", 50);
    context.mockChildProcess("appeals", Map.of("appeal", "lost"));
    context.mockJobWorker("pay").thenThrowBpmnError("DECLINED");

    assertThat(start()).isCompleted().hasCompletedElement("refused", 1)
        .hasVariable("percent", 50).hasVariable("appeal", "lost");
    assertThat(ProcessInstanceSelectors.byProcessId("appeals")).isCompleted();
  }

  @Test
  void stuck() {
    var claim = start();
    context.throwBpmnErrorFromJob("pay", "UNHEARD_OF");
    assertThat(claim).hasActiveIncidents();

    client.newCancelInstanceCommand(claim.getProcessInstanceKey()).execute();

    assertThat(claim).isTerminated().hasNoActiveIncidents();
    var failure = assertThrows(AssertionError.class, () -> assertThat(claim).hasNotActivatedElements("pay"));
    assertTrue(failure.getMessage().contains("pay"));
  }

  @Test
  void decisionAlone() {
    var response = client.newEvaluateDecisionCommand().decisionId("discount").variable("total", 5).execute();

    assertThat(response).isEvaluated().hasOutput(0).hasMatchedRules(1);
  }
}
