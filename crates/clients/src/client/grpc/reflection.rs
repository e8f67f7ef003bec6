//! Asks a server for its schema, by `grpc/reflection/v1/reflection.proto` or the identical `v1alpha`.

use std::collections::BTreeMap;
use std::time::Duration;

use prost::Message;
use prost_reflect::DescriptorPool;
use prost_reflect::prost_types::FileDescriptorProto;

use super::channel::Channel;
use super::proto::{MAX_FILES, stand_in};
use super::schema::Schema;
use crate::client::answer::status::Status;
use crate::client::http::{Address, RequestError};

const VERSIONS: [&str; 2] = ["v1", "v1alpha"];
/// The longest answer, which is also the default limit of gRPC's libraries.
const MAX_BYTES: usize = 4 << 20;

#[derive(Message)]
struct Question {
    #[prost(string, optional, tag = "3")]
    file_by_filename: Option<String>,
    #[prost(string, optional, tag = "4")]
    file_containing_symbol: Option<String>,
    #[prost(string, optional, tag = "7")]
    list_services: Option<String>,
}

#[derive(Message)]
struct Response {
    #[prost(message, required, tag = "4")]
    files: Files,
    #[prost(message, required, tag = "6")]
    services: Services,
}

#[derive(Message)]
struct Files {
    #[prost(message, repeated, tag = "1")]
    list: Vec<FileDescriptorProto>,
}

#[derive(Message)]
struct Services {
    #[prost(message, repeated, tag = "1")]
    list: Vec<Service>,
}

#[derive(Message)]
struct Service {
    #[prost(string, tag = "1")]
    name: String,
}

/// The schema of a server without TLS.
///
/// # Errors
/// Why it did not tell it within `timeout`.
pub async fn reflect(address: &Address, timeout: Duration) -> Result<Schema, String> {
    let mut channel = Channel::new(address.clone(), false);
    let told = tokio::time::timeout(timeout, schema(&mut channel, &[])).await;
    told.unwrap_or_else(|_| Err(failed("no answer in time"))).map_err(RequestError::into_reason)
}

/// The schema of the server. An error says that nothing was sent, which is so for the operation that needs the schema.
pub(in crate::client) async fn schema(
    channel: &mut Channel,
    metadata: &[(&str, Vec<u8>)],
) -> Result<Schema, RequestError> {
    for version in VERSIONS {
        let method = format!("grpc.reflection.{version}.ServerReflection/ServerReflectionInfo");
        let mut server = Server { channel, head: (&method, metadata) };
        if let Some(found) =
            server.ask(Question { list_services: Some("*".into()), ..Question::default() }).await?
        {
            return server.describe(found.services).await;
        }
    }
    Err(RequestError::NotSent("the node has no gRPC reflection, so the protocol file needs `proto`".into()))
}

fn failed(why: impl std::fmt::Display) -> RequestError {
    RequestError::NotSent(format!("gRPC reflection failed: {why}"))
}

struct Server<'a> {
    channel: &'a mut Channel,
    head: (&'a str, &'a [(&'a str, Vec<u8>)]),
}

impl Server<'_> {
    /// `None`: it lacks this version. The method is a stream, but one with a single question looks like a unary call.
    async fn ask(&mut self, question: Question) -> Result<Option<Response>, RequestError> {
        match self.channel.call(self.head, &question.encode_to_vec(), MAX_BYTES, &mut false).await {
            Ok(Ok(message)) => Response::decode(message).map(Some).map_err(failed),
            Ok(Err(failure)) if [Status::UNIMPLEMENTED, Status::NOT_FOUND].contains(&failure.status) => {
                Ok(None)
            }
            Ok(Err(failure)) => Err(failed(format!("status {}: {:.200}", failure.status, failure.message))),
            Err(refused @ RequestError::Refused(_)) => Err(refused),
            Err(error) => Err(failed(error.into_reason())),
        }
    }

    async fn describe(&mut self, services: Services) -> Result<Schema, RequestError> {
        let mut services = services.list.into_iter().filter(|it| !it.name.starts_with("grpc.reflection."));
        let mut files = BTreeMap::<String, FileDescriptorProto>::new();
        while files.len() <= MAX_FILES {
            // Some servers send a file without its imports.
            let import =
                files.values().flat_map(|file| &file.dependency).find(|it| !files.contains_key(*it)).cloned();
            let service = import.is_none().then(|| services.next()).flatten().map(|service| service.name);
            if import.is_none() && service.is_none() {
                // The library panics on any other syntax.
                if let Some(file) =
                    files.values().find(|file| !["", "proto2", "proto3"].contains(&file.syntax()))
                {
                    return Err(failed(format!(
                        "{:.200} has a protobuf edition, so the protocol file needs a `proto` in the syntax proto2 or proto3",
                        file.name()
                    )));
                }
                let mut pool = DescriptorPool::new();
                pool.add_file_descriptor_protos(files.into_values()).map_err(failed)?;
                return Ok(Schema(pool));
            }
            let question = Question {
                file_by_filename: import.clone(),
                file_containing_symbol: service,
                list_services: None,
            };
            let found = self.ask(question).await?.unwrap_or_default().files.list;
            files.extend(found.into_iter().map(|file| (file.name().to_owned(), file)));
            if let Some(import) = import {
                files.entry(import).or_insert_with_key(|name| stand_in(name));
            }
        }
        Err(failed(format!("the schema has more than {MAX_FILES} files")))
    }
}
