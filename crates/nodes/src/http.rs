//! HTTP requests to a node. They go straight to it: without proxies, redirects or retries.

use std::error::Error;
use std::io;

use bytes::Bytes;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{Method, StatusCode, header, redirect, retry};

/// The longest answer, in bytes. It must be enough for a peer's whole store.
const MAX_ANSWER_BYTES: usize = 64 << 20;

/// The address of a node: `http://host:port`, with an optional path prefix for all endpoints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Url {
    text: String,
    authority: String,
    prefix: String,
}

impl Url {
    /// Parses `http://host:port`; scheme and port (80) are optional.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let rest = text.strip_prefix("http://").unwrap_or(text);
        let wrong =
            |why: &str| Err(format!("{text:?} is not a node address: {why}, expected http://host:port"));
        if rest.contains("://") {
            return wrong("its scheme is not http");
        }
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        if authority.is_empty() || authority.contains(['?', '#', '@', ' ']) {
            return wrong("the host is missing or malformed");
        }
        // The last colon of `[::1]` belongs to the host.
        let port = authority.rsplit_once(':').filter(|(_, port)| !port.ends_with(']'));
        let authority = match port {
            Some((host, port)) if !host.is_empty() && port.parse::<u16>().is_ok() => authority.to_owned(),
            Some(_) => return wrong("the port is not a number from 0 to 65535"),
            None => format!("{authority}:80"),
        };
        let path = path.trim_end_matches('/');
        let prefix = if path.is_empty() { String::new() } else { format!("/{path}") };
        if reqwest::Url::parse(&format!("http://{authority}")).is_err() {
            return wrong("the host is missing or malformed");
        }
        Ok(Url { text: text.to_owned(), authority, prefix })
    }

    /// The original text.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The URL of `path`, which may have a query. A path is refused if the request would go elsewhere.
    fn of(&self, path: &str) -> Result<String, HttpError> {
        let wrong = |why: &str| Err(HttpError::Broken(format!("cannot request {path:?}: {why}")));
        if !path.starts_with('/') {
            return wrong("a path begins with /");
        }
        let mut segments = path.split(['?', '#']).next().unwrap_or_default().split('/');
        if segments.any(|segment| matches!(segment, "." | "..")) {
            return wrong("a URL cannot have . or .. as a part of its path");
        }
        Ok(format!("http://{}{}{path}", self.authority, self.prefix))
    }
}

/// Looks the host up as it was written. A URL has it in lower case, but nodes have names such as `A`, and musl
/// tells cases apart in `/etc/hosts`.
struct AsWritten(String);

impl Resolve for AsWritten {
    fn resolve(&self, _lower_case: Name) -> Resolving {
        let authority = self.0.clone();
        Box::pin(async move { Ok(Box::new(tokio::net::lookup_host(authority).await?) as Addrs) })
    }
}

/// Why a request has no answer.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    /// The connection was refused, so nothing was sent.
    #[error("connection refused")]
    Refused,
    /// The connection failed for another reason.
    #[error("cannot connect: {0}")]
    Connect(String),
    /// The connection broke, or what came back was not HTTP.
    #[error("{0}")]
    Broken(String),
    /// There was no answer before the timeout.
    #[error("no answer in time")]
    TimedOut,
}

impl From<reqwest::Error> for HttpError {
    fn from(error: reqwest::Error) -> Self {
        // The outer errors only repeat the URL and name the step that failed.
        let mut cause: &(dyn Error + 'static) = &error;
        while let Some(deeper) = cause.source() {
            cause = deeper;
        }
        match (error.is_connect(), cause.downcast_ref().map(io::Error::kind)) {
            (true, Some(io::ErrorKind::ConnectionRefused)) => HttpError::Refused,
            (true, _) => HttpError::Connect(cause.to_string()),
            (false, _) => HttpError::Broken(cause.to_string()),
        }
    }
}

/// A client of one node. Clones share their connections, which are closed when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Client {
    inner: reqwest::Client,
    url: Url,
}

impl Client {
    /// A client that keeps at most `keep` idle connections open. It connects with its first request.
    ///
    /// # Errors
    /// If reqwest cannot make a client.
    pub fn new(url: &Url, keep: usize) -> Result<Self, HttpError> {
        let inner = reqwest::Client::builder()
            .no_proxy()
            .redirect(redirect::Policy::none())
            .retry(retry::never())
            .dns_resolver(AsWritten(url.authority.clone()))
            .pool_max_idle_per_host(keep)
            .pool_idle_timeout(None)
            .build()?;
        Ok(Client { inner, url: url.clone() })
    }

    /// Sends one request (a `POST` of JSON if there is a body, else a `GET`) and reads the whole answer. The caller
    /// must set a timeout.
    ///
    /// # Errors
    /// [`HttpError`]; an answer longer than 64 MiB is [`HttpError::Broken`].
    pub async fn call(&self, path: &str, body: Option<Bytes>) -> Result<(StatusCode, Bytes), HttpError> {
        let method = if body.is_some() { Method::POST } else { Method::GET };
        self.send(method, path, body).await
    }

    /// As [`Client::call`], with another method.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<Bytes>,
    ) -> Result<(StatusCode, Bytes), HttpError> {
        let mut request = self
            .inner
            .request(method, self.url.of(path)?)
            .header(header::HOST, &self.url.authority)
            .header(header::ACCEPT, "application/json");
        if let Some(body) = body {
            request = request.header(header::CONTENT_TYPE, "application/json").body(body);
        }
        let mut answer = request.send().await?;
        let mut body = Vec::new();
        while let Some(chunk) = answer.chunk().await? {
            if body.len() + chunk.len() > MAX_ANSWER_BYTES {
                return Err(HttpError::Broken(format!(
                    "an answer of more than {} MiB",
                    MAX_ANSWER_BYTES >> 20
                )));
            }
            body.extend_from_slice(&chunk);
        }
        Ok((answer.status(), body.into()))
    }
}

/// Percent-encodes everything but letters, digits and `-._~`.
pub fn escape(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, ESCAPED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_parsed() {
        let parts = |text: &str| {
            let url = Url::parse(text).unwrap();
            (url.authority, url.prefix)
        };
        assert_eq!(parts("http://127.0.0.1:8000"), ("127.0.0.1:8000".into(), "".into()));
        assert_eq!(parts(" localhost:8001/ "), ("localhost:8001".into(), "".into()));
        assert_eq!(parts("http://h/api/"), ("h:80".into(), "/api".into()));
        assert_eq!(parts("http://[::1]:8000"), ("[::1]:8000".into(), "".into()));
        assert_eq!(parts("http://[::1]"), ("[::1]:80".into(), "".into()));
        for wrong in ["", "https://h:1", "http://", "h:port", "h:70000", ":8000", "http://a b:1"] {
            assert!(Url::parse(wrong).is_err(), "{wrong:?}");
        }
        assert_eq!(
            Url::parse("h:eighty").unwrap_err(),
            "\"h:eighty\" is not a node address: the port is not a number from 0 to 65535, expected http://host:port"
        );
    }

    #[test]
    fn a_path_cannot_lead_elsewhere() {
        let url = Url::parse("h:1/api").unwrap();
        assert_eq!(url.of("/key/a..b?from=/../").unwrap(), "http://h:1/api/key/a..b?from=/../");
        for wrong in ["", "join", "@other/", "/key/..", "/key/.?consistency=strong"] {
            assert!(url.of(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn queries_are_escaped() {
        assert_eq!(escape("k1"), "k1");
        assert_eq!(escape("a b&c=é"), "a%20b%26c%3D%C3%A9");
    }
}
