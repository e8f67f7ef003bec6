//! What the load, the probes and `harness try` need of a client, however it reaches its node.
//!
//! A new kind of client implements `Client`, and is chosen in `connect.rs`. Its `Protocol` says what the
//! system can do; `program/description.rs` makes one for a client without a protocol file.
//!
//! A new protocol needs no code, only a file in `workloads/protocols/` and new snapshots of the errors that
//! list them. There `fail` means that the operation did not happen and never will. In doubt it is `info`.

use std::fmt::Debug;
use std::time::Duration;

use futures_util::future::BoxFuture;

use super::answer::Answer;
use super::request::Request;
use histories::history::Entry;

/// A session's connection to one node. It performs one operation at a time.
pub trait Client: Debug + Send + Sync {
    /// Performs one operation, and returns within `timeout`, whatever the node does. The outcome is `fail` only if the
    /// operation certainly had no effect. `exchange`, if given, gets the request and the answer as text.
    fn invoke<'a>(
        &'a mut self,
        request: &'a Request<'a>,
        timeout: Duration,
        exchange: Option<&'a mut Exchange>,
    ) -> BoxFuture<'a, Answer>;

    /// The time that an operation has by default: for connecting, sending and receiving.
    fn timeout(&self) -> Duration;

    /// Checks whether the node is ready; succeeds if there is no way to tell. The error says what happened instead.
    fn ready(&mut self) -> BoxFuture<'_, Result<(), String>>;

    /// Closes the connection. The next operation opens a new one.
    fn disconnect(&mut self);

    /// Waits without a timeout for the next line of a subscription; `None`: it has ended, or there can be none.
    fn heard(&mut self) -> BoxFuture<'_, Option<SubscriberLine>> {
        Box::pin(async { None })
    }

    /// Whether another line has been received already, so that [`Client::heard`] returns at once.
    fn has_more(&self) -> bool {
        false
    }

    /// If the last subscription was refused or ended because events are gone: the position up to which they are.
    fn compacted(&self) -> Option<u64> {
        None
    }
}

impl dyn Client {
    /// Performs one operation within the default timeout.
    pub async fn perform(&mut self, request: &Request<'_>) -> Answer {
        let timeout = self.timeout();
        self.invoke(request, timeout, None).await
    }

    /// Performs one operation; also returns the request and the answer as text.
    pub async fn perform_openly(&mut self, request: &Request<'_>, timeout: Duration) -> (Answer, Exchange) {
        let mut exchange = Exchange::default();
        let answer = self.invoke(request, timeout, Some(&mut exchange)).await;
        (answer, exchange)
    }
}

/// The request and the answer of an operation in readable form.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exchange {
    /// The line, or method, path and body.
    pub asked: String,
    /// The HTTP status.
    pub status: Option<u16>,
    /// The body, or the lines; `None`: there was no complete answer.
    pub answered: Option<String>,
    /// Where a redirect leads.
    pub location: Option<String>,
}

/// A line received by a subscriber.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SubscriberLine {
    /// The topic, if the line has one, and the message.
    Message(Option<String>, Entry),
    /// The beginning of a line that is not a message; only a sample of these is returned.
    Other(String),
}
