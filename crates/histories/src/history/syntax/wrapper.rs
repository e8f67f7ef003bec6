//! Finds the list of events in an object that has other fields too: `{"name": "etcd", "history": […]}`.

/// The error for a second list, which may be another history.
pub const SECOND_LIST: &str = "a second list of events begins here: expected one history in a file";

/// Whether the field `name`, whose value is at the start of `ahead`, is a list of events.
pub fn is_list_of_events(name: &[u8], ahead: &[u8]) -> bool {
    let [b'[' | b'(', items @ ..] = ahead else { return false };
    let first = items.split(|byte| *byte == b'}').next().unwrap_or_default().trim_ascii_start();
    let has_maps = matches!(first.first(), Some(b'{' | b'#'));
    name == b"history"
        || has_maps && matches!(name, b"events" | b"ops" | b"operations")
        || has_maps && name != b"value" && contains(first, b"process") && contains(first, b"type")
}

pub fn contains(haystack: &[u8], needle: &[u8]) -> bool {
    memchr::memmem::find(haystack, needle).is_some()
}
