// The element templates of the cluster's connectors.
window.connectorTemplates = (() => {
  const REQUIRED = { constraints: { notEmpty: true }, optional: false };
  const FEEL = { feel: "required" };
  const SECRET = { ...REQUIRED, description: "Write {{secrets.NAME}} to keep the value out of the model." };

  const GENERAL_TYPES = { "bpmn:ServiceTask": "bpmn:Task", "bpmn:AdHocSubProcess": "bpmn:SubProcess" };

  const when = (property, ...oneOf) => ({ condition: { property, oneOf } });
  const oneOf = (names) => ({
    type: "Dropdown",
    feel: undefined,
    optional: undefined,
    value: Object.keys(names)[0],
    choices: Object.entries(names).map(([value, name]) => ({ name, value })),
  });
  const hidden = (value, binding) => ({ type: "Hidden", value, binding });
  const field = (id, label, binding, options) => Object.assign({ id, label, binding, type: "String", optional: true }, ...options);
  const input = (name, label, ...options) => field(name, label, { type: "zeebe:input", name }, [{ feel: "optional" }, ...options]);
  const header = (key, label, ...options) => field(key, label, { type: "zeebe:taskHeader", key }, options);
  const property = (name, label, ...options) => field(name, label, { type: "zeebe:property", name }, options);

  const template = (id, name, description, elementType, fixed, groups) => ({
    $schema: "https://unpkg.com/@camunda/zeebe-element-templates-json-schema/resources/schema.json",
    id: `flowplane.${id}`,
    version: 1,
    name,
    description,
    category: { id: "connectors", name: "Connectors" },
    appliesTo: [GENERAL_TYPES[elementType.value] ?? elementType.value],
    elementType,
    groups: Object.keys(groups).map((label) => ({ id: label, label, openByDefault: true })),
    properties: [...fixed, ...Object.entries(groups).flatMap(([group, fields]) => fields.map((it) => ({ ...it, group })))],
  });

  const sends = (type) => when("authentication.type", type);
  const OAUTH = "oauth-client-credentials-flow";
  const rest = template("rest", "REST connector", "Sends an HTTP request.", { value: "bpmn:ServiceTask" }, [
    hidden("io.camunda:http-json:1", { type: "zeebe:taskDefinition", property: "type" }),
  ], {
    Request: [
      input("method", "Method", oneOf({ GET: "GET", POST: "POST", PUT: "PUT", PATCH: "PATCH", DELETE: "DELETE" })),
      input("url", "URL", REQUIRED),
      input("queryParameters", "Query parameters", FEEL),
      input("headers", "Headers", FEEL),
      input("body", "Body", FEEL, when("method", "POST", "PUT", "PATCH")),
    ],
    Authentication: [
      input("authentication.type", "Type", oneOf({ noAuth: "None", bearer: "Bearer token", basic: "Basic", apiKey: "API key", [OAUTH]: "OAuth client credentials" })),
      input("authentication.token", "Token", SECRET, sends("bearer")),
      input("authentication.username", "Username", REQUIRED, sends("basic")),
      input("authentication.password", "Password", SECRET, sends("basic")),
      input("authentication.apiKeyLocation", "Send it as", oneOf({ headers: "Header", query: "Query parameter" }), sends("apiKey")),
      input("authentication.name", "Name of the header or parameter", REQUIRED, sends("apiKey")),
      input("authentication.value", "API key", SECRET, sends("apiKey")),
      input("authentication.oauthTokenEndpoint", "Token endpoint", REQUIRED, sends(OAUTH)),
      input("authentication.clientId", "Client ID", REQUIRED, sends(OAUTH)),
      input("authentication.clientSecret", "Client secret", SECRET, sends(OAUTH)),
      input("authentication.clientAuthentication", "Send them in", oneOf({ basicAuthHeader: "A header", credentialsBody: "The body" }), sends(OAUTH)),
      input("authentication.scopes", "Scopes", sends(OAUTH)),
      input("authentication.audience", "Audience", sends(OAUTH)),
    ],
    Response: [
      header("resultVariable", "Result variable"),
      header("resultExpression", "Result expression", FEEL, { description: "For example: {stock: response.body.in_stock}" }),
    ],
    Failures: [
      input("readTimeoutInSeconds", "Timeout in seconds"),
      field("retries", "Retries", { type: "zeebe:taskDefinition", property: "retries" }, [REQUIRED, { value: "3" }]),
      header("retryBackoff", "Pause before a retry", { description: "For example: PT30S" }),
      header("errorExpression", "Error expression", FEEL),
    ],
  });

  const SERVER = "provider.openaiCompatible";
  const TEXT = { type: "Text" };
  const CHECKBOX = { type: "Boolean", feel: "static", optional: undefined, value: false };
  const answers = (type) => when("data.response.format.type", type);
  const agent = template("agent", "AI agent", "Lets a chat model choose among the elements inside it.", { value: "bpmn:AdHocSubProcess" }, [
    hidden("io.camunda.agenticai:aiagent-job-worker:1", { type: "zeebe:taskDefinition", property: "type" }),
    hidden("toolCallResults", { type: "zeebe:adHoc", property: "outputCollection" }),
    hidden("={id: toolCall._meta.id, name: toolCall._meta.name, content: toolCallResult}", { type: "zeebe:adHoc", property: "outputElement" }),
    hidden("openaiCompatible", { type: "zeebe:input", name: "provider.type" }),
  ], {
    "Chat model": [
      input(`${SERVER}.endpoint`, "Endpoint", REQUIRED, { description: "The URL before /chat/completions, at a server with OpenAI’s chat API." }),
      input(`${SERVER}.authentication.apiKey`, "API key", { description: SECRET.description }),
      input(`${SERVER}.model.model`, "Model", REQUIRED),
      input(`${SERVER}.model.parameters.maxCompletionTokens`, "Most tokens in one answer"),
      input(`${SERVER}.model.parameters.temperature`, "Temperature"),
    ],
    Prompts: [
      input("data.systemPrompt.prompt", "Instructions", TEXT, { description: "Each element inside the agent is a tool. Describe it in its documentation, declare its parameters with fromAi, and set toolCallResult." }),
      input("data.userPrompt.prompt", "Prompt", TEXT, REQUIRED),
      // Even without a value, the mapping keeps the conversation within the agent.
      input("agentContext", "Conversation to continue", FEEL, { optional: false, description: "For example: agent.context" }),
    ],
    Limits: [
      input("data.limits.maxModelCalls", "Most calls of the chat model", REQUIRED, { value: "10" }),
      input("data.memory.contextWindowSize", "Most messages in one call", REQUIRED, { value: "20" }),
      input("data.events.behavior", "When an event occurs", oneOf({ WAIT_FOR_TOOL_CALL_RESULTS: "Wait for the running tools", INTERRUPT_TOOL_CALLS: "Cancel the running tools" })),
    ],
    Answer: [
      field("resultVariable", "Result variable", { type: "zeebe:output", source: "=agent" }, [REQUIRED, { value: "agent" }]),
      input("data.response.format.type", "Format", oneOf({ text: "Text, as responseText", json: "JSON, as responseJson" })),
      input("data.response.format.schema", "JSON Schema", FEEL, answers("json")),
      input("data.response.includeAgentContext", "Include the conversation, as context", CHECKBOX),
    ],
    Failures: [
      input(`${SERVER}.timeouts.timeout`, "Timeout", { description: "The default is PT3M." }),
      field("retries", "Retries", { type: "zeebe:taskDefinition", property: "retries" }, [REQUIRED, { value: "3" }]),
      header("retryBackoff", "Pause before a retry", { value: "PT10S" }),
      header("errorExpression", "Error expression", FEEL),
    ],
  });

  const expects = (type) => when("inbound.auth.type", type);
  const isSigned = when("inbound.shouldValidateHmac", "enabled");
  const WEBHOOK = hidden("io.camunda:webhook:1", { type: "zeebe:property", name: "inbound.type" });
  const webhookGroups = {
    Request: [
      property("inbound.context", "Path", REQUIRED, { description: "It follows /inbound/ in the cluster’s REST address." }),
      property("inbound.method", "Method", oneOf({ post: "POST", put: "PUT", get: "GET", any: "Any" })),
      property("activationCondition", "Activation condition", FEEL),
    ],
    Authentication: [
      property("inbound.auth.type", "Type", oneOf({ APIKEY: "API key", BASIC: "Basic", JWT: "JWT", NONE: "None" })),
      property("inbound.auth.apiKey", "API key", SECRET, expects("APIKEY")),
      property("inbound.auth.apiKeyLocator", "Where the request has it", REQUIRED, FEEL, { value: "=request.headers.authorization" }, expects("APIKEY")),
      property("inbound.auth.username", "Username", REQUIRED, expects("BASIC")),
      property("inbound.auth.password", "Password", SECRET, expects("BASIC")),
      property("inbound.auth.jwt.jwkUrl", "URL of the public keys", REQUIRED, expects("JWT")),
      property("inbound.auth.jwt.issuer", "Issuer", expects("JWT")),
      property("inbound.auth.jwt.audience", "Audience", expects("JWT")),
      property("inbound.shouldValidateHmac", "HMAC signature", oneOf({ disabled: "Not checked", enabled: "Required" })),
      property("inbound.hmacSecret", "HMAC secret", SECRET, isSigned),
      property("inbound.hmacHeader", "Header with the signature", REQUIRED, isSigned),
      property("inbound.hmacAlgorithm", "Algorithm", oneOf({ sha_256: "SHA-256", sha_512: "SHA-512", sha_1: "SHA-1" }), isSigned),
    ],
    Variables: [
      property("resultVariable", "Result variable"),
      property("resultExpression", "Result expression", FEEL, { description: "For example: {item: request.body.item}" }),
    ],
  };
  const start = template("webhook-start", "Webhook start event", "Starts an instance for each HTTP request.", { value: "bpmn:StartEvent" }, [WEBHOOK], webhookGroups);

  const messageName = { type: "Hidden", generatedValue: { type: "uuid" }, binding: { type: "bpmn:Message#property", name: "name" } };
  const waiting = (id, name, value) => template(id, name, "Waits for an HTTP request.", { value, eventDefinition: "bpmn:MessageEventDefinition" }, [WEBHOOK, messageName], {
    ...webhookGroups,
    Correlation: [
      field("correlationKey", "Key of the instance", { type: "bpmn:Message#zeebe:subscription#property", name: "correlationKey" }, [REQUIRED, FEEL]),
      property("correlationKeyExpression", "Key in the request", REQUIRED, FEEL, { description: "For example: request.body.orderId" }),
      property("messageIdExpression", "Message ID", FEEL),
    ],
  });

  // The library's check takes an undefined member for a present one.
  return JSON.parse(JSON.stringify([
    rest,
    agent,
    start,
    waiting("webhook-catch", "Webhook catch event", "bpmn:IntermediateCatchEvent"),
    waiting("webhook-boundary", "Webhook boundary event", "bpmn:BoundaryEvent"),
  ]));
})();
