//! The text of a history, whoever wrote it: how a file is decoded and buffered, the limits on an event, and JSON.

pub mod bytes;
pub mod decode;
pub mod error;
pub mod json;
pub mod limits;
pub mod line;
pub mod recent;
pub mod strings;
pub mod wrapper;
