//! Connections to one peer, kept open between calls.

use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use reqwest::StatusCode;

use super::http::{Client, HttpError, Url};

/// Idle connections to a peer.
#[derive(Debug)]
pub struct Pool {
    /// The peer's address.
    pub url: Url,
    keep: usize,
    /// The client that has the idle connections. There is none after a failure.
    idle: Mutex<Option<Client>>,
}

impl Pool {
    /// A pool that keeps at most `keep` connections open.
    pub fn new(url: Url, keep: usize) -> Self {
        Pool { url, keep, idle: Mutex::default() }
    }

    /// Sends one request within `timeout`: a `POST` of JSON if there is a body, else a `GET`. It may arrive twice if
    /// an idle connection fails and the request is repeated on a new one.
    pub async fn call(
        &self,
        path: &str,
        body: Option<Bytes>,
        timeout: Duration,
    ) -> Result<(StatusCode, Bytes), HttpError> {
        let answer = tokio::time::timeout(timeout, self.try_call(path, body))
            .await
            .unwrap_or(Err(HttpError::TimedOut));
        if answer.is_err() {
            // Older connections probably have the same problem.
            *self.idle.lock() = None;
        }
        answer
    }

    async fn try_call(&self, path: &str, body: Option<Bytes>) -> Result<(StatusCode, Bytes), HttpError> {
        let idle = self.idle.lock().clone();
        if let Some(client) = idle {
            match client.call(path, body.clone()).await {
                // An idle connection may have ended with a restart of the peer, so this says nothing about its
                // current state.
                Err(HttpError::Broken(_)) => {}
                answer => return answer,
            }
        }
        let client = Client::new(&self.url, self.keep)?;
        let answer = client.call(path, body).await?;
        if self.keep > 0 {
            *self.idle.lock() = Some(client);
        }
        Ok(answer)
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::net::TcpListener;
    use std::thread::JoinHandle;

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(60);
    const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";
    /// Instead of an answer: the connection is closed after the request has arrived.
    const HANG_UP: &str = "";

    /// A pool, and a peer that accepts one connection for each list of answers.
    fn peer(keep: usize, connections: &'static [&[&str]]) -> (Pool, JoinHandle<()>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = Url::parse(&format!("localhost:{}", listener.local_addr().unwrap().port())).unwrap();
        let serve = move || {
            for answers in connections {
                let (stream, _) = listener.accept().unwrap();
                let mut lines = BufReader::new(&stream).lines();
                for answer in *answers {
                    assert!(lines.any(|line| line.unwrap().is_empty()), "a request is missing");
                    (&stream).write_all(answer.as_bytes()).unwrap();
                }
            }
        };
        (Pool::new(url, keep), std::thread::spawn(serve))
    }

    #[tokio::test]
    async fn a_request_is_repeated_if_a_kept_connection_breaks() {
        let (pool, peer) = peer(1, &[&[OK, OK, HANG_UP], &[OK]]);
        for _ in 0..3 {
            assert_eq!(pool.call("/", None, PATIENCE).await.unwrap(), (StatusCode::OK, "ok".into()));
        }
        peer.join().unwrap();
    }

    #[tokio::test]
    async fn a_request_on_a_new_connection_is_sent_once() {
        let (pool, peer) = peer(0, &[&[OK], &[HANG_UP], &[OK]]);
        pool.call("/", None, PATIENCE).await.unwrap();
        let lost = pool.call("/", None, PATIENCE).await;
        assert!(matches!(lost, Err(HttpError::Broken(_))), "{lost:?}");
        pool.call("/", None, PATIENCE).await.unwrap();
        peer.join().unwrap();
    }

    #[tokio::test]
    async fn a_redirect_is_not_followed() {
        let (pool, peer) = peer(1, &[&["HTTP/1.1 307 Moved\r\nLocation: /b\r\nContent-Length: 0\r\n\r\n"]]);
        assert_eq!(pool.call("/a", None, PATIENCE).await.unwrap().0, StatusCode::TEMPORARY_REDIRECT);
        peer.join().unwrap();
    }

    #[tokio::test]
    async fn a_refusal_is_told_from_other_failures() {
        // The port is taken, but nothing listens on it.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let pool = Pool::new(Url::parse(&socket.local_addr().unwrap().to_string()).unwrap(), 1);
        let refused = pool.call("/", None, PATIENCE).await;
        assert!(matches!(refused, Err(HttpError::Refused)), "{refused:?}");
    }
}
