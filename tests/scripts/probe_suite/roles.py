"""Which roles are built in, and what the server makes of a permission or a user that is sent back to it."""

from .api import id_of, points, succeeded, yes_or_no
from .catalogue import probe, words

ACCESS = "src/weaviate/api/access.rs"
MODEL = "src/model/access.rs"
LIMITS = "src/commands/access/limits.rs"


def role_name(api):
    """Role names that begin with `probe-` are not built in."""
    return f"probe-{api.name}"[:64]


def holder_of(api, *permissions):
    """Creates a role and a user with it. Returns an `Api` with that user's key."""
    name = role_name(api)
    api.must("POST", "authz/roles", {"name": name, "permissions": permissions})
    key = api.must("POST", f"users/db/{name}", {})["apikey"]
    api.must("POST", f"authz/users/{name}/assign", {"roles": [name], "userType": "db"})
    return api.using(key=key)


def listed(api, permission):
    """The scope of a permission on data, as the server lists it."""
    api.must("POST", "authz/roles", {"name": role_name(api), "permissions": [permission]})
    return api.must("GET", f"authz/roles/{role_name(api)}")["permissions"][0]["data"]


def allows_a_read(api, permission):
    api.create()
    api.write(*points(1))
    return {200: "yes", 403: "no"}[holder_of(api, permission).get(0).status]


def built_in(api):
    return sorted(it["name"] for it in api.must("GET", "authz/roles") if not it["name"].startswith("probe-"))


def reading(collection, **more):
    return {"action": "read_data", "data": {"collection": collection} | more}


@probe(ACCESS, "src/catalog/access_summary.rs")
def built_in_roles(api):
    return ", ".join(built_in(api))


@probe(ACCESS, MODEL)
def role_with_the_action_read_backups(api):
    permission = {"action": "read_backups", "backups": {"collection": "*"}}
    return api.send("POST", "authz/roles", {"name": role_name(api), "permissions": [permission]}).status


@probe(ACCESS)
def built_in_roles_that_can_be_assigned(api):
    user = role_name(api)
    api.must("POST", f"users/db/{user}", {})
    replies = {it: api.send("POST", f"authz/users/{user}/assign", {"roles": [it], "userType": "db"}) for it in built_in(api)}
    return ", ".join(name for name, reply in replies.items() if reply.status == 200)


def reader_of_roles(api):
    roles = {"action": "read_roles", "roles": {"role": "*", "scope": "all"}}
    return holder_of(api, roles, {"action": "read_users", "users": {"users": "*"}})


@words(ACCESS, "role or changing its assignments is not allowed")
def words_for_hidden_holders(api):
    return reader_of_roles(api).send("GET", "authz/roles/read-only/user-assignments")


@probe(ACCESS)
def built_in_roles_whose_holders_only_root_sees(api):
    reader = reader_of_roles(api)
    hidden = [it for it in built_in(api) if reader.send("GET", f"authz/roles/{it}/user-assignments").status == 403]
    return ", ".join(hidden) or "none"


@probe(ACCESS)
def roles_without_the_permission_to_read_them(api):
    reader = holder_of(api, reading(api.name))
    listing = reader.send("GET", "authz/roles")
    shown = len(listing.body or []) if listing.status == 200 else "none"
    return f"{shown} listed, {reader.send('GET', 'authz/roles/no-such-role').status} for one"


@probe(MODEL, LIMITS)
def permission_for_one_object(api):
    return "kept" if listed(api, reading("Doc", object=id_of(0))).get("object") == id_of(0) else "dropped"


@probe(MODEL, LIMITS)
def that_permission_allows_another_object(api):
    return allows_a_read(api, reading(api.name, object=id_of(9)))


@probe(MODEL)
def pattern_doc_dot_star(api):
    return f"`{listed(api, reading('Doc.*'))['collection']}`"


@probe(MODEL)
def pattern_doc_dot_star_allows_doc(api):
    return allows_a_read(api, reading(f"{api.name}.*"))


@probe(MODEL)
def pattern_doc_dot_dot_star(api):
    return f"`{listed(api, reading('Doc..*'))['collection']}`"


@probe(MODEL)
def pattern_doc_dot_dot_star_allows_doc(api):
    return allows_a_read(api, reading(f"{api.name}..*"))


@probe(ACCESS, LIMITS)
def expiry_of_a_user_without_a_licence(api):
    path = f"users/db/{role_name(api)}"
    reply = api.send("POST", path, {"expiresAt": "2100-01-01T00:00:00Z"})
    if reply.status >= 300:
        return f"refused with {reply.status}"
    return "kept" if api.must("GET", path).get("expiresAt") else "dropped"


@probe("src/weaviate/checks/permissions.rs")
def list_of_tenants_silently_omits_forbidden_ones(api):
    api.create_tenants("a", "b")
    reader = holder_of(api, {"action": "read_tenants", "tenants": {"collection": api.name, "tenant": "a"}})
    return yes_or_no([it["name"] for it in succeeded(reader.send("GET", f"schema/{api.name}/tenants"))] == ["a"])


@words("src/weaviate/api/count/mod.rs", "authorization, forbidden action")
def words_for_a_forbidden_count(api):
    api.create()
    return holder_of(api, {"action": "read_collections", "collections": {"collection": "*"}}).try_count()
