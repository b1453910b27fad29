//! What applications and accidents do to the tenants. A step that names a missing tenant passes over it.

use elysiactl::sandbox::Activity;

use super::month::Month;
use super::server::{COLLECTIONS, Object, Objects, Place};

impl Month {
    /// The existing tenants with these letters, in one collection or in both.
    fn places(&self, tenants: &str, only: Option<&str>) -> Vec<Place> {
        let contents = self.ledger.contents();
        let names = COLLECTIONS
            .into_iter()
            .filter(|it| only.is_none_or(|only| only == *it));
        let places = names.flat_map(|name| tenants.chars().map(move |tenant| (name, tenant)));
        places.filter(|it| contents.contains_key(it)).collect()
    }

    pub fn set_activity(&mut self, tenants: &str, only: Option<&str>, activity: Activity) {
        for place in self.places(tenants, only) {
            self.site.home.set_activity(place, activity);
            self.sleeping.remove(&place);
        }
    }

    /// Creates the collections and the tenants if they are missing, and adds objects.
    pub fn create_tenants(&mut self, tenants: &str, objects: u32) {
        self.site.home.create_collections();
        let contents = self.ledger.contents();
        for place in COLLECTIONS
            .into_iter()
            .flat_map(|name| tenants.chars().map(move |it| (name, it)))
        {
            if !contents.contains_key(&place) {
                self.site.home.create_tenant(place);
                self.ledger
                    .record(self.site.now(), place, Some(Objects::new()));
            }
        }
        self.add_objects(tenants, objects);
    }

    pub fn delete_tenants(&mut self, tenants: &str) {
        for place in self.places(tenants, None) {
            self.site.home.delete_tenant(place);
            self.ledger.record(self.site.now(), place, None);
            self.sleeping.remove(&place);
        }
    }

    pub fn add_objects(&mut self, tenants: &str, count: u32) {
        self.edit(tenants, |objects, first| {
            objects.extend((first..first + count).map(|it| (it, object(it.into()))));
        });
    }

    /// Deletes the first object, overwrites the next one, and adds two.
    pub fn change_objects(&mut self, tenants: &str) {
        self.edit(tenants, |objects, first| {
            objects.pop_first();
            objects
                .values_mut()
                .take(1)
                .for_each(|it| it.title = first.into());
            objects.extend((first + 1..first + 3).map(|it| (it, object(it.into()))));
        });
    }

    /// Overwrites every object, as a bad import does.
    pub fn spoil_objects(&mut self, tenants: &str) {
        self.edit(tenants, |objects, first| {
            objects
                .values_mut()
                .zip(first..)
                .for_each(|(it, title)| it.title = title.into());
        });
    }

    pub fn empty_tenants(&mut self, tenants: &str) {
        self.edit(tenants, |objects, _| objects.clear());
    }

    /// Deletes all objects but the first `count`.
    pub fn thin_tenants(&mut self, tenants: &str, count: u32) {
        self.edit(tenants, |objects, _| {
            *objects = std::mem::take(objects)
                .into_iter()
                .take(count as usize)
                .collect();
        });
    }

    /// Activates each tenant and changes it in both collections. `change` also gets the first of 100 unused numbers.
    fn edit(&mut self, tenants: &str, change: impl Fn(&mut Objects, u32)) {
        self.set_activity(tenants, None, Activity::Hot);
        for tenant in tenants.chars() {
            self.unused_number += 100;
            for place in self.places(&tenant.to_string(), None) {
                let contents = self.ledger.contents();
                let old = &contents[&place];
                let mut new = contents[&place].clone();
                change(&mut new, self.unused_number);
                let server = &self.site.home;
                for number in old.keys().filter(|it| !new.contains_key(it)) {
                    server.delete_object(place, *number);
                }
                new.retain(|number, object| old.get(number) != Some(object));
                let users = contents.get(&("User", tenant));
                for (number, object) in &mut new {
                    object.has_reference =
                        place.0 == "Doc" && users.is_some_and(|it| it.contains_key(number));
                }
                server.write(place, &new);
                self.ledger
                    .record(self.site.now(), place, Some(server.objects(place)));
            }
        }
    }
}

fn object(title: i64) -> Object {
    Object {
        title,
        has_reference: false,
    }
}
