//! The aliases that lead to a target: their creation, whether applications use it through one, and `--switch-alias`.

pub(super) mod create;
pub(super) mod in_use;
mod locked_out_roles;
pub(super) mod switch;
