//! The words in hints that name a flag for one server.
//!
//! Only the command line knows whether a server is the first or the second end of a command, and where its settings
//! come from. It replaces these words by those that fit the server whose address is in the message.

/// The hint for credentials that a server refuses.
pub(crate) const KEY_HINT: &str = "pass a valid key with --api-key-file or WEAVIATE_API_KEY";
/// The end of a hint to pass the gRPC address.
pub(crate) const PASS_GRPC_URL_HINT: &str = "with --grpc-url";
/// The hint for a gRPC address that does not work.
pub(crate) const CHECK_GRPC_URL_HINT: &str = "check --grpc-url";
/// The words with which a hint suggests passing a token.
pub(crate) const TOKEN_FILE_HINT: &str = "a token with --token-file";
