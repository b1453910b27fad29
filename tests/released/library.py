"""Prints a program that uses the whole public library of a release: library.py RUSTDOC_JSON [EARLIER.rs].

The JSON has format 57, and is made with --document-hidden-items. What the program of an earlier release has word for word is left out.

It names every path, calls every function with its types, builds every struct, matches every enum, implements every
trait, and requires the traits of every type without type parameters. It is only compiled.
"""

import contextlib
import itertools
import json
import re
import sys
from collections import Counter, defaultdict
from pathlib import Path

CRATE = json.loads(Path(sys.argv[1]).read_text())
ITEMS = {int(key): item for key, item in CRATE["index"].items()}
PRELUDE = """AsRef Box Clone Copy Default Eq Fn FnMut FnOnce From Future Into IntoIterator Iterator Option Ord PartialEq
    PartialOrd Send Sized String Sync ToString Unpin Vec"""
UNSTABLE = {"Drop", "Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin"}
BUNDLES = {
    "Auto": ["Send", "Sync", "Unpin", "std::panic::UnwindSafe", "std::panic::RefUnwindSafe"],
    "Data": ["Auto", "Clone", "std::fmt::Debug"],
    "Serde": ["serde::ser::Serialize", "serde::de::DeserializeOwned"],
}
# From where another crate defines an item to where it shows it.
FOREIGN = [
    (r"^(core|alloc)::", "std::"),
    (r"^(std::sync::atomic|std::\w+)(::\w+)*(::\w+)$", r"\1\3"),
    (r"^clap_builder", "clap"),
    (r"^serde_core", "serde"),
    (r"^futures_core", "futures_util"),
    (r"^(bytes|clap|clap_complete|indicatif|jiff|serde_json|tokio\w*::\w+)(::\w+)*(::\w+)$", r"\1\3"),
    (r"^flate2::gz", "flate2"),
]
PATHS = defaultdict(list)
NUMBERS = itertools.count()


class Unnamed(Exception):
    """A type has no public path."""


def split(value):
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def walk(key, path):
    kind, inner = split(ITEMS[key]["inner"])
    if kind != "module":
        PATHS[key].append(path)
        return
    for child in inner["items"]:
        named = ITEMS[child]["inner"].get("use", ITEMS[child])
        walk(named["id"], f"{path}::{named['name']}")


walk(CRATE["root"], "e")
TYPES = Counter(paths[0].split("::")[-1] for paths in PATHS.values())


def name(key):
    if key in PATHS:
        last = PATHS[key][0].split("::")[-1]
        is_free = TYPES[last] == 1 and last not in [*PRELUDE.split(), *BUNDLES]
        return last if is_free and last[0].isupper() else PATHS[key][0]
    found = CRATE["paths"].get(str(key))
    if not found or found["crate_id"] == 0:
        raise Unnamed
    if found["path"][-1] in PRELUDE.split():
        return found["path"][-1]
    text = "::".join(found["path"])
    for pattern, shown in FOREIGN:
        text = re.sub(pattern, shown, text)
    return text


def angled(parts):
    return f"<{', '.join(parts)}>" if parts else ""


def call(inputs, output):
    """A zero byte hides the elided lifetimes of a closure from those of the function around it."""
    text = f"({', '.join(map(typed, inputs))})" + (f" -> {typed(output)}" if output else "")
    return text.replace("'_", "'\0")


def arguments(args):
    kind, inner = split(args or "none")
    if kind == "parenthesized":
        return call(inner["inputs"], inner["output"])
    if kind == "none":
        return ""
    parts = [it.get("lifetime") or typed(it["type"]) for it in inner["args"]]
    return angled(parts + [f"{it['name']} = {typed(it['binding']['equality']['type'])}" for it in inner["constraints"]])


def resolved(path):
    return name(path["id"]) + arguments(path["args"])


def trait_bound(bound):
    binder = angled([it["name"] for it in bound["generic_params"]])
    return (binder and f"for{binder} ") + "?" * (bound.get("modifier") == "maybe") + resolved(bound["trait"])


def bounds(some):
    return " + ".join(it.get("outlives") or trait_bound(it["trait_bound"]) for it in some if "use" not in it)


def typed(value):
    kind, it = split(value)
    match kind:
        case "resolved_path":
            return resolved(it)
        case "generic" | "primitive":
            return it
        case "tuple":
            return f"({', '.join(map(typed, it))}{',' * (len(it) == 1)})"
        case "slice":
            return f"[{typed(it)}]"
        case "array":
            return f"[{typed(it['type'])}; {it['len']}]"
        case "borrowed_ref":
            return "&" + (it["lifetime"] or "'_") + " " + "mut " * it["is_mutable"] + typed(it["type"])
        case "impl_trait":
            return f"(impl {bounds(it)})"
        case "dyn_trait":
            return f"(dyn {' + '.join(filter(None, [*map(trait_bound, it['traits']), it['lifetime']]))})"
        case "function_pointer":
            return "fn" + call([each for _, each in it["sig"]["inputs"]], it["sig"]["output"])
        case "qualified_path":
            return f"{typed(it['self_type'])}::{it['name']}{arguments(it['args'])}"
    raise ValueError(kind)


def parameters(generics):
    return [it for it in generics["params"] if not it["kind"].get("type", {}).get("is_synthetic")]


def declared(*several, more=()):
    """The parameters in angle brackets, and the where clause."""
    names, clauses = list(more), []
    for generics in several:
        for it in parameters(generics):
            limits = bounds(it["kind"].get("type", {}).get("bounds", []))
            names.append(it["name"] + (limits and f": {limits}"))
        for it in generics["where_predicates"]:
            clauses.append(f"{typed(it['bound_predicate']['type'])}: {bounds(it['bound_predicate']['bounds'])}")
    return angled(sorted(names, key=lambda it: it[0] != "'")), " where " + ", ".join(clauses) if clauses else ""


def value(of):
    try:
        return f"v::<{typed(of)}>()"
    except Unnamed:
        return "v()"


def function(path, inner, outer=(), own="Self"):
    more = ["'o"] * ("'_" in own)
    own = own.replace("'_", "'o")
    try:
        inputs = [typed(it) for _, it in inner["sig"]["inputs"]]
        declared(*outer, inner["generics"])
    except Unnamed:
        return f"// {path} takes a type without a public path.\n"
    try:
        output = typed(inner["sig"]["output"]) if inner["sig"]["output"] else ""
    except Unnamed:
        output = ""
    if "'_" in output and "'_" in inputs[0] and (inner["sig"]["inputs"][0][0] == "self" or len(inputs) == 1):
        more, inputs[0], output = [*more, "'s"], inputs[0].replace("'_", "'s"), output.replace("'_", "'s")
    names, clause = declared(*outer, inner["generics"], more=more)
    letters, is_async = "abcdefghijklm"[: len(inputs)], inner["header"]["is_async"]
    head = "async " * is_async + "const " * inner["header"]["is_const"] + f"fn f{next(NUMBERS)}{names}"
    head += f"({', '.join(f'{a}: {b}' for a, b in zip(letters, inputs, strict=True))}){output and ' -> ' + output}"
    body = f"{path}({', '.join(letters)})" + ".await" * is_async + ";" * (not output)
    return re.sub(r"\bSelf\b", own, f"{head}{clause} {{ {body} }}")


def fields(shape):
    """The public fields with a value each, and whether there are no others."""
    kind, inner = split(shape)
    keys = inner if kind == "tuple" else inner["fields"] if inner else []
    is_whole = None not in keys and not (isinstance(inner, dict) and inner["has_stripped_fields"])
    return [(ITEMS[it]["name"], value(ITEMS[it]["inner"]["struct_field"])) for it in keys if it is not None], is_whole


def literal(path, members):
    return f"a = {path} {{ {', '.join(f'{a}: {b}' for a, b in members)} }};"


def shape_of(item, path):
    (kind, inner), is_open = split(item["inner"]), "non_exhaustive" in item["attrs"]
    if kind == "struct":
        members, is_whole = fields(inner["kind"])
        return [literal(path, members)] if is_whole and not is_open else [f"a.{a} = {b};" for a, b in members]
    variants = {f"{path}::{ITEMS[it]['name']}": fields(ITEMS[it]["inner"]["variant"]["kind"])[0] for it in inner["variants"]}
    patterns = [it + " { .. }" * bool(members) for it, members in variants.items()] + ["_"] * is_open
    return [literal(*it) for it in variants.items() if it[1]] + [f"let ({' | '.join(patterns)}) = a;"]


def data_type(key, inner):
    path, traits = name(key), set()
    names = [it["name"] for it in parameters(inner["generics"])]
    for block in (ITEMS[it]["inner"]["impl"] for it in inner["impls"] if it in ITEMS):
        if block["trait"] is None:
            for item in (ITEMS[it] for it in block["items"]):
                (kind, member), own = split(item["inner"]), typed(block["for"])
                if kind == "function":
                    prefix = "<Self>" if any(it[0] != "'" for it in names) else path
                    yield function(f"{prefix}::{item['name']}", member, [block["generics"]], own)
                else:
                    yield f"const _: {typed(member['type']).replace('Self', own)} = {path}::{item['name']};"
        elif not (block["is_negative"] or block["blanket_impl"] or block["trait"]["path"] in UNSTABLE):
            if block["for"].get("resolved_path", {}).get("id") != key or any(it[0] != "'" for it in names):
                continue
            try:
                bound = resolved(block["trait"]).replace("Deserialize<'de>", "DeserializeOwned")
                traits.add(bound.replace("'_", "'static"))
            except Unnamed:
                continue
    for bundle, parts in BUNDLES.items():
        if traits.issuperset(parts):
            traits = traits.difference(parts) | {bundle}
    generics, clause = declared(inner["generics"])
    generics = generics.replace("?Sized", "Sized")
    head = f"fn f{next(NUMBERS)}{generics}(mut a: {path}{angled(names)}) -> impl {' + '.join(sorted(traits)) or 'Sized'}"
    yield f"{head}{clause} {{ {' '.join([*shape_of(ITEMS[key], path), 'a'])} }}"


def method(title, inner):
    inputs = [f"{'self' if it == 'self' else '_'}: {typed(of)}" for it, of in inner["sig"]["inputs"]]
    output = typed(inner["sig"]["output"]) if inner["sig"]["output"] else "()"
    names, clause = declared(inner["generics"])
    body = "async { v() }" if output.startswith("(impl Future") else "v()"
    return "async " * inner["header"]["is_async"] + f"fn {title}{names}({', '.join(inputs)}) -> {output}{clause} {{ {body} }}"


def trait(key, inner):
    """Implements it with its required methods alone, and with all."""
    names = [it["name"] for it in parameters(inner["generics"])]
    path, required, provided = name(key) + angled(names), [], []
    for item in (ITEMS[it] for it in inner["items"]):
        kind, member = split(item["inner"])
        if kind == "function" and member["has_body"]:
            # No other crate can override a method whose types it cannot name.
            with contextlib.suppress(Unnamed):
                provided.append(method(item["name"], member))
        elif kind == "function":
            required.append(method(item["name"], member))
        elif kind == "assoc_type":
            required.append(f"type {item['name']} = X::{item['name']};")
        else:
            text = f"const {item['name']}: {typed(member['type'])} = X::{item['name']};"
            (provided if member["value"] else required).append(text)
    for number, members in enumerate([required] + [required + provided] * bool(provided)):
        yield f"impl{angled([*names, f'X: {path}'])} {path} for Own<X, {number}> where Self: {bounds(inner['bounds']) or 'Sized'} {{"
        yield from [*members, "}"]


def uses(key):
    kind, inner = split(ITEMS[key]["inner"])
    for path in PATHS[key]:
        if path != PATHS[key][0] or kind == "type_alias" and path == name(key):
            yield f"use {path} as _;"
        elif path != name(key):
            yield f"use {path};"
    if kind in ("struct", "enum"):
        yield from data_type(key, inner)
    elif kind == "function":
        yield function(name(key), inner)
    elif kind == "constant":
        yield f"const _: {typed(inner['type'])} = {name(key)};"
    elif kind == "trait":
        yield from trait(key, inner)


def unnumbered(text):
    return re.sub(r"\bfn f\d+", "fn f", text)


def main():
    print("//! Written by `library.py`. If this does not compile, a released item has changed: see `src/compat/mod.rs`.")
    print("#![allow(warnings, unused, clippy::all)]\nuse elysiactl as e;")
    print("fn v<T>() -> T { unreachable!() }\nstruct Own<X, const N: u8>(X);")
    for bundle, parts in BUNDLES.items():
        print(f"trait {bundle}: {' + '.join(parts)} {{}} impl<T: {' + '.join(parts)}> {bundle} for T {{}}")
    line, earlier = "", "".join(unnumbered(Path(it).read_text()) for it in sys.argv[2:])
    for piece in (it for key in sorted(PATHS, key=PATHS.get) for it in uses(key)):
        piece = piece.replace("\0", "_").replace("&'_ ", "&")
        if re.match(r"(async |const )*(fn f\d+|_:)", piece) and unnumbered(piece) in earlier:
            continue
        if len(line + piece) > 240 or line.endswith("\n"):
            print(line.strip())
            line = ""
        line += " " + piece
    print(line.strip())


main()
