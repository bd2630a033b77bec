"""A Camunda 8 model whose user task `fill` links the latest version of the form `check`."""

CAMUNDA_8 = b"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
  xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"><process id="process" isExecutable="true">
  <startEvent id="start"/><sequenceFlow id="flow" sourceRef="start" targetRef="fill"/>
  <userTask id="fill"><extensionElements>
    <zeebe:userTask/><zeebe:formDefinition formId="check" bindingType="latest"/>
  </extensionElements></userTask>
</process></definitions>"""
