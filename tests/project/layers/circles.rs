//! Finds import cycles between files.
//!
//! Two files that import each other belong together, or a third file is missing between them. The rules:
//!
//! - A file may use its own submodules, and they may use what their parent files define: `clear.rs` holds
//!   `ClearRequest` and calls `clear/plan.rs`, which takes it. So imports between a file and the files in its folder do
//!   not count.
//! - All other imports count, and following them must never lead back to the same file.
//! - A name that a file only re-exports (`pub use`) counts as imported from the file that defines it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::layers::source::{Place, Source};

type Module = Vec<String>;

/// The imports between files, each file as its module path.
pub struct Imports(BTreeMap<Module, BTreeSet<Module>>);

impl Imports {
    pub fn of(files: &[Source]) -> Imports {
        let modules: BTreeSet<Module> = files.iter().map(|file| file.module().to_vec()).collect();
        let passed_on = PassedOn::of(files, &modules);
        let mut imports: BTreeMap<Module, BTreeSet<Module>> = BTreeMap::new();
        for file in files.iter().filter(|file| !file.module().is_empty()) {
            let here = file.module().to_vec();
            let names = file.names().into_iter();
            let targets = names
                .filter(|name| name.place != Place::Reexport)
                .filter_map(|name| passed_on.definer(name.path))
                .filter(|there| !there.starts_with(&here) && !here.starts_with(there));
            imports.insert(here.clone(), targets.collect());
        }
        Imports(imports)
    }

    /// Each file with each file that it imports.
    pub fn pairs(&self) -> impl Iterator<Item = (&[String], &[String])> {
        let files = self.0.iter();
        files.flat_map(|(here, all)| all.iter().map(|there| (&here[..], &there[..])))
    }

    /// Each file in a cycle, with the shortest cycle through it.
    pub fn circles(&self) -> Vec<(String, Vec<String>)> {
        let circle = |file: &Module| Some((file.join("/"), self.circle(file)?));
        self.0.keys().filter_map(circle).collect()
    }

    /// The shortest cycle through a file, starting with its first name in the alphabet.
    fn circle(&self, start: &Module) -> Option<Vec<String>> {
        let mut came_from: BTreeMap<&Module, &Module> = BTreeMap::new();
        let mut waiting = VecDeque::from([start]);
        while let Some(file) = waiting.pop_front() {
            for next in &self.0[file] {
                if next == start {
                    return Some(names_of_circle(start, file, &came_from));
                }
                if !came_from.contains_key(next) {
                    came_from.insert(next, file);
                    waiting.push_back(next);
                }
            }
        }
        None
    }
}

fn names_of_circle(
    start: &Module,
    last: &Module,
    came_from: &BTreeMap<&Module, &Module>,
) -> Vec<String> {
    let mut circle = vec![last.join("/")];
    let mut file = last;
    while file != start {
        file = came_from[file];
        circle.push(file.join("/"));
    }
    circle.reverse();
    let first = (0..circle.len()).min_by_key(|at| &circle[*at]).unwrap_or(0);
    circle.rotate_left(first);
    circle
}

/// Resolves names that are imported or re-exported.
struct PassedOn<'a> {
    modules: &'a BTreeSet<Module>,
    names: BTreeMap<(Module, String), Module>,
}

impl PassedOn<'_> {
    fn of<'a>(files: &[Source], modules: &'a BTreeSet<Module>) -> PassedOn<'a> {
        let mut names = BTreeMap::new();
        for file in files {
            let imported = file
                .names()
                .into_iter()
                .filter(|name| name.place != Place::Code);
            for name in imported {
                names.insert((file.module().to_vec(), name.alias), name.path);
            }
        }
        PassedOn { modules, names }
    }

    /// The file that defines the item at the end of a path.
    fn definer(&self, mut path: Module) -> Option<Module> {
        let mut seen = BTreeSet::new();
        loop {
            let is_file = |end: &usize| self.modules.contains(&path[..*end]);
            let length = (1..=path.len()).rev().find(is_file)?;
            let (module, item) = path.split_at(length);
            let first = item.first().map(|first| (module.to_vec(), first.clone()));
            match first.and_then(|first| self.names.get(&first)) {
                Some(next) if seen.insert(next.clone()) => {
                    path = next.iter().chain(&item[1..]).cloned().collect();
                }
                _ => return Some(module.to_vec()),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn circles(files: &[(&str, &str)]) -> Vec<String> {
        let files: Vec<Source> = files
            .iter()
            .map(|(path, text)| Source::read(path, text))
            .collect();
        let found = Imports::of(&files).circles().into_iter();
        let found: BTreeSet<String> = found.map(|(_, circle)| circle.join(" ")).collect();
        found.into_iter().collect()
    }

    #[test]
    fn files_that_import_each_other_are_found() {
        let pair = [
            ("a/one.rs", "use super::two::Two;"),
            ("a/two.rs", "fn two() { crate::a::one::one() }"),
        ];
        assert_eq!(circles(&pair), ["a/one a/two"]);
        let three = [
            ("a/one.rs", "use super::two::Two;"),
            ("a/two.rs", "use super::{three::{self, Three}};"),
            ("a/three.rs", "use crate::{a::one};"),
            ("a/four.rs", "use crate::a::one;"),
        ];
        assert_eq!(circles(&three), ["a/one a/two a/three"]);
    }

    #[test]
    fn a_reexported_name_counts_for_its_defining_file() {
        let through_a_parent = [
            (
                "a/mod.rs",
                "mod one; mod two; pub use one::One; use two::Two as Second;",
            ),
            ("a/one.rs", "use super::Second;"),
            ("a/two.rs", "use crate::a::One;"),
        ];
        assert_eq!(circles(&through_a_parent), ["a/one a/two"]);
        let only_passed_on = [
            ("a/mod.rs", "mod one; pub use one::One;"),
            ("a/one.rs", "use crate::b::Two;"),
            ("b.rs", "pub use crate::a::One;"),
        ];
        assert_eq!(circles(&only_passed_on), [""; 0]);
    }

    #[test]
    fn a_file_and_its_sub_modules_may_use_each_other() {
        let family = [
            ("a/mod.rs", "mod one; use one::One; pub struct Top;"),
            ("a/one.rs", "mod deep; use super::Top; use deep::Deep;"),
            ("a/one/deep.rs", "use super::One; use crate::a::Top;"),
        ];
        assert_eq!(circles(&family), [""; 0]);
    }
}
