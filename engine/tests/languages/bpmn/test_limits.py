"""Files that would keep the engine busy for long, or use up its memory."""

import pytest
from flowplane_engine.languages.bpmn.problems import MAX_CHARACTERS
from flowplane_engine.languages.bpmn.reader import MAX_BYTES, ModelError
from tests.languages.bpmn.build import (
    definition,
    end,
    inclusive,
    process,
    read_resource,
    resource,
    script_task,
    service_task,
    start,
    subprocess,
    task,
)


def problems(file):
    with pytest.raises(ModelError) as refused:
        read_resource(file)
    return refused.value.problems


def test_a_large_process_is_read_and_a_larger_one_refused():
    tasks = [task(f"task-{number}") for number in range(4_998)]
    (read,) = read_resource(process(start(), *tasks, end()))
    assert len(read.elements) == 5_001
    tasks.append(task("one-more"))
    expected = "The file has 10,002 elements and flows; at most 10,000 are allowed."
    assert problems(process(start(), *tasks, end())) == [expected]


def test_the_processes_of_a_file_count_together():
    many = [definition(start(f"start-{number}"), process_id=f"process-{number}") for number in range(5_001)]
    assert problems(resource(*many)) == ["The file has 10,002 elements and flows; at most 10,000 are allowed."]


def test_the_bytes_of_a_file_are_counted_before_it_is_read():
    file = b" " * (MAX_BYTES + 1)
    assert problems(file) == ["The file has 4,194,305 bytes; at most 4,194,304 are allowed."]


def test_mappings_and_inclusive_gateways_have_limits_of_their_own():
    inputs = {f"variable{number}": "=1" for number in range(20_001)}
    gateways = [inclusive(f"gateway-{number}") for number in range(101)]
    assert problems(process(start(), service_task("pay", inputs=inputs), *gateways)) == [
        "The file has 20,001 input and output mappings; at most 20,000 are allowed.",
        "The file has 101 inclusive gateways; at most 100 are allowed.",
    ]


def test_expression_length_is_limited_but_constant_length_is_not():
    text = "a" * 20_000
    expected = "The script task 'add' has a script of 20,003 characters; at most 20,000 are allowed."
    assert problems(process(start(), script_task("add", f'="{text}"', "sum"))) == [expected]
    (read,) = read_resource(process(start(), service_task("pay", inputs={"note": text})))
    assert read.by_id["pay"].inputs[0].source.text == text


def test_subprocess_nesting_is_limited():
    inner = [task("innermost")]
    for number in range(51):
        inner = [subprocess(f"level-{number}", start(f"start-{number}"), *inner)]
    assert problems(process(start(), *inner)) == [
        "The subprocess 'level-0' is nested in more than 50 other subprocesses."
    ]


def test_many_problems_fit_into_the_status_of_a_call():
    found = problems(process(start(), *(service_task(f"task-{number}", job_type="") for number in range(1_000))))
    assert found[0] == "The service task 'task-0' has no job type."
    assert found[-1] == f"Further problems: {1_001 - len(found)}."
    assert len("\n".join(found)) < MAX_CHARACTERS + 200
