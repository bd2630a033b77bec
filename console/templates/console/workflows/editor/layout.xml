<bpmndi:BPMNDiagram xmlns:bpmndi="http://www.omg.org/spec/BPMN/20100524/DI" xmlns:dc="http://www.omg.org/spec/DD/20100524/DC" xmlns:di="http://www.omg.org/spec/DD/20100524/DI">
  <bpmndi:BPMNPlane bpmnElement="{{ process_id }}">
    {% for it in shapes %}<bpmndi:BPMNShape bpmnElement="{{ it.id }}"{% if it.is_expanded %} isExpanded="true"{% elif it.kind == "exclusiveGateway" %} isMarkerVisible="true"{% endif %}><dc:Bounds x="{{ it.box.x }}" y="{{ it.box.y }}" width="{{ it.box.width }}" height="{{ it.box.height }}"/></bpmndi:BPMNShape>{% endfor %}
    {% for it in edges %}<bpmndi:BPMNEdge bpmnElement="{{ it.id }}">{% for x, y in it.points %}<di:waypoint x="{{ x }}" y="{{ y }}"/>{% endfor %}</bpmndi:BPMNEdge>{% endfor %}
  </bpmndi:BPMNPlane>
</bpmndi:BPMNDiagram>
