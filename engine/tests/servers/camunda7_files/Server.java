package camunda7;

import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.datatype.jsr310.JavaTimeModule;
import jakarta.servlet.Filter;
import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.io.ObjectInputStream;
import java.io.Serializable;
import java.math.BigDecimal;
import java.util.ArrayList;
import java.util.Date;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import org.camunda.bpm.engine.IdentityService;
import org.camunda.bpm.engine.delegate.DelegateExecution;
import org.camunda.bpm.engine.impl.context.Context;
import org.camunda.bpm.engine.impl.util.ClockUtil;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.web.servlet.ServletRegistrationBean;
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

  @Bean
  public ServletRegistrationBean<Decoder> decoder() {
    return new ServletRegistrationBean<>(new Decoder(), "/decode");
  }

  /** A class of an application, whose JSON does not tell the classes of its fields. */
  public static class Order {
    public Long id;
    public Integer count;
    public Short shelf;
    public UUID reference;
    public Date due;
    public Date paid;
    public BigDecimal price;
    public Float share;
    public List<Long> ids;
    public Set<String> tags;
    public Map<Long, String> names;
    public Map<UUID, String> notes;
    public List<Order> parts;

    // A script reads the fields, and an expression the getters.
    public Long getId() { return id; }
    public Integer getCount() { return count; }
    public Short getShelf() { return shelf; }
    public UUID getReference() { return reference; }
    public Date getDue() { return due; }
    public Date getPaid() { return paid; }
    public BigDecimal getPrice() { return price; }
    public Float getShare() { return share; }
    public List<Long> getIds() { return ids; }
    public Set<String> getTags() { return tags; }
    public Map<Long, String> getNames() { return names; }
    public Map<UUID, String> getNotes() { return notes; }
    public List<Order> getParts() { return parts; }
  }

  /** The tests declare this class to a cluster. As usual in an application, its fields are private. */
  public static class Invoice implements Serializable {
    private long id;
    private int count;
    private UUID reference;
    private Date due;
    private BigDecimal price;
    private double rate;
    private State state;
    private long[] numbers;
    private Set<String> tags;
    private List<Date> reminders;
    private Map<Long, String> names;
    private List<Invoice> parts;
    private String currency = "EUR";
    private long attempts = 7;
    private Address address = new Address();
    private List<String> remarks = new ArrayList<>();

    public enum State { OPEN, PAID }

    public static class Address implements Serializable {
      private String country = "DE";

      public String getCountry() { return country; }
    }

    public long getId() { return id; }
    public int getCount() { return count; }
    public UUID getReference() { return reference; }
    public Date getDue() { return due; }
    public BigDecimal getPrice() { return price; }
    public double getRate() { return rate; }
    public State getState() { return state; }
    public long[] getNumbers() { return numbers; }
    public Set<String> getTags() { return tags; }
    public List<Date> getReminders() { return reminders; }
    public Map<Long, String> getNames() { return names; }
    public List<Invoice> getParts() { return parts; }
    public String getCurrency() { return currency; }
    public Address getAddress() { return address; }
    public long getAttempts() { return attempts; }
    public List<String> getRemarks() { return remarks; }
    @JsonIgnore
    public int getPartCount() { return parts == null ? 0 : parts.size(); }
    public void setId(long id) { this.id = id; }
  }

  /** Writes a value in Java's serialization as JSON, so that a test can compare it with a node's. */
  public static class Decoder extends HttpServlet {
    private final ObjectMapper mapper = new ObjectMapper().registerModule(new JavaTimeModule());

    @Override
    protected void doPost(HttpServletRequest request, HttpServletResponse response) throws IOException {
      try (var input = new ObjectInputStream(request.getInputStream())) {
        mapper.writeValue(response.getOutputStream(), input.readObject());
      } catch (ClassNotFoundException error) {
        throw new IOException(error);
      }
    }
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

    /** Returns when a timer's text is due if the clock shows a time. The calendars are cycle, duration and dueDate. */
    public Date resolve(String calendar, String text, long now) {
      var calendars = Context.getProcessEngineConfiguration().getBusinessCalendarManager();
      ClockUtil.setCurrentTime(new Date(now));
      try {
        return calendars.getBusinessCalendar(calendar).resolveDuedate(text);
      } finally {
        ClockUtil.reset();
      }
    }
  }
}
