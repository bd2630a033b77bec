"""A streamed archive opens like any other, unless it was cut off."""

import io
import json
from datetime import date
from zipfile import ZipFile, is_zipfile

import pytest

from common.zip_stream import stream_zip


def test_records_become_lines_and_bytes_stay_a_file():
    content = b"".join(stream_zip([("rows", [{"on": date(2026, 1, 2)}, "é\n\ud800"]), ("a.pdf", b"%PDF")]))
    with ZipFile(io.BytesIO(content)) as archive:
        assert list(map(json.loads, archive.read("rows.jsonl").splitlines())) == [{"on": "2026-01-02"}, "é\n\ud800"]
        assert archive.read("a.pdf") == b"%PDF"


def test_an_error_leaves_no_archive_that_looks_complete():
    sent = io.BytesIO()
    with pytest.raises(ZeroDivisionError):
        sent.writelines(stream_zip([("a.pdf", b"%PDF"), ("rows", (1 / number for number in (1, 0)))]))
    assert (sent.tell() > 0, is_zipfile(sent)) == (True, False)
