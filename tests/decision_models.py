"""A process whose task asks for a price, which requires a discount. From 100 to 200, two of its rules overlap."""

DECISIONS = """<definitions xmlns="https://www.omg.org/spec/DMN/20191111/MODEL/" id="{id}-file">
  <decision id="{id}" name="Price">
    <informationRequirement><requiredDecision href="#{id}-discount"/></informationRequirement>
    <literalExpression><text>total - discount + postage</text></literalExpression>
  </decision>
  <decision id="{id}-discount" name="Discount &lt;b>"><variable name="discount"/>
    <decisionTable>
      <input label="Order total"><inputExpression><text>total</text></inputExpression></input>
      <input><inputExpression><text>customer.tier</text></inputExpression></input>
      <output name="discount"/>
      <rule><inputEntry><text>&lt;= 200</text></inputEntry><inputEntry/><outputEntry><text>0</text></outputEntry></rule>
      <rule><inputEntry><text>>= 100</text></inputEntry><inputEntry><text>"gold"</text></inputEntry>
        <outputEntry><text>total / 10</text></outputEntry></rule>
      <rule><inputEntry><text>> 200</text></inputEntry><inputEntry><text>not("gold")</text></inputEntry>
        <outputEntry><text>5</text></outputEntry></rule>
    </decisionTable>
  </decision>
</definitions>"""
PRICING = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
  xmlns:zeebe="http://camunda.org/schema/zeebe/1.0">
  <process id="{id}" isExecutable="true">
    <startEvent id="start"/><sequenceFlow id="flow" sourceRef="start" targetRef="decide"/>
    <businessRuleTask id="decide" name="Find the price">
      <extensionElements><zeebe:calledDecision decisionId="{id}" resultVariable="price"/></extensionElements>
    </businessRuleTask>
  </process>
</definitions>"""
GOLD = {"customer": {"tier": "gold"}, "postage": 4}
