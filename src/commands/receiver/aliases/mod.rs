//! The aliases that lead to a target: whether applications use it through one, and `--switch-alias`.

pub(super) mod in_use;
mod locked_out_roles;
pub(super) mod switch;
