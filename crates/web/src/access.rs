//! Access control: local programs and holders of the token; requests from pages of other sites are refused.

use std::io::{self, Read as _};
use std::net::IpAddr;

use axum::http::{HeaderMap, header};

/// What is served.
#[derive(Clone, Copy, Debug)]
pub struct Site {
    /// The subcommand that serves it.
    pub command: &'static str,
    /// Whether no request changes anything. Then links from other sites may open any of its pages, which those sites still
    /// cannot read. To a browser, a page in a sandbox is such another site.
    pub is_read_only: bool,
}

/// The rules for requests.
#[derive(Clone, Debug)]
pub struct Access {
    /// Must be part of each request; `None`: the server only listens on loopback.
    token: Option<String>,
    site: Site,
}

impl Access {
    /// The rules for a server that listens on `address`.
    ///
    /// # Errors
    /// The OS provides no randomness for a token.
    pub fn new(address: IpAddr, site: Site) -> io::Result<Self> {
        if address.is_loopback() {
            return Ok(Self { token: None, site });
        }
        let mut random = [0; 16];
        std::fs::File::open("/dev/urandom")?.read_exact(&mut random)?;
        Ok(Self { token: Some(random.iter().map(|byte| format!("{byte:02x}")).collect()), site })
    }

    /// The token, if one is needed.
    pub fn token(&self) -> Option<&str> {
        self.token.as_deref()
    }

    /// The cookie that authorises a browser, if `given` is the token.
    pub(super) fn cookie(&self, given: Option<&str>) -> Option<String> {
        let token = self.token().filter(|token| given.is_some_and(|given| equal(given, token)))?;
        let same_site = if self.site.is_read_only { "Lax" } else { "Strict" };
        Some(format!("{}={token}; HttpOnly; SameSite={same_site}; Path=/", self.cookie_name()))
    }

    /// Servers on different ports share their cookies.
    fn cookie_name(&self) -> String {
        format!("harness-{}", self.site.command)
    }

    /// Checks a request. `entry`: it opens the page, which other sites may link to.
    ///
    /// # Errors
    /// The reason for rejection.
    pub(super) fn check(&self, headers: &HeaderMap, entry: bool) -> Result<(), String> {
        let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
        let host = text(header::HOST).unwrap_or_default();
        // Other host names could be DNS rebinding.
        if self.token.is_none() && !is_loopback(host) {
            return Err("expected the name localhost or 127.0.0.1 in the address".to_owned());
        }
        let origin = text(header::ORIGIN);
        if origin.is_some_and(|origin| origin.strip_prefix("http://") != Some(host)) {
            return Err("requests from other sites are refused".to_owned());
        }
        let site = headers.get("sec-fetch-site").and_then(|value| value.to_str().ok());
        let is_link =
            self.site.is_read_only && headers.get("sec-fetch-dest").is_some_and(|to| to == "document");
        if !entry && !is_link && site.is_some_and(|site| !matches!(site, "same-origin" | "none")) {
            return Err("requests from other sites are refused".to_owned());
        }
        let Some(token) = &self.token else { return Ok(()) };
        let bearer = text(header::AUTHORIZATION).and_then(|value| value.strip_prefix("Bearer "));
        let cookies = text(header::COOKIE).unwrap_or_default().split("; ");
        let cookie =
            cookies.filter_map(|cookie| cookie.split_once('=')).find(|(name, _)| *name == self.cookie_name());
        match bearer.or(cookie.map(|(_, value)| value)).is_some_and(|given| equal(given, token)) {
            true => Ok(()),
            false => Err(format!(
                "expected the token that `harness {}` printed, as `Authorization: Bearer TOKEN`",
                self.site.command
            )),
        }
    }
}

/// Whether the host of an authority is this machine, whatever the port: it may be forwarded.
fn is_loopback(authority: &str) -> bool {
    let end = authority.rfind(':').filter(|end| !authority[*end..].contains(']')).unwrap_or(authority.len());
    let host = authority[..end].trim_matches(['[', ']']);
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// Constant-time comparison.
fn equal(one: &str, other: &str) -> bool {
    let differences = one.bytes().zip(other.bytes()).fold(0, |sum, (one, other)| sum | (one ^ other));
    one.len() == other.len() && differences == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAB: Site = Site { command: "lab", is_read_only: false };

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        pairs.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
    }

    #[test]
    fn other_sites_are_refused() {
        let access = Access::new([127, 0, 0, 1].into(), LAB).unwrap();
        let allowed = |pairs: &[(&'static str, &str)]| access.check(&headers(pairs), false).is_ok();
        assert!(allowed(&[("host", "127.0.0.1:8080")]));
        assert!(allowed(&[("host", "localhost:9000"), ("origin", "http://localhost:9000")]));
        assert!(allowed(&[("host", "[::1]:8080")]) && allowed(&[("host", "[::1]")]));
        assert!(!allowed(&[("host", "attacker.example:8080")]), "DNS rebinding");
        assert!(!allowed(&[("host", "127.0.0.1.attacker.example")]));
        assert!(!allowed(&[("host", "localhost:8080"), ("origin", "http://attacker.example")]));
        assert!(!allowed(&[("host", "localhost:8080"), ("origin", "null")]));
        assert!(!allowed(&[("host", "localhost:8080"), ("sec-fetch-site", "cross-site")]));
        assert!(!allowed(&[]));
        let link = headers(&[("host", "localhost:8080"), ("sec-fetch-site", "cross-site")]);
        assert!(access.check(&link, true).is_ok());
        assert!(!allowed(&[
            ("host", "localhost"),
            ("sec-fetch-site", "cross-site"),
            ("sec-fetch-dest", "document")
        ]));
    }

    #[test]
    fn other_machines_need_the_token() {
        let access = Access::new([0, 0, 0, 0].into(), LAB).unwrap();
        let token = access.token().unwrap().to_owned();
        let allowed = |pairs: &[(&'static str, &str)]| access.check(&headers(pairs), false).is_ok();
        assert_eq!(token.len(), 32);
        assert!(!allowed(&[("host", "lab.example:8080")]));
        assert!(!allowed(&[("host", "localhost:8080"), ("authorization", "Bearer 0")]));
        assert!(allowed(&[("host", "lab.example:8080"), ("authorization", &format!("Bearer {token}"))]));
        let cookie = access.cookie(Some(&token)).unwrap();
        assert!(allowed(&[("host", "lab.example"), ("cookie", cookie.split(';').next().unwrap())]));
        assert_eq!(access.cookie(Some("guess")), None);
    }
}
