//! The objects of a page without their content.

use super::{Page, Vector, Visit};
use crate::error::Result;
use crate::model::{Key, Times};

impl Page {
    /// The keys of the objects with their times.
    pub fn times(&self) -> Result<Vec<(Key, Times)>> {
        let mut found = Found(Vec::with_capacity(self.keys.len()));
        self.objects.walk(&mut found)?;
        Ok(found.0)
    }
}

struct Found(Vec<(Key, Times)>);

impl Visit for Found {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        self.0.push((key.clone(), times));
        Ok(())
    }

    fn property(&mut self, _: &str, _: &str) -> Result<()> {
        Ok(())
    }

    fn vector(&mut self, _: Option<&str>, _: Vector<'_>) -> Result<()> {
        Ok(())
    }

    fn end(&mut self) -> Result<()> {
        Ok(())
    }

    fn needs_property(&self, _: &str) -> bool {
        false
    }

    fn needs_numbers(&self) -> bool {
        false
    }
}
