//! The routes for tenants.

use serde_json::{Value, json};

use crate::sandbox::rest::schema::is_word;
use crate::sandbox::server::call::{Call, Shape};
use crate::sandbox::server::reply::{Answer, Reply};
use crate::sandbox::store::class::{Activity, Class};
use crate::sandbox::store::memory::{Data, capitalised};
use crate::sandbox::value::json::Json;

const TENANTS: Shape = Shape::list("[]*models.Tenant");
const NAMES: Shape = Shape::list("[]string");
const STATUSES: [&str; 10] = [
    "ACTIVE",
    "INACTIVE",
    "OFFLOADED",
    "OFFLOADING",
    "ONLOADING",
    "HOT",
    "COLD",
    "FROZEN",
    "FREEZING",
    "UNFREEZING",
];

struct Sent {
    name: String,
    status: String,
}

impl Sent {
    /// The requested activity; `None` if the request has none.
    fn activity(&self) -> Result<Option<Activity>, Reply> {
        match self.status.as_str() {
            "" => Ok(None),
            "HOT" | "ACTIVE" => Ok(Some(Activity::Hot)),
            "COLD" | "INACTIVE" => Ok(Some(Activity::Cold)),
            "FROZEN" | "OFFLOADED" => Err(Reply::error(
                422,
                "can't offload tenants, because offload-s3 module is not enabled",
            )),
            other => Err(Reply::error(
                422,
                format!(
                    "invalid activity status '{other}' for tenant \"{}\"",
                    self.name
                ),
            )),
        }
    }
}

fn body(call: &Call<'_>) -> Result<Vec<Sent>, Reply> {
    let body = call.json(&TENANTS)?;
    let mut sent = Vec::new();
    for tenant in body.array().unwrap_or_default() {
        TENANTS.check_text(tenant.get("name"), "Tenant.name")?;
        if !is_word(tenant.get("activityStatus"), &STATUSES) {
            let known = STATUSES.join(" ");
            return Err(Reply::framework(
                606,
                format!("activityStatus in body should be one of [{known}]"),
            ));
        }
        sent.push(Sent {
            name: tenant.text_of("name").to_owned(),
            status: tenant.text_of("activityStatus").to_owned(),
        });
    }
    Ok(sent)
}

fn check_twice(sent: &[Sent]) -> Result<(), Reply> {
    let mut seen = std::collections::BTreeSet::new();
    match sent.iter().find(|tenant| !seen.insert(&tenant.name)) {
        Some(twice) => Err(Reply::error(
            422,
            format!("tenant name {} existed multiple times", twice.name),
        )),
        None => Ok(()),
    }
}

/// Refuses an invalid tenant name. `at` is its position in the request.
pub(in crate::sandbox) fn check_name(name: &str, at: usize) -> Result<(), String> {
    let is_letter = |letter: u8| letter.is_ascii_alphanumeric() || letter == b'_' || letter == b'-';
    if name.is_empty() {
        return Err(format!("tenant name at index {at}: empty tenant name"));
    }
    if name.len() <= 64 && name.bytes().all(is_letter) {
        Ok(())
    } else {
        Err(format!(
            "tenant name at index {at}:  '{name}' is not a valid tenant name. should only \
             contain alphanumeric characters (a-z, A-Z, 0-9), underscore (_), and hyphen (-), \
             with a length between 1 and 64 characters"
        ))
    }
}

/// The class to change, by its real name, because aliases are not resolved here.
fn class_to_write<'a>(data: &'a mut Data, name: &str, step: &str) -> Result<&'a mut Class, Reply> {
    let refuse = |text: String| Reply::error(422, format!("updating schema: {step}: {text}"));
    let class = data
        .classes
        .get_mut(&capitalised(name))
        .ok_or_else(|| refuse("class not found".to_owned()))?;
    if class.has_tenants() {
        Ok(class)
    } else {
        Err(refuse(format!(
            "multi-tenancy is not enabled for class \"{}\"",
            class.name
        )))
    }
}

/// The class whose tenants a request reads, or the server's text for the refusal.
pub(in crate::sandbox) fn class_to_read<'a>(
    data: &'a Data,
    name: &str,
) -> Result<&'a Class, String> {
    let place = "failed to execute query: could not get tenants: could not get tenants";
    let class = data
        .class(name)
        .ok_or_else(|| format!("{place}: class not found"))?;
    if !class.has_tenants() {
        return Err(format!(
            "{place}: multi-tenancy is not enabled for class \"{}\"",
            class.name
        ));
    }
    Ok(class)
}

fn shown(name: &str, activity: Activity) -> Value {
    json!({"activityStatus": activity.word(), "name": name})
}

pub(in crate::sandbox) fn list(call: &Call<'_>, name: &str) -> Answer {
    let data = call.store.read();
    let class = class_to_read(&data, name).map_err(|text| Reply::error(422, text))?;
    if call.local {
        return Ok(Reply::ok(&json!([])));
    }
    let listed = class
        .partitions
        .iter()
        .filter(|(name, _)| is_readable(call, name))
        .map(|(name, partition)| shown(name, partition.activity));
    Ok(Reply::ok(&listed.collect()))
}

fn is_readable(call: &Call<'_>, tenant: &str) -> bool {
    let readable = call.settings.readable_tenants;
    readable.is_none_or(|readable| readable.contains(&tenant))
}

/// The server checks the permission before it checks whether the tenant exists.
pub(in crate::sandbox) fn get(call: &Call<'_>, name: &str, tenant: &str) -> Answer {
    if !is_readable(call, tenant) {
        let text = "rbac: authorization, forbidden action: user 'reader' has insufficient permissions to read_tenants";
        return Err(Reply::error(
            403,
            format!("{text} [[Domain: tenants, Collection: {name}, Tenant: {tenant}]]"),
        ));
    }
    let data = call.store.read();
    let class = class_to_read(&data, name).map_err(|text| Reply::error(422, text))?;
    let partition = class.partitions.get(tenant).ok_or_else(Reply::not_found)?;
    Ok(Reply::ok(&shown(tenant, partition.activity)))
}

pub(in crate::sandbox) fn head(call: &Call<'_>, name: &str, tenant: &str) -> Answer {
    get(call, name, tenant).map(|_| Reply::empty(200))
}

pub(in crate::sandbox) fn create(call: &Call<'_>, name: &str) -> Answer {
    let sent = body(call)?;
    check_twice(&sent)?;
    for (at, tenant) in sent.iter().enumerate() {
        check_name(&tenant.name, at).map_err(|text| Reply::error(422, text))?;
    }
    let asked: Vec<Option<Activity>> = sent.iter().map(Sent::activity).collect::<Result<_, _>>()?;
    let mut data = call.store.write();
    let class = class_to_write(&mut data, name, "TYPE_ADD_TENANT")?;
    check_limit(call, class, sent.iter().map(|tenant| tenant.name.as_str()))?;
    let mut echo = Vec::new();
    for (tenant, activity) in sent.iter().zip(asked) {
        class.add_tenant(&tenant.name, activity.unwrap_or(Activity::Hot));
        echo.push(activity.map_or_else(
            || json!({"name": tenant.name}),
            |activity| shown(&tenant.name, activity),
        ));
    }
    Ok(Reply::ok(&Value::Array(echo)))
}

/// Refuses tenants that would exceed the configured limit.
pub(in crate::sandbox) fn check_limit<'n>(
    call: &Call<'_>,
    class: &Class,
    names: impl Iterator<Item = &'n str>,
) -> Result<(), Reply> {
    let new = names
        .filter(|name| !class.partitions.contains_key(*name))
        .count();
    let limit = call.settings.usage_limits.tenants;
    match limit.filter(|limit| class.partitions.len() + new > *limit) {
        Some(limit) => Err(Reply::usage_limit("tenants", limit)),
        None => Ok(()),
    }
}

pub(in crate::sandbox) fn update(call: &Call<'_>, name: &str) -> Answer {
    let sent = body(call)?;
    if sent.len() > 100 {
        let text = "maximum number of tenants allowed to be updated simultaneously is 100. Please reduce the number of tenants in your request and try again";
        return Err(Reply::error(422, text));
    }
    check_twice(&sent)?;
    let mut asked = Vec::new();
    for tenant in &sent {
        let none = || {
            Reply::error(
                422,
                format!("invalid activity status '' for tenant \"{}\"", tenant.name),
            )
        };
        asked.push(tenant.activity()?.ok_or_else(none)?);
    }
    let mut data = call.store.write();
    let class = class_to_write(&mut data, name, "TYPE_UPDATE_TENANT")?;
    if let Some(unknown) = sent
        .iter()
        .find(|tenant| !class.partitions.contains_key(&tenant.name))
    {
        let text = format!(
            "updating schema: TYPE_UPDATE_TENANT: shard not found: {}",
            unknown.name
        );
        return Err(Reply::error(422, text));
    }
    let mut echo = Vec::new();
    let mut closed = Vec::new();
    for (tenant, activity) in sent.iter().zip(asked) {
        class.set_activity(&tenant.name, activity);
        echo.push(shown(&tenant.name, activity));
        if activity != Activity::Hot {
            closed.push((class.name.to_string(), tenant.name.clone()));
        }
    }
    // A shard flushes its indexes when it closes.
    for place in &closed {
        data.nodes.unflushed.remove(place);
    }
    Ok(Reply::ok(&Value::Array(echo)))
}

pub(in crate::sandbox) fn delete(call: &Call<'_>, name: &str) -> Answer {
    let body = call.json(&NAMES)?;
    let mut data = call.store.write();
    let class = class_to_write(&mut data, name, "TYPE_DELETE_TENANT")?;
    for tenant in body
        .array()
        .unwrap_or_default()
        .iter()
        .filter_map(Json::text)
    {
        class.remove_tenant(tenant);
    }
    Ok(Reply::empty(200))
}
