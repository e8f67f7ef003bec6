//! Decoding single values of a protocol file.

use regex::Regex;

use crate::client::lines::MessagePattern;
use crate::client::request::Request;
use crate::client::template::Template;
use config::Field;
use histories::history::Value;
use loads::Shape;

/// What a body looks like for an input of this shape.
pub(super) fn sample(body: &Template, input: Shape) -> Vec<u8> {
    let members = vec![Value::int(1); input.members().len()];
    let value = if members.is_empty() { Value::int(1) } else { input.of(&members) };
    let mut rendered = Vec::new();
    body.render(&mut rendered, &Request::new("", "k1", &value));
    rendered
}

pub(super) fn regex(field: &Field<'_>) -> Option<Regex> {
    compiled(field, field.text()?)
}

pub(super) fn compiled(field: &Field<'_>, source: &str) -> Option<Regex> {
    let reason = |error: regex::Error| {
        // The message has several lines; the last one is the reason.
        let text = error.to_string();
        let reason = text.lines().last().unwrap_or_default().trim().trim_start_matches("error: ");
        format!("not a regular expression: {reason}")
    };
    checked(field, Regex::new(source).map_err(reason))
}

pub(super) fn message_pattern(field: &Field<'_>) -> Option<MessagePattern> {
    checked(field, MessagePattern::new(regex(field)?))
}

pub(super) fn fail<T>(field: &Field<'_>, message: impl Into<String>) -> Option<T> {
    checked(field, Err(message.into()))
}

/// Reports the message of an error as a mistake in `field`.
pub(super) fn checked<T>(field: &Field<'_>, found: Result<T, String>) -> Option<T> {
    found.map_err(|message| field.sink.fail(&field.node.at, message, "", None)).ok()
}
