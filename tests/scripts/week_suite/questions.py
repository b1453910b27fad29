"""Asks a collection of `indexed_collections` for filters, keyword searches, sortings and aggregations, over GraphQL."""

import json

from cluster import must

from .indexed_collections import KINDS, SCALARS, TOPIC, WORDS, properties_of, reference_targets

OPERANDS = {"text": "Text", "int": "Int", "number": "Number", "boolean": "Boolean", "date": "Date", "uuid": "Text"}
AGGREGATES = {
    "text": "count topOccurrences(limit: 50) {value occurs}",
    "int": "count minimum maximum sum",
    "number": "count minimum maximum sum",
    "boolean": "count totalTrue totalFalse",
    "date": "count minimum maximum",
}
TIMES = {"_creationTimeUnix": "creationTimeUnix", "_lastUpdateTimeUnix": "lastUpdateTimeUnix"}
CIRCLE = "{geoCoordinates: {latitude: 1, longitude: 8.5}, distance: {max: 1000000}}"
IDS = "_additional {id}"
COUNT = "meta {count}"


def where(path, operator, kind, value):
    return f"where: {{path: {json.dumps(path)}, operator: {operator}, value{kind}: {json.dumps(value)}}}"


def value_filters(name, settings):
    """The filters on the properties that are not references."""
    for field, options in properties_of(name).items():
        data_type = options["dataType"][0]
        kind = data_type.removesuffix("[]")
        if kind == "geoCoordinates":
            yield f'where: {{path: ["{field}"], operator: WithinGeoRange, valueGeoRange: {CIRCLE}}}'
        if kind not in SCALARS or field == "unindexed":
            continue
        value_of, empty = SCALARS[kind]
        yield where([field], "Equal", OPERANDS[kind], value_of(2))
        # With only a keyword index, `Like` finds the values that any client has overwritten, once the server has flushed.
        if kind == "text" and field != "unfilterable":
            yield where([field], "Like", "Text", "*amp*")
        elif kind in ("int", "number", "date"):
            yield where([field], "LessThanEqual", OPERANDS[kind], value_of(3))
        if kind != "text" and kind == data_type:
            yield where([field], "NotEqual", OPERANDS[kind], empty)
        if kind != data_type:
            yield where([field], "ContainsAny", OPERANDS[kind], [value_of(1), value_of(4)])
        if options.get("indexFilterable") is False:
            continue
        if settings.get("indexNullState"):
            yield from (where([field], "IsNull", "Boolean", it) for it in (True, False))
        if settings.get("indexPropertyLength") and (kind == "text" or kind != data_type):
            yield from (where([f"len({field})"], it, "Int", 0) for it in ("Equal", "GreaterThan"))


def reference_filters(name, settings):
    """The filters on the references. `{suffix}` stands for the end of a collection's name."""
    for field, targets in reference_targets(name).items():
        yield from (where([field], "Equal", "Int", length) for length in range(4))
        for target in targets:
            yield where([field, target + "{suffix}", "text"], "Like", "Text", "*a*")
        if settings.get("indexNullState"):
            yield from (where([field], "IsNull", "Boolean", it) for it in (True, False))


def questions(name):
    """Each question as its function, its arguments and its fields."""
    if name == TOPIC:
        yield "Get", where(["text"], "Equal", "Text", WORDS[0]), IDS
        return
    settings, _ = KINDS[name]
    for condition in [*value_filters(name, settings), *reference_filters(name, settings)]:
        # An index may still list a former version of an object. A search skips that entry, but a count includes it.
        yield "Get", condition, IDS
        yield "Aggregate", condition, COUNT

    yield "Aggregate", "", COUNT
    yield "Get", 'bm25: {query: "the lamp end"}', IDS
    for field, options in properties_of(name).items():
        kind = options["dataType"][0].removesuffix("[]")
        if kind == "text" and field != "unsearchable":
            yield "Get", f'bm25: {{query: "lamp", properties: ["{field}"]}}', IDS
            yield "Get", f'bm25: {{query: "cafe the end", properties: ["{field}"]}}', IDS
        if kind in AGGREGATES or kind in ("geoCoordinates", "phoneNumber"):
            for order in ("asc", "desc"):
                yield "Get", f'sort: [{{path: ["{field}"], order: {order}}}, {{path: ["_id"], order: asc}}]', IDS
        if kind in AGGREGATES and options.get("indexFilterable", True):
            for condition in ("", where(["about"], "GreaterThan", "Int", 0)):
                yield "Aggregate", condition, f"{field} {{{AGGREGATES[kind]}}}"
    for field in ("text", "ints", "boolean"):
        yield "Aggregate", f'groupBy: ["{field}"]', f"groupedBy {{value}} {COUNT}"


def unordered(value):
    """The value with each list sorted."""
    if isinstance(value, dict):
        return {key: unordered(it) for key, it in value.items()}
    return sorted(map(unordered, value), key=json.dumps) if isinstance(value, list) else value


def ask(application, collection, tenant, asked):
    """Sends the questions in one request, and returns the server's answer to each."""
    fields = {"Get": [], "Aggregate": []}
    for number, (function, arguments, selection) in enumerate(asked):
        arguments = ", ".join(filter(None, [arguments, tenant and f'tenant: "{tenant}"']))
        fields[function].append(f"q{number}: {collection}{arguments and f'({arguments})'} {{{selection}}}")
    query = " ".join(f"{function} {{{' '.join(some)}}}" for function, some in fields.items() if some)
    reply = must(application.port, "POST", "graphql", {"query": f"{{{query}}}"})
    assert not reply.get("errors"), f"{collection}: {str(reply['errors'])[:3000]}"
    return [reply["data"][function][f"q{number}"] for number, (function, _, _) in enumerate(asked)]


def simplified(question, answer):
    """Only a sorting has an order. Keyword scores rest on estimates, so only the objects that are found count."""
    function, arguments, _ = question
    if function == "Aggregate":
        return unordered(answer)
    ids = [it["_additional"]["id"] for it in answer]
    return ids if arguments.startswith("sort") else sorted(ids)


def answers(application, name, tenant, suffix=""):
    """The answer to each question, by its text."""
    general = list(questions(name))
    asked = [(function, arguments.replace("{suffix}", suffix), fields) for function, arguments, fields in general]
    replies = ask(application, name + suffix, tenant, asked)
    return {" ".join(question): simplified(question, reply) for question, reply in zip(general, replies, strict=True)}


def wrong_times(application, collection, tenant):
    """The filters on times whose answers disagree with the objects' own times, each with the right and the found answer."""
    [listed] = ask(application, collection, tenant, [("Get", "limit: 1000", f"_additional {{id {' '.join(TIMES.values())}}}")])
    expected = {}
    for path, field in TIMES.items():
        times = {it["_additional"]["id"]: int(it["_additional"][field]) for it in listed}
        for time in set(times.values()):
            for operator, matches in {"Equal": time.__eq__, "LessThan": time.__gt__}.items():
                ids = sorted(key for key, own in times.items() if matches(own))
                condition = where([path], operator, "Text", str(time))
                expected["Get", condition, IDS] = ids
                expected["Aggregate", condition, COUNT] = [{"meta": {"count": len(ids)}}]
    for (question, right), reply in zip(expected.items(), ask(application, collection, tenant, list(expected)), strict=True):
        if (found := simplified(question, reply)) != right:
            yield " ".join(question), right, found
