//! The user interface: lines on stdin and stdout.

use std::io::{self, BufRead as _, Read as _, Write as _};

use tokio::sync::mpsc::{self, Receiver};

use super::core::Line;
use super::message::MAX_TEXT_BYTES;
use crate::serve::NodeError;

/// Prints lines and flushes stdout.
///
/// # Errors
/// When printing fails. The process must then end, as deliveries would be lost.
pub fn print(lines: &[Line]) -> Result<(), NodeError> {
    if lines.is_empty() {
        return Ok(());
    }
    let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
    print_text(&text)
}

/// Prints other text.
pub fn print_text(text: &str) -> Result<(), NodeError> {
    let mut out = io::stdout().lock();
    out.write_all(text.as_bytes())
        .and_then(|()| out.flush())
        .map_err(|error| NodeError::System("print to stdout", error))
}

/// Reads stdin on a separate thread until it ends. A line is read only after the previous one was received, so a user
/// that writes too fast is blocked. `Err` is the reason why a line is invalid.
///
/// # Errors
/// [`NodeError::System`] if the thread cannot be started.
pub fn read_lines() -> Result<Receiver<Result<String, String>>, NodeError> {
    let (sender, receiver) = mpsc::channel(1);
    let read = move || {
        let mut input = io::stdin().lock();
        while let Some(line) = read_line(&mut input) {
            if line.as_ref().is_ok_and(String::is_empty) {
                continue;
            }
            if sender.blocking_send(line).is_err() {
                return;
            }
        }
    };
    let thread = std::thread::Builder::new().name("stdin".into());
    thread.spawn(read).map_err(|error| NodeError::System("start the thread for stdin", error))?;
    Ok(receiver)
}

/// The next line, without its end; `None` at the end of the input.
fn read_line(input: &mut impl io::BufRead) -> Option<Result<String, String>> {
    let mut line = Vec::new();
    // Plus two bytes for the line end.
    let limit = MAX_TEXT_BYTES as u64 + 2;
    input.take(limit).read_until(b'\n', &mut line).ok().filter(|length| *length > 0)?;
    let is_cut = line.len() as u64 == limit && !line.ends_with(b"\n");
    if is_cut {
        // Reading the next line will report an error.
        let _ = input.skip_until(b'\n');
    }
    line.pop_if(|end| *end == b'\n');
    line.pop_if(|end| *end == b'\r');
    if is_cut || line.len() > MAX_TEXT_BYTES {
        return Some(Err(format!("the line has more than {MAX_TEXT_BYTES} bytes")));
    }
    Some(String::from_utf8(line).map_err(|error| format!("the line is not UTF-8: {}", error.utf8_error())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_read_and_invalid_ones_are_reported() {
        let long = "x".repeat(MAX_TEXT_BYTES);
        let text = format!("a b \r\n\n{long}\n{long}\r\n{long}y\n{long}{long}{long}\n\u{e9}\nend");
        let mut bytes = text.into_bytes();
        bytes.splice(0..0, *b"\xff\n");
        let mut input = bytes.as_slice();
        let lines: Vec<_> = std::iter::from_fn(|| read_line(&mut input)).collect();
        let ok = |text: &str| Ok(text.to_owned());
        let too_long = Err("the line has more than 8192 bytes".to_owned());
        assert!(lines[0].as_ref().is_err_and(|why| why.starts_with("the line is not UTF-8: invalid")));
        let rest = [ok("a b "), ok(""), ok(&long), ok(&long), too_long.clone(), too_long, ok("é"), ok("end")];
        assert_eq!(lines[1..], rest);
    }
}
