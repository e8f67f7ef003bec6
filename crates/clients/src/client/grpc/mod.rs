//! gRPC without generated code. Requests and answers are JSON to the rest of the harness, so that templates, places and
//! rules are those of HTTP.

pub(super) mod channel;
pub(super) mod json;
pub(super) mod proto;
pub(super) mod reflection;
pub(super) mod schema;

pub use channel::speaks_http2;
pub use json::{MESSAGE, STATUS};
pub use reflection::reflect;
pub use schema::{Method, Schema};
