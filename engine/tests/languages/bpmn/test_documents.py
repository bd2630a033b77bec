"""File encodings, and files that are not BPMN."""

import codecs

import pytest
from flowplane_engine.languages.bpmn.reader import ModelError
from tests.languages.bpmn.build import read_resource

TEXT = """<?xml version="1.0" encoding="UTF-8"?>
<!-- Größen prüfen -->
<b:definitions xmlns:b="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:z="http://camunda.org/schema/zeebe/1.0"
    xmlns:own="http://example.com/own" targetNamespace="http://example.com/own">
  <b:message id="answer" name="Größe bestätigt">
    <b:extensionElements><z:subscription correlationKey="=auftrag" /></b:extensionElements>
  </b:message>
  <b:process id="größen" isExecutable=" true ">
    <b:startEvent id="start" />
    <b:sequenceFlow id="first" sourceRef="start" targetRef=" own:wait " />
    <b:receiveTask id="wait" messageRef="own:answer" />
  </b:process>
</b:definitions>
"""
DEFINITIONS = '<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL">'


def declare(encoding):
    return TEXT.replace("UTF-8", encoding)


@pytest.mark.parametrize(
    "file",
    [
        pytest.param(TEXT.encode(), id="UTF-8"),
        pytest.param(codecs.BOM_UTF8 + TEXT.encode(), id="UTF-8 with a byte-order mark"),
        pytest.param(codecs.BOM_UTF8 * 2 + TEXT.encode(), id="two byte-order marks"),
        pytest.param(codecs.BOM_UTF8 + b"\r\n" + TEXT.encode(), id="a byte-order mark and an empty line"),
        pytest.param(b"\n  " + TEXT.encode(), id="an empty line before the declaration"),
        pytest.param(TEXT.partition("?>")[2].encode(), id="no declaration"),
        pytest.param(TEXT.replace("\n", "\r\n").encode(), id="Windows line ends"),
        pytest.param(declare("UTF-16").encode("utf-16"), id="UTF-16"),
        pytest.param(TEXT.encode("utf-16"), id="UTF-16 that is declared as UTF-8"),
        pytest.param(declare("utf-16").encode(), id="UTF-8 that is declared as UTF-16"),
        pytest.param(declare("windows-1252").encode("cp1252"), id="a Windows code page"),
        pytest.param(declare("ISO-8859-1").encode("latin1"), id="Latin-1"),
    ],
)
def test_a_file_is_read_however_it_was_saved(file):
    (process,) = read_resource(file)
    assert process.id == "größen"
    assert process.root.start.outgoing[0].target is process.by_id["wait"]
    event = process.by_id["wait"].event
    assert (event.name.text, event.correlation_key.text) == ("Größe bestätigt", "=auftrag")


@pytest.mark.parametrize(
    ("file", "problem"),
    [
        (b"", "The file is empty."),
        (b" \n", "The file is empty."),
        (b'{"type": "default"}', "The file is JSON, not BPMN or DMN. If it is a form, its name must end in .form."),
        (b"<html />", "The file is neither BPMN 2.0 nor DMN: its root element is 'html'."),
        (
            TEXT.encode("latin1"),
            "Line 2 of the file is not in the encoding that the file declares: save it as UTF-8.",
        ),
        (
            codecs.BOM_UTF8 + TEXT.encode("latin1"),
            "The file is marked as UTF-8, but is not in this encoding: save it as UTF-8.",
        ),
        (
            f"{DEFINITIONS}</definitions>".encode(),
            "The file has no executable process: none is marked with isExecutable.",
        ),
        (
            f'{DEFINITIONS}<process id="drawing" isExecutable="false" /></definitions>'.encode(),
            "The file has no executable process: none is marked with isExecutable.",
        ),
    ],
)
def test_a_file_without_an_executable_process_is_refused_with_a_message(file, problem):
    with pytest.raises(ModelError) as refused:
        read_resource(file)
    assert refused.value.problems == [problem]


def test_a_truncated_file_is_refused_with_the_line_number():
    with pytest.raises(ModelError, match=r"^The file is not valid XML: .*line 11"):
        read_resource(TEXT.encode()[: TEXT.encode().index(b"messageRef")])


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16", "utf-16-be"])
@pytest.mark.parametrize("use", ['<process id="&last;" />', '<process id="process">&last;</process>'])
def test_entity_expansion_is_refused(encoding, use):
    growing = "".join(f'<!ENTITY e{number} "{f"&e{number - 1};" * 10}">' for number in range(1, 12))
    types = (
        f'<?xml version="1.0"?><!-- <x> --> <!DOCTYPE definitions [<!ENTITY e0 "ha">{growing}<!ENTITY last "&e11;">]>'
    )
    with pytest.raises(ModelError, match=r"DOCTYPE|amplification"):
        read_resource(f"{types}{DEFINITIONS}{use}</definitions>".encode(encoding))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-be"])
def test_external_entities_are_not_loaded(tmp_path, encoding):
    secret = tmp_path / "secret.txt"
    secret.write_text("opensesame")
    types = f'<?xml version="1.0"?><!DOCTYPE definitions [<!ENTITY secret SYSTEM "{secret.as_uri()}">]>'
    file = f'{types}{DEFINITIONS}<process id="process" name="a">&secret;</process></definitions>'
    with pytest.raises(ModelError) as refused:
        read_resource(file.encode(encoding))
    assert refused.value.problems == ["The file has a document type declaration (DOCTYPE), which is not allowed."]
