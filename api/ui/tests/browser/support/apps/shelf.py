"""A Flask service that looks books up in SQLite. Usage: opentelemetry-instrument python shelf.py PORT RECORD

All its telemetry comes from the automatic instrumentation. It uses OpenTelemetry's API only to read the trace id for its record.
"""

import json
import logging
import sqlite3
import sys
import time
from contextlib import closing
from typing import Any

# These libraries are in the environment of the service, which mypy does not see.
from flask import Flask, g, got_request_exception, request  # type: ignore[import-not-found]
from opentelemetry import trace  # type: ignore[import-not-found]

PORT, RECORD = sys.argv[1:]
DATABASE = "books.db"
BOOKS_COUNT = 100

app = Flask("shelf")


def find_book(book_id: int) -> dict[str, int]:
    until_s = time.monotonic() + float(request.args.get("shelf_busy_ms", 0)) / 1000
    while time.monotonic() < until_s:
        pass
    with closing(sqlite3.connect(DATABASE)) as database:
        row = database.cursor().execute("SELECT shelf FROM books WHERE id = ?", (book_id,)).fetchone()
    if row is None:
        raise KeyError(f"no shelf for book {book_id}")
    app.logger.info("found book %d on shelf %d", book_id, row[0])
    return {"id": book_id, "shelf": row[0]}


def raise_chosen() -> str:
    chosen = type(request.args["type"], (Exception,), {"__module__": "builtins"})
    raise chosen(request.args["message"])


def record(kind: str, **fields: object) -> None:
    trace_id = f"{trace.get_current_span().get_span_context().trace_id:032x}"
    route = request.url_rule.rule if request.url_rule else ""
    entry = {"kind": kind, "timeMs": time.time() * 1000, "traceId": trace_id, "route": route, **fields}
    with open(RECORD, "a", encoding="utf-8") as file:
        file.write(json.dumps(entry) + "\n")


def note_start() -> None:
    g.start_s = time.monotonic()


def record_request(response: Any) -> Any:
    record("request", path=request.path, status=response.status_code, durationMs=(time.monotonic() - g.start_s) * 1000)
    return response


def record_exception(_app: object, exception: Exception) -> None:
    record("exception", type=type(exception).__name__, message=str(exception))


def fill_database() -> None:
    # The shortcuts of a connection make no spans, so the start leaves no trace.
    with closing(sqlite3.connect(DATABASE)) as database:
        database.execute("CREATE TABLE books (id INTEGER PRIMARY KEY, shelf INTEGER)")
        database.executemany("INSERT INTO books VALUES (?, ?)", [(n, n % 7) for n in range(1, BOOKS_COUNT + 1)])
        database.commit()


app.add_url_rule("/books/<int:book_id>", view_func=find_book)
app.add_url_rule("/raise", view_func=raise_chosen)
app.before_request(note_start)
app.after_request(record_request)
got_request_exception.connect(record_exception, app)
logging.getLogger().setLevel(logging.INFO)
fill_database()
app.run("127.0.0.1", int(PORT))
