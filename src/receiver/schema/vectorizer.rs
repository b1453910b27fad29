//! Reads the vectorizers of a schema: the Weaviate modules that compute vectors from the properties of objects.
//!
//! This module knows which properties a vectorizer sends to its service, and which changes of its settings give
//! different vectors. When a schema change replaces or adds a vectorizer, the new one inherits what the old ones
//! skipped, so that no property is sent to a service unless the source did so too or the user asks for it.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::error::Result;
use crate::model::{DataType, Definition, PropertyType, is_same_setting, set_member};
use crate::receiver::schema::patch::{
    invalid_schema_error, members_of, properties_mut, setting_holds_property_names,
};

/// True for a `ref2vec` module, which computes a vector from the references of an object at every write. Such a module
/// calls no external service.
pub(crate) fn is_ref2vec_module(module: &str) -> bool {
    module.starts_with("ref2vec")
}

/// The module that computes one vector of a collection from the properties of each object, with its settings from the
/// schema.
pub(in crate::receiver) struct Vectorizer {
    /// The name of the vector that the module computes; empty for the unnamed vector.
    pub vector: String,
    /// The name of the Weaviate module, such as `text2vec-openai`.
    pub module: String,
    /// The module's settings for this vector, as JSON.
    pub settings: Value,
    /// The JSON schemas of all properties of the collection, which hold the module's settings for each property.
    properties: Vec<Value>,
}

impl Vectorizer {
    /// All vectorizers of a schema, except the `ref2vec` modules, which read references instead of properties.
    pub fn all_in_schema(definition: &Definition) -> Result<Vec<Self>> {
        let mut all = definition.vectorizers()?;
        let class = definition.value()?;
        all.retain(|(_, module)| !is_ref2vec_module(module));
        let one = |(vector, module): (String, String)| Vectorizer {
            settings: module_settings_path(&vector, &module)
                .iter()
                .fold(&class, |it, name| &it[*name])
                .clone(),
            properties: class["properties"].as_array().cloned().unwrap_or_default(),
            vector,
            module,
        };
        Ok(all.into_iter().map(one).collect())
    }

    /// The vectorizer that computes the vector with this name in a schema; `None` if it has none, or a `ref2vec`
    /// module.
    pub fn find_for_vector(definition: &Definition, vector: &str) -> Result<Option<Self>> {
        Ok(Vectorizer::all_in_schema(definition)?
            .into_iter()
            .find(|it| it.vector == vector))
    }

    /// The JSON schema of the collection's property with this name.
    fn property_schema(&self, name: &str) -> Option<&Value> {
        self.properties.iter().find(|it| it["name"] == name)
    }

    /// The value of a setting, such as `skip`, that one property has for this vectorizer's module; null if it is not
    /// set.
    fn module_setting_of_property(&self, property: &str, setting: &str) -> &Value {
        self.property_schema(property).map_or(&Value::Null, |it| {
            &it["moduleConfig"][&self.module][setting]
        })
    }

    /// The properties that the vectorizer's settings list explicitly as its inputs. The module reads them even if their
    /// own settings say `skip`.
    fn explicit_input_properties(&self) -> BTreeSet<&str> {
        let lists = members_of(&self.settings)
            .filter(|(name, _)| setting_holds_property_names(name))
            .filter_map(|(_, value)| value.as_array());
        lists.flatten().filter_map(Value::as_str).collect()
    }

    /// The names of the properties whose values the vectorizer sends to its service, as of Weaviate 1.39: those that
    /// its settings list, or else all texts that are not skipped.
    pub fn vectorized_property_names(&self) -> BTreeSet<String> {
        let listed = self.explicit_input_properties();
        let is_read = |property: &&Value| {
            let name = property["name"].as_str().unwrap_or_default();
            let data_type = property["dataType"][0].as_str().unwrap_or_default();
            let is_text = PropertyType::new(name, data_type).data_type == DataType::Text;
            listed.contains(name) || listed.is_empty() && is_text && !self.skips_property(name)
        };
        let read = self.properties.iter().filter(is_read);
        read.filter_map(|it| Some(it["name"].as_str()?.to_owned()))
            .collect()
    }

    /// True if the schema keeps this property from the vectorizer's service, whatever its type: the vectorizer lists
    /// other inputs, or it lists none and the property has `skip`.
    pub fn skips_property(&self, property: &str) -> bool {
        let listed = self.explicit_input_properties();
        if listed.is_empty() {
            return *self.module_setting_of_property(property, "skip") == true;
        }
        self.property_schema(property).is_some() && !listed.contains(property)
    }

    /// True if both vectorizers use the same module. A module with `-palm` in its name is the same as the one with
    /// `-google`.
    pub fn has_same_module_as(&self, other: &Vectorizer) -> bool {
        let [one, two] = [self, other].map(|it| it.module.replace("-palm", "-google"));
        one == two
    }

    /// Describes the first difference in module or settings that makes the `new` vectorizer compute other vectors than
    /// this one; `None` if there is none. `has_defaults` is true if a server has filled in the defaults of `new`; a
    /// setting that this vectorizer lacks is then no difference.
    pub fn describe_model_change(&self, new: &Vectorizer, has_defaults: bool) -> Option<String> {
        self.describe_change(new, has_defaults, |name| {
            let is_set = |it: &Vectorizer| !it.settings[name].is_null();
            setting_chooses_model(name)
                || setting_chooses_input(name)
                || name == "vectorizeClassName" && is_set(self) && is_set(new)
        })
    }

    /// Describes why the `new` vectorizer has another model, so that its vectors cannot be compared with those of this
    /// one; `None` if at most its input changes.
    pub fn describe_other_model(&self, new: &Vectorizer) -> Option<String> {
        self.describe_change(new, false, setting_chooses_model)
    }

    /// Describes the first difference in the module, or in a setting that `counts`.
    fn describe_change(
        &self,
        new: &Vectorizer,
        has_defaults: bool,
        counts: impl Fn(&str) -> bool,
    ) -> Option<String> {
        if !self.has_same_module_as(new) {
            return Some(format!("from `{}` to `{}`", self.module, new.module));
        }
        let both = [self, new].map(|it| it.settings.as_object());
        let mut settings = both.into_iter().flatten().flatten();
        settings.find_map(|(name, _)| {
            let old = &self.settings[name];
            let new = &new.settings[name];
            let differs = !(is_same_setting(old, new) || has_defaults && old.is_null());
            (differs && counts(name)).then(|| format!("`{name}` from {old} to {new}"))
        })
    }

    /// Describes how the text that is vectorized changes if the `new` vectorizer reads these `inputs` instead of this
    /// vectorizer's; `None` if the text stays the same. Inputs that the source's schema lacks are ignored, because they
    /// have no values.
    pub fn describe_vectorized_text_change(
        &self,
        new: &Vectorizer,
        mut inputs: BTreeSet<String>,
    ) -> Option<String> {
        let old = self.vectorized_property_names();
        inputs.retain(|name| self.property_schema(name).is_some());
        if old != inputs {
            return Some(format!(
                "it reads {} instead of {}",
                join_property_names(&inputs),
                join_property_names(&old)
            ));
        }
        let has_name = |it: &Vectorizer, name: &str| {
            *it.module_setting_of_property(name, "vectorizePropertyName") == true
        };
        let changed = old
            .iter()
            .find(|name| has_name(self, name) != has_name(new, name));
        changed.map(|name| format!("`vectorizePropertyName` of `{name}`"))
    }
}

/// The names of properties as a comma-separated list for a message, or "no property" if there are none.
pub(super) fn join_property_names(names: &BTreeSet<String>) -> String {
    if names.is_empty() {
        return "no property".to_owned();
    }
    Vec::from_iter(names.iter().map(|name| format!("`{name}`"))).join(", ")
}

/// The JSON path in a schema at which the settings of `module` for `vector` are. The empty name stands for the unnamed
/// vector.
fn module_settings_path<'a>(vector: &'a str, module: &'a str) -> Vec<&'a str> {
    match vector {
        "" => vec!["moduleConfig", module],
        _ => vec!["vectorConfig", vector, "vectorizer", module],
    }
}

/// True if the vectorizer setting with this name chooses the model, unlike an address or an account. The list covers
/// the modules of Weaviate 1.39.
fn setting_chooses_model(setting: &str) -> bool {
    let is_model = setting.starts_with("model") || setting.ends_with("Model");
    is_model && setting != "waitForModel"
        || ["deploymentId", "dimensions", "poolingStrategy"].contains(&setting)
}

/// True if the vectorizer setting with this name chooses what the model reads.
fn setting_chooses_input(setting: &str) -> bool {
    setting.ends_with("Fields")
        || ["instruction", "properties", "taskType", "weights"].contains(&setting)
}

/// Returns the `target` schema in which each new or changed vectorizer reads no more properties than the vectorizers of
/// `source` did, unless the schema explicitly says so. The settings of modules that are no longer used are removed,
/// because the server would refuse them.
pub(crate) fn inherit_vectorizer_settings(
    source: &Definition,
    target: &Definition,
) -> Result<Definition> {
    let old = Vectorizer::all_in_schema(source)?;
    let mut class = target.value()?;

    // A patch that names a new module for a named vector leaves the old one beside it.
    for it in &old {
        let modules = class.pointer_mut(&format!("/vectorConfig/{}/vectorizer", it.vector));
        if let Some(modules) = modules
            .and_then(Value::as_object_mut)
            .filter(|all| all.len() > 1)
        {
            modules.remove(&it.module);
        }
    }
    for (name, vector) in members_of(&class["vectorConfig"].clone()) {
        if let Some(mut modules) = vector["vectorizer"]
            .as_object()
            .filter(|it| it.len() > 1)
            .cloned()
        {
            modules.remove("none");
            set_member(
                &mut class,
                &["vectorConfig", name, "vectorizer"],
                modules.into(),
            )?;
        }
    }

    let new = Vectorizer::all_in_schema(&Definition::parse(class.to_string())?)?;
    for it in &new {
        let replaces = |old: &&Vectorizer| old.vector == it.vector;
        let is_renamed =
            |old: &&Vectorizer| new.len() == 1 && old.vector.is_empty() != it.vector.is_empty();
        let earlier = old.iter().find(replaces).or_else(|| {
            if old.len() == 1 {
                old.iter().find(is_renamed)
            } else {
                None
            }
        });
        inherit_settings_for_one_vectorizer(&mut class, it, earlier, &old)?;
    }

    for it in &old {
        let has_unnamed = new
            .iter()
            .any(|new| new.module == it.module && new.vector.is_empty());
        if it.vector.is_empty() && !has_unnamed {
            remove_module_settings(&mut class, &it.module);
        }
        if new.iter().all(|new| new.module != it.module) {
            properties_mut(&mut class)
                .for_each(|property| remove_module_settings(property, &it.module));
        }
    }

    if class == target.value()? {
        return Ok(target.clone());
    }
    Definition::parse(class.to_string())
}

/// Changes the JSON schema `class` so that the vectorizer `new` inherits which properties are skipped and which names
/// are vectorized. `earlier` is the vectorizer that it replaces, if any, and `all` are the vectorizers of the source.
/// Fails if a vector needs its own list of inputs and no property is left for it.
fn inherit_settings_for_one_vectorizer(
    class: &mut Value,
    new: &Vectorizer,
    earlier: Option<&Vectorizer>,
    all: &[Vectorizer],
) -> Result<()> {
    let is_moved = |it: &&Vectorizer| it.module != new.module || it.vector != new.vector;
    let successor_of = earlier.filter(is_moved);
    if earlier
        .is_some_and(|it| successor_of.is_none() && is_same_setting(&it.settings, &new.settings))
    {
        return Ok(());
    }

    if let Some(earlier) = successor_of
        && new.module.starts_with("text2")
    {
        for name in ["properties", "vectorizeClassName"] {
            if new.settings[name].is_null() && !earlier.settings[name].is_null() {
                let path = [module_settings_path(&new.vector, &new.module), vec![name]].concat();
                set_member(class, &path, earlier.settings[name].clone())?;
            }
        }
    }

    let path = module_settings_path(&new.vector, &new.module);
    let has_list = !new.explicit_input_properties().is_empty()
        || path.iter().fold(&*class, |it, name| &it[*name])["properties"].is_array();
    // A property's settings hold for all vectors of a module, so a further vector of that module gets its own list of
    // inputs instead.
    let takes_list = earlier.is_none() && all.iter().any(|it| it.module == new.module);
    let mut read = new.vectorized_property_names();
    let mut withholds = false;

    for property in properties_mut(class) {
        let name = property["name"].as_str().unwrap_or_default().to_owned();
        // The patch may have changed the settings of the old module.
        let is_on = |old: &Vectorizer, setting: &str| {
            let own = &property["moduleConfig"][&old.module][setting];
            *(if own.is_null() {
                old.module_setting_of_property(&name, setting)
            } else {
                own
            }) == true
        };
        let skips = |old: &Vectorizer| {
            if old.explicit_input_properties().is_empty() {
                is_on(old, "skip")
            } else {
                old.skips_property(&name)
            }
        };
        let is_skipped = match earlier {
            Some(old) if successor_of.is_none() => is_on(old, "skip"),
            Some(old) => skips(old),
            None => !all.is_empty() && all.iter().all(skips),
        };
        let has_name = earlier.is_some_and(|old| is_on(old, "vectorizePropertyName"));

        // The server has added `"skip": false` for the old modules, so there it does not mean that the user asks for
        // the property.
        let is_default = all.iter().any(|it| {
            it.module == new.module && *it.module_setting_of_property(&name, "skip") == false
        });
        let is_asked_for = *new.module_setting_of_property(&name, "skip") == false && !is_default;
        let is_skipped = is_skipped && !is_asked_for && !has_list;
        withholds |= is_skipped && read.remove(&name);

        for (setting, is_inherited) in [("skip", is_skipped), ("vectorizePropertyName", has_name)] {
            let is_open =
                setting == "skip" || new.module_setting_of_property(&name, setting).is_null();
            if is_inherited && is_open && !takes_list {
                set_member(
                    property,
                    &["moduleConfig", &new.module, setting],
                    json!(true),
                )?;
            }
        }
    }

    if !takes_list || !withholds {
        return Ok(());
    }
    if read.is_empty() {
        let message = format!(
            "the vectorizers of the source skip every property that vector `{}` could read",
            new.vector
        );
        return Err(invalid_schema_error(
            message,
            "list its source properties in the setting `properties` of its vectorizer",
        ));
    }
    set_member(class, &[path, vec!["properties"]].concat(), json!(read))
}

/// Removes the settings of a module from the `moduleConfig` of `owner`, the JSON schema of a collection or a property.
/// A `moduleConfig` that becomes empty is removed too.
fn remove_module_settings(owner: &mut Value, module: &str) {
    let Some(owner) = owner.as_object_mut() else {
        return;
    };
    let modules = owner.get_mut("moduleConfig").and_then(Value::as_object_mut);
    if modules.is_some_and(|all| all.remove(module).is_some() && all.is_empty()) {
        owner.remove("moduleConfig");
    }
}
