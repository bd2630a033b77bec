package camunda7;

import jakarta.servlet.Filter;
import jakarta.servlet.http.HttpServletRequest;
import org.camunda.bpm.engine.IdentityService;
import org.camunda.bpm.engine.delegate.DelegateExecution;
import org.camunda.bpm.engine.impl.context.Context;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Bean;

/** Camunda 7 with its REST API and Spin. */
@EnableAutoConfiguration
public class Server {
  public static void main(String[] arguments) {
    SpringApplication.run(Server.class, arguments);
  }

  /** Trusts the user that a proxy names. Some limits apply only to a request with a user. */
  @Bean
  public Filter proxyLogin(IdentityService identities) {
    return (request, response, chain) -> {
      String user = ((HttpServletRequest) request).getHeader("X-Forwarded-User");
      if (user != null) {
        identities.setAuthenticatedUserId(user);
      }
      try {
        chain.doFilter(request, response);
      } finally {
        identities.clearAuthentication();
      }
    };
  }

  @Bean
  public Probe probe() {
    return new Probe();
  }

  /** Evaluates many expressions in one instance, which takes far less time than an instance for each. */
  public static class Probe {
    /** Sets the variable resultN or errorN for the expression at position N. */
    public void evaluate(DelegateExecution execution, Iterable<String> texts) {
      var expressions = Context.getProcessEngineConfiguration().getExpressionManager();
      int position = 0;
      for (String text : texts) {
        try {
          execution.setVariable("result" + position, expressions.createExpression(text).getValue(execution));
        } catch (RuntimeException error) {
          execution.setVariable("error" + position, error.toString());
        }
        position++;
      }
    }
  }
}
