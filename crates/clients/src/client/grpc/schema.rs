//! The services of a gRPC server, and the types of their messages.

use prost_reflect::{DescriptorPool, Kind, MessageDescriptor, MethodDescriptor};

use super::json::{MESSAGE, METADATA, STATUS, no_such_field};
use crate::client::template::suggest;

/// What `.proto` files or a server's reflection describe.
#[derive(Clone, Debug)]
pub struct Schema(pub(super) DescriptorPool);

/// A unary method.
#[derive(Clone, Debug)]
pub struct Method {
    /// As in `package.Service/Method`.
    pub name: String,
    pub(in crate::client) input: MessageDescriptor,
    pub(in crate::client) output: MessageDescriptor,
}

impl Schema {
    /// All unary methods.
    pub fn methods(&self) -> Vec<Method> {
        self.all().filter(is_unary).map(|method| Method::new(&method)).collect()
    }

    fn all(&self) -> impl Iterator<Item = MethodDescriptor> + '_ {
        self.0.services().flat_map(|service| service.methods().collect::<Vec<_>>())
    }

    /// The method `name`, whose package may be left out.
    pub(in crate::client) fn method(&self, name: &str) -> Result<Method, String> {
        let in_package = format!(".{name}");
        let found: Vec<_> = match self.all().find(|method| full_name(method) == name) {
            Some(method) => vec![method],
            None => self.all().filter(|method| full_name(method).ends_with(&in_package)).collect(),
        };
        match found.as_slice() {
            [method] if is_unary(method) => Ok(Method::new(method)),
            [_] => Err(format!("`{name}` is a stream: expected a unary method, or a client program")),
            [one, other, ..] => {
                Err(format!("`{name}` may be `{}` or `{}`", full_name(one), full_name(other)))
            }
            [] => {
                let methods = self.methods();
                let names: Vec<&str> = methods.iter().map(|method| method.name.as_str()).collect();
                let hint =
                    if names.is_empty() { ", nor any other".to_owned() } else { suggest(name, &names) };
                Err(format!("there is no method `{name}`{hint}"))
            }
        }
    }
}

impl Method {
    fn new(method: &MethodDescriptor) -> Self {
        Self { name: full_name(method), input: method.input(), output: method.output() }
    }

    /// The scalar fields of its request and of the messages directly in it: the name of such a message, and the field's.
    pub fn fields(&self) -> Vec<(Option<String>, String)> {
        let mut found = Vec::new();
        for field in self.input.fields().filter(|field| !field.is_list() && !field.is_map()) {
            let name = field.name().to_owned();
            match field.kind() {
                Kind::Message(inner) => {
                    found.extend(inner.fields().map(|field| (Some(name.clone()), field.name().to_owned())));
                }
                _ => found.push((None, name)),
            }
        }
        found
    }

    /// Checks that an answer can have something at the path `names`.
    pub(in crate::client) fn may_answer<'a>(
        &self,
        mut names: impl Iterator<Item = &'a str>,
    ) -> Result<(), String> {
        let mut kind = Kind::Message(self.output.clone());
        while let Some(name) = names.next().filter(|name| ![STATUS, MESSAGE, METADATA].contains(name)) {
            let Kind::Message(message) = kind else {
                return Err(format!("a {kind:?} has no field `{name}`"));
            };
            let field = message.get_field_by_name(name).ok_or_else(|| no_such_field(&message, name))?;
            let item = (field.is_list() || field.is_map()).then(|| names.next()).flatten();
            if field.is_list() && item.is_some_and(|item| item.parse::<usize>().is_err()) {
                return Err(format!("`{name}` is a list: expected an index after it, as in `/{name}/0`"));
            }
            kind = match field.kind() {
                Kind::Message(entry) if field.is_map() => entry.map_entry_value_field().kind(),
                other => other,
            };
        }
        Ok(())
    }
}

fn full_name(method: &MethodDescriptor) -> String {
    format!("{}/{}", method.parent_service().full_name(), method.name())
}

fn is_unary(method: &MethodDescriptor) -> bool {
    !method.is_client_streaming() && !method.is_server_streaming()
}
