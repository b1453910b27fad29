//! Prints tables and plans: aligned text for people, typed lines with `--json`.

use serde_json::Value;

use super::super::render::{render_fields, render_table};
use super::CommandContext;
use crate::count::grouped;
use crate::error::Result;
use crate::event::Plan;

impl CommandContext {
    /// Prints the fields of `plan` on standard output as names and values; with `--json`, as one line of the type
    /// `kind`.
    pub(super) fn print_plan(&self, kind: &str, plan: &Plan) -> Result<()> {
        let mut plan = plan.clone();
        self.screen.names.in_plan(&mut plan);
        let members = Value::Object(std::mem::take(&mut plan.members));
        self.screen
            .data_of(kind, || render_fields(&plan.fields), members)
    }

    /// Prints rows on standard output; with `--json`, one line of this type each. Missing values are null, or a dash in
    /// a table.
    pub(super) fn print_rows(
        &self,
        kind: &str,
        heading: &[&str],
        rows: Vec<Vec<Value>>,
    ) -> Result<()> {
        if !self.line.output.json {
            let is_number = |column: &usize| rows.iter().any(|row| row[*column].is_number());
            let numbers: Vec<usize> = (0..heading.len()).filter(is_number).collect();
            let rows = rows.iter().map(|row| row.iter().map(cell).collect());
            let table = render_table(heading, rows, &numbers);
            return self.screen.table(&table);
        }
        for row in rows {
            let names = heading.iter().map(|name| (*name).to_owned());
            let members = Value::Object(names.zip(row).collect());
            self.screen.data_of(kind, String::new, members)?;
        }
        Ok(())
    }
}

fn cell(value: &Value) -> String {
    match (value, value.as_u64()) {
        (_, Some(number)) => grouped(number),
        (Value::Null, _) => "-".to_owned(),
        (Value::String(text), _) => text.clone(),
        (other, _) => other.to_string(),
    }
}
