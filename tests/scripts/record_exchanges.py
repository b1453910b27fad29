#!/usr/bin/env python3
"""Records what a real server answers about roles and users, and to vector searches, for tests/project/conformance.

    tests/scripts/record_exchanges.py access http://127.0.0.1:8080 ROOT_KEY > tests/project/conformance/exchanges/access.jsonl

The server must be empty. For `access` it needs RBAC and database users, for `no_access` and `nearest` neither.
"""

import http.client
import itertools
import json
import sys
import urllib.parse

NOBODY = "ELYSIACTL_no_such_name"


class Recording:
    def __init__(self, url, key=None):
        self.address, self.key, self.numbers = urllib.parse.urlsplit(url).netloc, key, itertools.count(1)

    def send(self, note, method, path, body=None, volatile=(), unordered=(), shown=lambda reply: reply):
        """`shown` removes from the reply what the sandbox does not have, and secrets."""
        connection = http.client.HTTPConnection(self.address)
        headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {self.key}"} if self.key else {})
        connection.request(method, f"/v1/{path}", None if body is None else json.dumps(body), headers)
        reply = connection.getresponse()
        text = reply.read()
        connection.close()
        request = {"method": method, "path": f"/v1/{path}"} | ({} if body is None else {"body": body})
        response = {"status": reply.status, "content_type": reply.getheader("Content-Type")}
        response |= {"body": shown(json.loads(text))} if text else {"body_text": ""}
        exchange = {"seq": next(self.numbers), "note": note, "protocol": "rest", "request": request, "response": response}
        exchange["volatile"] = [f"response.{it}" for it in volatile]
        exchange["unordered"] = [f"response.{it}" for it in unordered]
        print(json.dumps(exchange, separators=(",", ":")))


def no_access(send):
    send("Roles.", "GET", "authz/roles")
    send("A missing role.", "GET", f"authz/roles/{NOBODY}")
    send("A missing user.", "GET", f"users/db/{NOBODY}")


def access(send):
    def without_built_in_permissions(roles):
        # The server repeats the permissions of `operator_metadata_reader`.
        roles = [it | {"permissions": list({json.dumps(one): one for one in it["permissions"]}.values())} for it in roles]
        return [it | {"permissions": []} if it["name"] in ("admin", "read-only", "root", "viewer") else it for it in roles]

    def with_key(note, path):
        send(note, "POST", path, {}, volatile=["body.apikey"], shown=lambda reply: reply | {"apikey": "-"})

    def assign(note, holder, role, **kind):
        send(note, "POST", f"authz/{holder}/assign", {"roles": [role]} | kind)

    permissions = [{"action": "read_data", "data": {"collection": "Article"}}, {"action": "read_cluster"}]
    more = [
        {"action": "read_tenants", "tenants": {"collection": "Art*"}},
        {"action": "read_aliases", "aliases": {"collection": "Article"}},
    ]
    send("A missing role.", "GET", f"authz/roles/{NOBODY}")
    send("A missing user.", "GET", f"users/db/{NOBODY}")
    send("A missing group.", "GET", f"authz/groups/{NOBODY}/roles/oidc")
    send("A role.", "POST", "authz/roles", {"name": "reader", "permissions": permissions})
    send("The same name.", "POST", "authz/roles", {"name": "reader", "permissions": []})
    send("A role without permissions.", "POST", "authz/roles", {"name": "empty", "permissions": []})
    send(
        "More permissions, and one again.", "POST", "authz/roles/reader/add-permissions", {"permissions": more + permissions[:1]}
    )
    send("Permissions for a missing role.", "POST", "authz/roles/none/add-permissions", {"permissions": more})
    send("One role.", "GET", "authz/roles/reader", unordered=["body.permissions"])
    send("All roles.", "GET", "authz/roles", unordered=["body.*.permissions"], shown=without_built_in_permissions)
    with_key("A user.", "users/db/ann")
    send("The same name.", "POST", "users/db/ann", {})
    assign("A role for a user.", "users/ann", "reader", userType="db")
    assign("The same again.", "users/ann", "reader", userType="db")
    assign("A built-in role.", "users/ann", "viewer", userType="db")
    assign("A missing role.", "users/ann", "none", userType="db")
    assign("A missing user.", "users/bob", "reader", userType="db")
    assign("A user of OIDC, which is off.", "users/bob%40example%2Ecom", "reader", userType="oidc")
    send("OIDC is off.", "GET", ".well-known/openid-configuration")
    assign("A group.", "groups/%2Fdev%2Fops", "reader", groupType="oidc")
    assign("A missing role for a group.", "groups/dev", "none", groupType="oidc")
    send("The roles of a group.", "GET", "authz/groups/%2Fdev%2Fops/roles/oidc")
    for role, kind in itertools.product(("reader", "viewer", "empty"), ("user", "group")):
        send("Who has a role.", "GET", f"authz/roles/{role}/{kind}-assignments")
    send("A user is deactivated.", "POST", "users/db/ann/deactivate", {})
    send("The same again.", "POST", "users/db/ann/deactivate", {})
    with_key("Another key.", "users/db/ann/rotate-key")
    send("Another key for a missing user.", "POST", "users/db/bob/rotate-key", {})
    changing = ["body.*.apiKeyFirstLetters", "body.*.createdAt"]
    send(
        "All users but those of the environment.",
        "GET",
        "users/db",
        None,
        changing,
        ["body.*.roles"],
        lambda users: [it | {"apiKeyFirstLetters": "-"} for it in users if it["dbUserType"] == "db_user"],
    )


def nearest(send):
    def index(**settings):
        return {"vectorizer": {"none": {}}, "vectorIndexType": "hnsw", "vectorIndexConfig": settings}

    metrics = {name.replace("-", "_"): name for name in ("cosine", "dot", "l2-squared", "manhattan", "hamming")}
    config = {name: index(distance=metric) for name, metric in metrics.items()}
    config |= {f"multi_{name}": index(distance=metrics[name], multivector={"enabled": True}) for name in ("cosine", "l2_squared")}
    send(
        "A vector for each distance.", "POST", "schema", {"class": "Point", "vectorConfig": config}, ["body"], shown=lambda _: {}
    )
    rows = [[1, 2, 3.5], [9, 19, 31], [1, -3, -2], [2.3, 3.4, 4.2]]
    objects = [
        {
            "class": "Point",
            "id": f"0000000{at}-0000-4000-8000-000000000000",
            "vectors": {name: [row, [0.1, 0, at]] if "multi" in name else row for name in config},
        }
        for at, row in enumerate(rows)
    ]
    send("Objects.", "POST", "batch/objects", {"objects": objects}, ["body"], ["body"], shown=lambda _: [])
    for name in config:
        # Two objects are equally far by Hamming's distance.
        vector, limit = [[1, 2, 3], [-1, 0.5, 0]] if "multi" in name else [1, 2, 3], 2 if name == "hamming" else 4
        query = (
            f'{{Get{{found:Point(nearVector:{{vector:{vector},targetVectors:["{name}"]}},limit:{limit}){{_additional{{id}}}}}}}}'
        )
        send(f"The order by {name}.", "POST", "graphql", {"query": query})


if __name__ == "__main__":
    {"access": access, "no_access": no_access, "nearest": nearest}[sys.argv[1]](Recording(*sys.argv[2:]).send)
