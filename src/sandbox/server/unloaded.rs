//! The replies of a server with shards whose files are damaged, as recorded on 1.39.
//!
//! Without lazy loading, one such shard leaves its whole class without an index. With it, only that shard fails. A real
//! server then leaves a count without a reply, which a test gets with a fault.

use serde_json::json;

use crate::sandbox::server::reply::Reply;
use crate::sandbox::store::class::{Activity, Class};
use crate::sandbox::store::memory::{Data, Store};

impl Store {
    /// Damages the files of a tenant's shard, or with `""` those of a class without tenants, until it is deleted.
    /// `is_lazy` says whether the server loads shards lazily.
    pub fn damage(&self, collection: &str, tenant: &str, is_lazy: bool) {
        let mut data = self.write();
        data.loads_lazily = is_lazy;
        let class = data.class_mut(collection);
        if let Some(class) = class.filter(|it| it.partitions.contains_key(tenant)) {
            class.damaged.insert(tenant.to_owned());
        }
    }
}

impl Class {
    /// True if this shard is active and fails to load.
    pub(in crate::sandbox) fn is_damaged(&self, shard: &str) -> bool {
        let tenant = if self.has_tenants() { shard } else { "" };
        let partition = self.partitions.get(tenant);
        self.damaged.contains(tenant) && partition.is_some_and(|it| it.activity == Activity::Hot)
    }

    /// Why the first damaged shard of a tenant fails to load; with `""`, of any.
    fn load_failure(&self, tenant: &str) -> Option<(&str, String)> {
        if self.damaged.is_empty() {
            return None;
        }
        let mut shards = self.shards.selected(tenant).map(|it| it.name.as_str());
        let shard = shards.find(|it| self.is_damaged(it))?;
        let id = format!("{}_{shard}", self.name.to_lowercase());
        let why = format!(
            "get/init local shard \"{shard}\", no shutdown: LazyLoadShard::preventShutdown: \
             Unable to load shard {shard}: init shard \"{id}\": init shard \"{id}\": create \
             objects bucket: init disk segments"
        );
        Some((shard, why))
    }
}

impl Data {
    pub(in crate::sandbox) fn lacks_index(&self, class: &Class) -> bool {
        !self.loads_lazily && class.damaged.iter().any(|it| class.is_damaged(it))
    }

    /// The text with which a search or a count of a tenant fails.
    pub(in crate::sandbox) fn search_failure(&self, class: &str, tenant: &str) -> Option<String> {
        let class = self.class(class)?;
        if self.lacks_index(class) {
            return Some(format!(
                "tried to browse non-existing index for {}",
                class.name
            ));
        }
        class.load_failure(tenant).map(|(_, message)| message)
    }

    /// The reply to a REST request that reads a damaged class. `listed` is the class in its query.
    pub(in crate::sandbox) fn reply_if_unloaded(
        &self,
        parts: &[&str],
        listed: &str,
        tenant: &str,
    ) -> Option<Reply> {
        let class = self.class(match parts {
            ["objects"] => listed,
            ["objects", class, _] | ["schema", class, "shards"] | ["nodes", class] => class,
            _ => return None,
        })?;
        let name = &class.name;
        let index = class.name.to_lowercase();
        if self.lacks_index(class) {
            return Some(match parts[0] {
                "schema" => Reply::error(
                    404,
                    format!(
                        "cannot get shards status for a non-existing index for {name}: not found"
                    ),
                ),
                "nodes" => Reply::error(404, format!("class {} not found", json!(name))),
                _ => Reply::not_found(),
            });
        }
        let (shard, why) = class.load_failure(tenant)?;
        let text = match parts {
            ["objects"] => format!("msg:search index {index} code:500 err:{why}"),
            ["objects", ..] => format!("repo: object by id: search index {index}: {why}"),
            ["schema", ..] => format!("shard {shard}: {why}"),
            _ => return None,
        };
        Some(Reply::error(500, text))
    }
}
