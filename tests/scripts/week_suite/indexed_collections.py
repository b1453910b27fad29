"""Collections with every data type and each option of the inverted index, whose values are present, empty or absent."""

import base64

from .application import id_of

TOPIC = "Topic"
OBJECTS = 18
# References lead only to the objects below this number, so that the others can have theirs inside from the start.
TARGETS = 4
WITH_EMPTY_LISTS = "either"
TENANTS = ["east", "west"]
WORDS = ["The Lamp", "a lamp-post", "Café au lait", "the end", "lamp"]

INVERTED_INDEXES = {
    "Words": {
        "indexPropertyLength": True,
        "bm25": {"b": 0.5, "k1": 1.5},
        "stopwords": {"preset": "en", "additions": ["end"], "removals": ["the"]},
        "stopwordPresets": {"shop": ["lamp"]},
    },
    "Nulls": {"indexNullState": True},
    "Times": {"indexTimestamps": True},
}
# The name of each collection, with the settings of its inverted index and its tenants.
KINDS = {name: (settings, [""]) for name, settings in INVERTED_INDEXES.items()}
KINDS |= {f"Tenant{name}": (settings, TENANTS) for name, settings in INVERTED_INDEXES.items()}
NAMES = [TOPIC, *KINDS]

# For each simple type: its value for a number, and its empty value. Sums of these fractions are exact in any order.
SCALARS = {
    "text": (lambda n: WORDS[n % len(WORDS)], ""),
    "int": (lambda n: n % 7 - 2, 0),
    "number": (lambda n: n % 7 / 4 - 0.5, 0),
    "boolean": (lambda n: n % 2 == 0, False),
    "date": (lambda n: f"2020-01-0{n % 7 + 1}T12:00:00+02:00", "1970-01-01T00:00:00Z"),
    "uuid": (lambda n: id_of("value", n % 3), "00000000-0000-0000-0000-000000000000"),
}
OTHERS = {
    "geoCoordinates": (lambda n: {"latitude": n, "longitude": 8.5}, {"latitude": 0, "longitude": 0}),
    "phoneNumber": (lambda n: {"input": f"020 12345{n:02}", "defaultCountry": "nl"}, None),
    "blob": (lambda n: base64.b64encode(bytes([n, 255])).decode(), None),
    "object": (lambda n: {"size": n}, {}),
    "object[]": (lambda n: [{"size": n}, {"size": 1}], []),
}
VALUES = SCALARS | OTHERS
VALUES |= {f"{kind}[]": (lambda n, of=of: [of(n + at) for at in range(n % 3 + 1)], []) for kind, (of, _) in SCALARS.items()}

# One property for each type, such as `ints` for `int[]`, and one for each option of a property's indexes.
PROPERTIES = {kind.replace("[]", "s"): {"dataType": [kind]} for kind in VALUES}
PROPERTIES |= {it: {"dataType": ["text"], "tokenization": it} for it in ("lowercase", "whitespace", "field", "trigram")}
PROPERTIES |= {
    "folded": {"dataType": ["text"], "textAnalyzer": {"asciiFold": True}},
    "unsearchable": {"dataType": ["text"], "indexSearchable": False},
    "unfilterable": {"dataType": ["text"], "indexFilterable": False},
    "unindexed": {"dataType": ["int"], "indexFilterable": False},
    "rangedInt": {"dataType": ["int"], "indexRangeFilters": True},
    "rangedNumber": {"dataType": ["number"], "indexRangeFilters": True, "indexFilterable": False},
    "rangedDate": {"dataType": ["date"], "indexRangeFilters": True},
}


def properties_of(name):
    """The properties that are not references. A job waits three seconds for each geo index, so only one collection has one."""
    if name == TOPIC:
        return {"text": PROPERTIES["text"]}
    return {field: it for field, it in PROPERTIES.items() if field != "geoCoordinates" or name == "Nulls"}


def reference_targets(name):
    """The reference properties of a collection, each with the collections that it refers to."""
    return {"about": [TOPIC], "next": [name], "either": [TOPIC, name]}


def create(application, name, suffix=""):
    """Creates an empty collection with a replica on each node."""
    settings, tenants = KINDS.get(name, ({}, [""]))
    schema = {"class": name + suffix, "vectorizer": "none", "invertedIndexConfig": settings}
    schema["replicationConfig"] = {"factor": len(application.cluster.nodes)}
    schema |= {"multiTenancyConfig": {"enabled": True}} if tenants == TENANTS else {"shardingConfig": {"desiredCount": 1}}
    properties = properties_of(name)
    if name != TOPIC:
        references = reference_targets(name).items()
        properties |= {field: {"dataType": [it + suffix for it in targets]} for field, targets in references}
    nested = {"nestedProperties": [{"name": "size", "dataType": ["int"]}]}
    schema["properties"] = [{"name": key} | it | (nested if key.startswith("object") else {}) for key, it in properties.items()]
    application.must("POST", "schema", schema)

    if tenants == TENANTS:
        application.must("POST", f"schema/{name}{suffix}/tenants", [{"name": it} for it in tenants])
        for tenant in tenants:
            application.wait_for_tenant(name + suffix, tenant, "HOT")


def has_vector(number):
    return number % 6 != 5


def values_of(name, number, shift, suffix):
    """The properties of an object. With another `shift`, other values are absent, empty and present."""
    if name == TOPIC:
        return {"text": WORDS[number]}
    values = {}
    for position, (field, settings) in enumerate(properties_of(name).items()):
        value_of, empty = VALUES[settings["dataType"][0]]
        turn = (number + position + shift) % 4
        values[field] = [None, empty, value_of(number + shift), value_of(number)][turn]
    for position, (field, targets) in enumerate(reference_targets(name).items()):
        # The list is absent, or has up to three references.
        length = (number + position + shift) % 5 - 1
        if number >= TARGETS and (length > 0 or length == 0 and field == WITH_EMPTY_LISTS):
            places = [(targets[at % len(targets)], (number + at) % TARGETS) for at in range(length)]
            values[field] = [{"beacon": f"weaviate://localhost/{it}{suffix}/{id_of(it, at)}"} for it, at in places]
    if not has_vector(number):
        # A job would repair this object by a PATCH of its coordinates, which replicas of 1.30 refuse.
        values.pop("geoCoordinates", None)
    # One object has no values at all.
    return {field: value for field, value in values.items() if value is not None and number + shift != OBJECTS - 1}


def tenants_of(name):
    return KINDS[name][1] if name in KINDS else [""]


def write(application, name, numbers, edition=0, suffix=""):
    """Writes whole objects, with their references inside."""
    objects = [
        {"class": name + suffix, "id": id_of(name, number), "properties": values_of(name, number, edition + position, suffix)}
        | ({"vector": [1, number, edition + 0.5]} if has_vector(number) else {})
        | ({"tenant": tenant} if tenant else {})
        for position, tenant in enumerate(tenants_of(name))
        for number in numbers
    ]
    application.must("POST", "batch/objects?consistency_level=ALL", {"objects": objects})


def delete(application, name, numbers, suffix=""):
    for tenant in tenants_of(name):
        for number in numbers:
            path = f"objects/{name}{suffix}/{id_of(name, number)}?consistency_level=ALL"
            application.must("DELETE", path + (tenant and f"&tenant={tenant}"))


def fill(application):
    for name in NAMES:
        create(application, name)
        write(application, name, range(TARGETS))
        if name != TOPIC:
            write(application, name, range(TARGETS, OBJECTS))
