//! Recognises the columns of an archive in a table that another program has saved again, for example after an edit.

use super::{
    CREATION_TIME_COLUMN, EXACT_JSON_PREFIX, FIXED_COLUMNS, ID_COLUMN, NAMED_VECTOR_PREFIX,
    PROPERTY_PREFIX, UNDECLARED_VALUES_COLUMN, UPDATE_TIME_COLUMN,
};

/// What a column with one of an archive's special names holds: a time, `extra`, or the values behind the prefix
/// `property:`, `exact:` or `vector:`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SpecialArchiveColumn<'a> {
    Created,
    Updated,
    Extra,
    Property(&'a str),
    Exact(&'a str),
    Vector(&'a str),
}

/// Tells from a table's column names whether it comes from an archive, and which properties are named like a fixed
/// column. The default is a table that does not come from an archive.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ArchiveColumnRecognizer {
    pub is_ours: bool,
    /// For each fixed column, whether the table has a separate column for a property with the same name.
    has_namesake: [bool; FIXED_COLUMNS.len()],
}

impl ArchiveColumnRecognizer {
    pub fn from_column_names<'a>(names: impl Iterator<Item = &'a str>) -> Self {
        let mut found = ArchiveColumnRecognizer::default();
        let mut fixed = 0;
        for name in names {
            fixed +=
                usize::from([ID_COLUMN, CREATION_TIME_COLUMN, UPDATE_TIME_COLUMN].contains(&name));
            let column = parse_prefixed_column(name);
            found.is_ours |= column.is_some() || fixed == 3;
            if let Some(SpecialArchiveColumn::Property(name) | SpecialArchiveColumn::Exact(name)) =
                column
            {
                for (fixed, has_namesake) in FIXED_COLUMNS.iter().zip(&mut found.has_namesake) {
                    *has_namesake |= fixed.eq_ignore_ascii_case(name);
                }
            }
        }
        found
    }

    /// True if `name` is a fixed column, such as `id`, and a property with the same name has a separate column.
    pub fn fixed_column_clashes_with_property(self, name: &str) -> bool {
        FIXED_COLUMNS
            .iter()
            .zip(self.has_namesake)
            .any(|(fixed, has_namesake)| has_namesake && *fixed == name)
    }

    pub fn classify_column(self, name: &str) -> Option<SpecialArchiveColumn<'_>> {
        match name {
            _ if !self.is_ours => None,
            CREATION_TIME_COLUMN => Some(SpecialArchiveColumn::Created),
            UPDATE_TIME_COLUMN => Some(SpecialArchiveColumn::Updated),
            UNDECLARED_VALUES_COLUMN => Some(SpecialArchiveColumn::Extra),
            name => parse_prefixed_column(name),
        }
    }
}

fn parse_prefixed_column(name: &str) -> Option<SpecialArchiveColumn<'_>> {
    let after = |prefix| name.strip_prefix(prefix).filter(|rest| !rest.is_empty());
    after(PROPERTY_PREFIX)
        .map(SpecialArchiveColumn::Property)
        .or_else(|| after(EXACT_JSON_PREFIX).map(SpecialArchiveColumn::Exact))
        .or_else(|| after(NAMED_VECTOR_PREFIX).map(SpecialArchiveColumn::Vector))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_familiar_name_does_not_make_a_table_ours() {
        for (names, is_ours) in [
            ("id creation_time extra", false),
            ("creation_time update_time", false),
            ("id creation_time update_time", true),
            ("creation_time exact:a", true),
        ] {
            assert_eq!(
                ArchiveColumnRecognizer::from_column_names(names.split(' '))
                    .classify_column(CREATION_TIME_COLUMN)
                    .is_some(),
                is_ours,
                "{names}"
            );
        }
    }
}
