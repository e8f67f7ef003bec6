//! Integers of more than 64 bits in JSON from outside. Parsers round them to floats, so that different ids would be equal.

use std::borrow::Cow;

/// An integer with fewer digits fits into 64 bits.
const DIGITS: usize = 19;

/// `json` with each such integer as a string of its digits.
pub fn as_strings(json: &[u8]) -> Cow<'_, [u8]> {
    if !json.split(|byte| !byte.is_ascii_digit()).any(|digits| digits.len() >= DIGITS) {
        return Cow::Borrowed(json);
    }
    let (mut quoted, mut copied, mut at, mut is_in_string) = (Vec::new(), 0, 0, false);
    while let Some(byte) = json.get(at) {
        let mut length = 1;
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => length = 2,
            b'-' | b'0'..=b'9' if !is_in_string => {
                length = json[at..].iter().take_while(|byte| b"0123456789+-.eE".contains(byte)).count();
                let number = std::str::from_utf8(&json[at..at + length]).unwrap_or_default();
                if exceeds_i64(number) && number.parse::<u64>().is_err() {
                    quoted.extend([&json[copied..at], b"\"", number.as_bytes(), b"\""].concat());
                    copied = at + length;
                }
            }
            _ => {}
        }
        at += length;
    }
    if copied == 0 {
        return Cow::Borrowed(json);
    }
    quoted.extend_from_slice(&json[copied..]);
    Cow::Owned(quoted)
}

/// Whether `text` is an integer that is too large or too small for an `i64`.
pub fn exceeds_i64(text: &str) -> bool {
    let digits = text.strip_prefix('-').unwrap_or(text);
    digits.len() >= DIGITS && digits.bytes().all(|byte| byte.is_ascii_digit()) && text.parse::<i64>().is_err()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_integers_beyond_64_bits_become_strings() {
        let changed = |json: &str| String::from_utf8(as_strings(json.as_bytes()).into_owned()).unwrap();
        assert_eq!(
            changed(r#"{"a\\":[18446744073709551616,-9223372036854775809],"b":1}"#),
            r#"{"a\\":["18446744073709551616","-9223372036854775809"],"b":1}"#
        );
        for same in [
            "[18446744073709551615,-9223372036854775808]",
            "[0.18446744073709551616,18446744073709551616.5,18446744073709551616e2]",
            r#"["18446744073709551616","\" 18446744073709551616"]"#,
            r#""18446744073709551616\"#,
        ] {
            assert_eq!(changed(same), same);
        }
    }
}
