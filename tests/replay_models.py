"""A process that ends by itself, and that reviews the claims for which a condition holds."""

from base64 import b64encode
from xml.sax.saxutils import escape

AMOUNTS = range(100, 1001, 100)
# Compared with "amount > 700", the claim of 100 gets an incident, and those of 500, 600 and 700 get a review.
BROKEN_CONDITION = 'if amount = 100 then "<b>" else amount > 400'

_CLAIMS = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
  xmlns:zeebe="http://camunda.org/schema/zeebe/1.0">
  <process id="{process_id}" name="Claims" isExecutable="true">
    <startEvent id="start" name="Claim received"/><sequenceFlow id="a" sourceRef="start" targetRef="rate"/>
    <businessRuleTask id="rate" name="Rate the risk">
      <extensionElements><zeebe:calledDecision decisionId="{process_id}" resultVariable="isRisky"/></extensionElements>
    </businessRuleTask>
    <sequenceFlow id="b" sourceRef="rate" targetRef="high"/>
    <exclusiveGateway id="high" name="High &lt;amount>?" default="no"/>
    <sequenceFlow id="yes" name="yes" sourceRef="high" targetRef="review">
      <conditionExpression>={condition}</conditionExpression>
    </sequenceFlow>
    <sequenceFlow id="no" name="no" sourceRef="high" targetRef="paid"/>
    {review}
    <sequenceFlow id="c" sourceRef="review" targetRef="reviewed"/>
    <endEvent id="reviewed" name="Reviewed"/><endEvent id="paid" name="Paid"/>
  </process>
</definitions>"""
_PLAIN_REVIEW = '<task id="review" name="Review the claim"/>'
_WORKER_REVIEW = """<serviceTask id="review" name="Review the claim">
      <extensionElements><zeebe:taskDefinition type="review"/></extensionElements>
    </serviceTask>"""
_RISK = """<definitions xmlns="https://www.omg.org/spec/DMN/20191111/MODEL/" id="{decision_id}-file">
  <decision id="{decision_id}" name="Risk"><literalExpression><text>amount > {threshold}</text></literalExpression>
  </decision>
</definitions>"""


def write_claims(process_id: str, condition: str = "isRisky", *, has_worker: bool = False) -> str:
    """Return the process. It calls the decision with the same id."""
    review = _WORKER_REVIEW if has_worker else _PLAIN_REVIEW
    return _CLAIMS.format(process_id=process_id, condition=escape(condition), review=review)


def write_risk(decision_id: str, threshold: int = 700) -> str:
    """Return the decision."""
    return _RISK.format(decision_id=decision_id, threshold=threshold)


def encode_files(files: dict[str, str]) -> list[dict[str, str]]:
    """Return texts by their names as a request's `files`."""
    return [{"name": name, "content_base64": b64encode(text.encode()).decode()} for name, text in files.items()]


def write_first_version(process_id: str) -> list[dict[str, str]]:
    """Return the `files` that review the claims above 700."""
    return encode_files({"claims.bpmn": write_claims(process_id), "risk.dmn": write_risk(process_id)})
