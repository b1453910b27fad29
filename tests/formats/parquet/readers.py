"""Reads the parts of an archive with pyarrow, pandas, DuckDB and Polars, and compares them with a JSON document.

Usage: readers.py FOLDER DOCUMENT
"""

import base64
import json
import sys

import duckdb
import numpy
import pandas
import polars
import pyarrow
import pyarrow.dataset

SCALARS = ["id", "tenant", "title", "count", "score", "flag", "when", "picture", "place"]
LISTS = ["titles", "counts", "scores"]
VECTORS = ["vector", "vector:small", "vector:rows"]
COLUMNS = SCALARS + LISTS + VECTORS + ["property:vector", "exact:when", "extra"]


def with_pyarrow(folder):
    table = pyarrow.dataset.dataset(folder, format="parquet").to_table(columns=COLUMNS)
    when = table["when"].cast(pyarrow.int64())
    return table.set_column(COLUMNS.index("when"), "when", when).to_pylist()


def with_pandas(folder):
    frame = pandas.read_parquet(folder)
    when = [None if pandas.isna(when) else when.value for when in frame["when"]]
    # Without the type pandas makes floats of them, because some are missing.
    frame["when"] = pandas.Series(when, dtype=object)
    return frame[COLUMNS].astype(object).to_dict("records")


def with_duckdb(folder):
    names = ", ".join(f'"{name}"' for name in COLUMNS)
    query = f'select {names} from (select * replace (epoch_ns("when") as "when") from read_parquet(?))'
    rows = duckdb.execute(query, [f"{folder}/*.parquet"]).fetchall()
    return [dict(zip(COLUMNS, row)) for row in rows]


def with_polars(folder):
    frame = polars.read_parquet(f"{folder}/*.parquet", columns=COLUMNS)
    return frame.with_columns(polars.col("when").dt.epoch("ns")).to_dicts()


def plain(value):
    """A value without the types of a library."""
    if isinstance(value, numpy.ndarray):
        value = value.tolist()
    if isinstance(value, list):
        return [plain(element) for element in value]
    if isinstance(value, numpy.generic):
        value = value.item()
    return None if value is None or value is pandas.NA or value != value else value


def bits(vector):
    """The bytes of a vector, or of each of a list of vectors."""
    vector = plain(vector)
    if vector and isinstance(vector[0], list):
        return [bits(row) for row in vector]
    return None if vector is None else numpy.array(vector, dtype="<f4").tobytes()


def expected(thing):
    """The row of an object of the document."""
    properties = thing["properties"]
    row = {name: properties.get(name) for name in SCALARS + LISTS}
    row["id"], row["tenant"] = thing["id"], thing.get("tenant")
    if row["picture"] is not None:
        row["picture"] = base64.b64decode(row["picture"])
    when = row["when"]
    row["exact:when"] = None
    if when is not None and when.endswith("Z"):
        row["when"] = int(numpy.datetime64(when[:-1], "ns").astype("int64"))
    elif when is not None:
        row["when"], row["exact:when"] = None, json.dumps(when)
    row["property:vector"] = properties.get("vector")
    row["extra"] = None
    named = thing.get("vectors", {})
    row["vector"] = bits(thing.get("vector"))
    row["vector:small"], row["vector:rows"] = bits(named.get("small")), bits(named.get("rows"))
    return row


def found(row):
    row = {name: bits(value) if name in VECTORS else plain(value) for name, value in row.items()}
    # Coordinates are JSON text, in whatever order of members.
    row["place"] = row["place"] and json.loads(row["place"])
    return row


def main(folder, document):
    with open(document, encoding="utf-8") as file:
        objects = json.load(file)["objects"]
    truth = sorted((expected(thing) for thing in objects), key=lambda row: row["id"])
    for read in [with_pyarrow, with_pandas, with_duckdb, with_polars]:
        rows = sorted((found(row) for row in read(folder)), key=lambda row: row["id"])
        if len(rows) != len(truth):
            sys.exit(f"{read.__name__}: {len(rows)} objects, expected {len(truth)}")
        for row, right in zip(rows, truth):
            wrong = [name for name in COLUMNS if row[name] != right[name]]
            if wrong:
                name = wrong[0]
                sys.exit(f"{read.__name__}: {name} of {right['id']} is {row[name]!r}, expected {right[name]!r}")
        print(f"{read.__name__}: {len(rows)} objects are equal")


main(*sys.argv[1:])
