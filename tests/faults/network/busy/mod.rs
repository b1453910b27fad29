//! What is only busy is waited for: a model, a server behind a gateway, and a store. What is wrong still fails at once.

mod login_pages;
mod lost_routes;
mod models;
mod tokens;
