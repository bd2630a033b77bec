"""A caller with a message, a signal and a timer to start it, and a called process that waits for events."""

EVENTS = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:z="http://camunda.org/schema/zeebe/1.0">
<message id="m" name='="be" + "gin"'/><signal id="s" name="open"/><signal id="g" name="go"/>
<process id="outer" isExecutable="true">
  <startEvent id="message"><messageEventDefinition messageRef="m"/></startEvent>
  <startEvent id="signal"><signalEventDefinition signalRef="s"/></startEvent>
  <startEvent id="timer"><timerEventDefinition><timeCycle>R/P9D</timeCycle></timerEventDefinition></startEvent>
  <sequenceFlow id="a" sourceRef="message" targetRef="call"/><sequenceFlow id="b" sourceRef="signal" targetRef="call"/>
  <sequenceFlow id="c" sourceRef="timer" targetRef="call"/>
  <callActivity id="call"><extensionElements><z:calledElement processId="inner"/><z:executionListeners>
    <z:executionListener eventType="end" type="log"/></z:executionListeners></extensionElements></callActivity>
</process>
<process id="inner" isExecutable="true">
  <startEvent id="start"/><sequenceFlow id="d" sourceRef="start" targetRef="either"/><eventBasedGateway id="either"/>
  <sequenceFlow id="e" sourceRef="either" targetRef="go"/><sequenceFlow id="f" sourceRef="either" targetRef="late"/>
  <intermediateCatchEvent id="go"><signalEventDefinition signalRef="g"/></intermediateCatchEvent>
  <intermediateCatchEvent id="late">
    <timerEventDefinition><timeDuration>P1D</timeDuration></timerEventDefinition></intermediateCatchEvent>
</process></definitions>"""
