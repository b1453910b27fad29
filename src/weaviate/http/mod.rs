//! The REST connection: addresses, keys, TLS, requests, and the evaluation of replies.

pub(super) mod abandoned;
pub(super) mod activation_pace;
pub(super) mod certificates;
pub(super) mod client;
pub(super) mod connection;
mod errors;
pub(super) mod group_pause;
mod key;
pub(super) mod loading;
mod pem;
pub(in crate::weaviate) mod reply;
pub(super) mod secret;
pub(super) mod text;
pub(super) mod throttle;
pub(in crate::weaviate) mod tls;
pub(super) mod transfer;
pub(super) mod trust;
pub(crate) mod web_page;
