//! Finds the paths that a compiled program serves. Go and Rust store strings back to back without terminators, so
//! lengths come from the code, which loads the address and then the length.

/// Top-level directories of the operating system.
const SYSTEM: [&str; 9] = ["etc", "proc", "dev", "sys", "lib", "usr", "var", "tmp", "run"];
/// Maximum distance from the address load to the length load, in bytes.
const PASSED_WITHIN: usize = 24;
/// Size of the instruction that loads a string's address.
const LEA_BYTES: usize = 7;

/// Strings like `/kv` referenced by the code of an x86-64 ELF executable, in code order.
pub(super) fn paths(program: &[u8]) -> Vec<String> {
    let mut paths: Vec<String> = Vec::new();
    let segments = segments(program).unwrap_or_default();
    for segment in segments.iter().filter(|segment| segment.is_code) {
        let code = program.get(segment.offset..segment.offset + segment.length).unwrap_or_default();
        for (at, window) in code.windows(LEA_BYTES + PASSED_WITHIN).enumerate() {
            // lea r64, [rip + distance]
            if !matches!(window, [0x48 | 0x4c, 0x8d, operand, ..] if operand & 0xc7 == 0x05) {
                continue;
            }
            let distance = i32::from_le_bytes([window[3], window[4], window[5], window[6]]);
            let address = (segment.address + at + LEA_BYTES).checked_add_signed(distance as isize);
            let path = address.and_then(|address| {
                let held = segments.iter().find(|segment| segment.holds(address))?;
                path(program, held.offset + (address - held.address), &window[LEA_BYTES..])
            });
            paths.extend(path.filter(|path| !paths.iter().any(|known| known == path)).map(str::to_owned));
        }
    }
    paths
}

/// The path at `at` in `program`: NUL-delimited as in C, or with the length that `code` loads.
fn path<'p>(program: &'p [u8], at: usize, code: &[u8]) -> Option<&'p str> {
    let text = program.get(at..)?;
    if !matches!(text, [b'/', first, ..] if first.is_ascii_alphabetic()) {
        return None;
    }
    let is_of_path = |byte: &u8| byte.is_ascii_alphanumeric() || b"/_-.{}:*".contains(byte);
    let longest = text.iter().take_while(|byte| is_of_path(byte)).count();
    let mut passed = (0..code.len()).filter_map(|at| match code[at..] {
        // mov r32, length
        [0xb8..=0xbf, a, b, c, d, ..] => Some(u32::from_le_bytes([a, b, c, d]) as usize),
        // push length; pop r64, in code that is optimised for size
        [0x6a, length, 0x58..=0x5f, ..] | [0x6a, length, 0x41, 0x58..=0x5f, ..] => Some(usize::from(length)),
        _ => None,
    });
    let is_zero = |at: usize| program.get(at) == Some(&0);
    let length = match at.checked_sub(1).is_some_and(is_zero) && is_zero(at + longest) {
        true => longest,
        false => passed.find(|length| (1..=longest).contains(length))?,
    };
    // A lone `/` followed by another string.
    if length == 1 {
        return None;
    }
    let path = std::str::from_utf8(&text[..length]).ok()?;
    let first = path[1..].split('/').next()?;
    (!SYSTEM.contains(&first) && !path.ends_with([':', '.'])).then_some(path)
}

/// A loadable segment.
struct Segment {
    is_code: bool,
    offset: usize,
    address: usize,
    length: usize,
}

impl Segment {
    fn holds(&self, address: usize) -> bool {
        (self.address..self.address + self.length).contains(&address)
    }
}

/// See elf(5): `Elf64_Ehdr` and `Elf64_Phdr`. `None`: it is another format.
fn segments(program: &[u8]) -> Option<Vec<Segment>> {
    const FOR_X86_64: [u8; 2] = [62, 0];
    const LOADED: usize = 1;
    const EXECUTABLE: usize = 1;
    let number = |at: usize, bytes: usize| {
        let found = program.get(at..at.checked_add(bytes)?)?;
        // Overflows and out-of-bounds reads give `None`.
        found.iter().rev().try_fold(0_usize, |sum, byte| Some(sum.checked_mul(256)? + usize::from(*byte)))
    };
    if !program.starts_with(b"\x7fELF\x02\x01") || program.get(18..20)? != FOR_X86_64 {
        return None;
    }
    let (first, size, count) = (number(32, 8)?, number(54, 2)?, number(56, 2)?);
    let segment = |index: usize| {
        let at = first.checked_add(index * size).filter(|at| *at < program.len())?;
        let (offset, address, length) = (number(at + 8, 8)?, number(at + 16, 8)?, number(at + 32, 8)?);
        let is_whole = offset.checked_add(length)? <= program.len() && address.checked_add(length).is_some();
        let is_code = number(at + 4, 4)? & EXECUTABLE != 0;
        (number(at, 4)? == LOADED && is_whole).then_some(Segment { is_code, offset, address, length })
    };
    Some((0..count).filter_map(segment).collect())
}

#[cfg(all(test, target_arch = "x86_64"))]
mod tests {
    use super::*;

    #[inline(never)]
    fn serve(path: &str) -> usize {
        std::hint::black_box(path).len()
    }

    #[test]
    fn paths_are_found_in_a_compiled_program() {
        assert_eq!(serve("/paths/of/this-test") + serve("/etc/of-this-test"), 36);
        let found = paths(&std::fs::read(std::env::current_exe().unwrap()).unwrap());
        assert!(found.iter().any(|path| path == "/paths/of/this-test"), "{found:?}");
        assert!(!found.iter().any(|path| path.starts_with("/etc")), "{found:?}");
    }

    #[test]
    fn texts_without_an_end_have_the_length_that_the_code_passes() {
        let passed = |length| [0xbe, length, 0, 0, 0];
        assert_eq!(path(b"text/kv/get\0", 4, &passed(3)), Some("/kv"));
        assert_eq!(path(b"text/kv/get\0", 4, &passed(1)), None);
        assert_eq!(path(b"text/kv/get\0", 4, &[]), None);
        assert_eq!(path(b"text/kv/get\0", 4, &[0x6a, 3, 0x5e, 0xba, 6, 0, 0, 0]), Some("/kv"));
        // As in C.
        assert_eq!(path(b"text\0/kv/get\0", 5, &passed(3)), Some("/kv/get"));
    }

    #[test]
    fn other_files_have_no_paths() {
        let program = std::fs::read(std::env::current_exe().unwrap()).unwrap();
        for length in [0, 4, 19, 60, 100, 5000] {
            assert!(paths(&program[..length]).is_empty());
        }
        assert!(paths(b"#!/bin/sh\necho /kv").is_empty());
    }
}
