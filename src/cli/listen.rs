//! How `harness lab` and `harness serve` get their server, and show its page.

use std::io::IsTerminal as _;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use super::run::print;
use super::{EXIT_BROKEN, EXIT_USAGE};
use web::{Access, Server, Site};

/// Parses `--host`.
pub(super) fn host(text: &str) -> Result<IpAddr, &'static str> {
    match text {
        "localhost" => Ok(Ipv4Addr::LOCALHOST.into()),
        _ => text.parse().map_err(|_| "expected localhost or an IP address, such as 127.0.0.1 or 0.0.0.0"),
    }
}

/// Listens for the requests of `site`. An error has its exit code.
pub(super) fn listen(host: IpAddr, port: u16, site: Site) -> Result<Server, (u8, String)> {
    let access = Access::new(host, site)
        .map_err(|error| (EXIT_BROKEN, format!("no random numbers for the token: {error}")))?;
    let address = SocketAddr::new(host, port);
    Server::bind(address, access).map_err(|error| {
        let advice = match error.kind() {
            std::io::ErrorKind::AddrNotAvailable => "choose an address of this machine with --host",
            _ => "choose another port with --port",
        };
        (EXIT_USAGE, format!("cannot listen on {address}: {error}; {advice}"))
    })
}

/// Prints the address. Call it once signals are handled: until then, a shell's background job ignores SIGINT.
pub(super) fn announce(url: &str) {
    print(&format!("{url}   (Ctrl-C ends it)"));
}

/// Opens a page if somebody sits at a desktop, discarding the opener's output.
pub(super) fn open(url: &str) {
    let has_desktop = ["DISPLAY", "WAYLAND_DISPLAY"].into_iter().any(|name| std::env::var_os(name).is_some());
    if !(has_desktop && std::io::stdout().is_terminal()) {
        return;
    }
    // If this fails, the user can open the printed URL.
    let _ = Command::new("xdg-open")
        .arg(url)
        // Otherwise Ctrl-C would also end a browser that this starts.
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn();
}
