//! Common parts of the bundled nodes: listening, stopping on a signal, and errors.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use axum::Router;
use axum::serve::ListenerExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;

use super::log::LogError;
use crate::task;

/// How long open requests may continue after a SIGTERM.
const GRACE: Duration = Duration::from_millis(500);

#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// The address is in use, or not of this machine.
    #[error("cannot listen on {address}: {error}")]
    Listen {
        /// `host:port`
        address: String,
        error: io::Error,
    },
    /// A peer's host cannot be resolved.
    #[error("cannot find {id} at {host}: {error}")]
    Peer {
        /// The peer.
        id: String,
        /// `host:port`
        host: String,
        error: io::Error,
    },
    /// The log cannot be read or written.
    #[error(transparent)]
    Log(#[from] LogError),
    /// Another error of the operating system.
    #[error("cannot {0}: {1}")]
    System(&'static str, io::Error),
}

/// Ends the line that a node prints at its start: `, bug: no-tie-break`.
pub fn of_bug(bug: Option<impl clap::ValueEnum>) -> String {
    let name = bug.and_then(|bug| bug.to_possible_value());
    name.map_or_else(String::new, |name| format!(", bug: {}", name.get_name()))
}

/// Whether `text` can be the name of a node.
pub fn is_id(text: &str) -> bool {
    let good = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    (1..=64).contains(&text.len()) && text.chars().all(good)
}

/// Runs `node` to its end on a new runtime.
pub fn block_on(node: impl Future<Output = Result<(), NodeError>>) -> Result<(), NodeError> {
    // One thread is enough, and several nodes share the machine with the clients.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| NodeError::System("start the runtime", error))?;
    let outcome = runtime.block_on(node);
    // Does not wait for threads that may hang in name look-ups.
    runtime.shutdown_background();
    outcome
}

/// Listens on `host` and `port`; port 0 chooses a free one.
pub async fn listen(host: &str, port: u16) -> Result<(TcpListener, SocketAddr), NodeError> {
    let refused = |error| NodeError::Listen { address: format!("{host}:{port}"), error };
    let listener = TcpListener::bind((host, port)).await.map_err(refused)?;
    let address = listener.local_addr().map_err(refused)?;
    Ok((listener, address))
}

/// The next connection. After a failure, as when too many files are open, it waits for `pause` and tries again.
pub async fn accept(listener: &TcpListener, pause: Duration) -> TcpStream {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => return stream,
            Err(_) => tokio::time::sleep(pause).await,
        }
    }
}

/// Serves `app` until SIGTERM or SIGINT, or until the log cannot be written: then no more writes may be acknowledged.
pub async fn until_stopped(
    listener: TcpListener,
    app: Router,
    broken_log: oneshot::Receiver<LogError>,
) -> Result<(), NodeError> {
    // Answers are small, and clients wait for each.
    let listener = listener.tap_io(|stream| {
        // If the connection is closed already, reading it reports that.
        let _ = stream.set_nodelay(true);
    });
    let (stop, stopped) = oneshot::channel::<()>();
    let server = axum::serve(listener, app).with_graceful_shutdown(async {
        let _ = stopped.await;
    });
    let mut server = task::spawn(async move { server.await });
    tokio::select! {
        stop = wait_for_stop(broken_log) => stop?,
        Ok(Err(error)) = &mut server => return Err(NodeError::System("serve", error)),
    }
    let _ = stop.send(());
    // Connections that stay open longer are closed.
    let _ = tokio::time::timeout(GRACE, server).await;
    Ok(())
}

/// Waits for SIGTERM or SIGINT, or until the log cannot be written.
pub async fn wait_for_stop(broken_log: oneshot::Receiver<LogError>) -> Result<(), NodeError> {
    let handler = |kind| signal(kind).map_err(|error| NodeError::System("handle signals", error));
    let (mut terminate, mut interrupt) =
        (handler(SignalKind::terminate())?, handler(SignalKind::interrupt())?);
    tokio::select! {
        _ = terminate.recv() => Ok(()),
        _ = interrupt.recv() => Ok(()),
        Ok(error) = broken_log => Err(error.into()),
    }
}
