//! What native programs print when they crash: the signal, and the frames of the stack.

/// The function of a frame as gdb and the sanitizers (`#2 0x4571a4 in ack+9`), glog (`@ 0x4571a4 ack()`) and glibc
/// (`./server(ack+0x9)[0x4571a4]`) print it.
pub(super) fn native_function(line: &str) -> Option<&str> {
    let mut words = line.split_whitespace();
    let first = words.next()?;
    let is_numbered = first.strip_prefix('#').is_some_and(|number| number.parse::<u16>().is_ok());
    let call = match (is_numbered || first == "@") && (line.contains(" 0x") || line.contains(" at ")) {
        true => words.find(|word| !word.starts_with("0x") && *word != "in")?,
        false => {
            line.rsplit_once("[0x")
                .filter(|(_, address)| address.trim_end().ends_with(']'))?
                .0
                .rsplit_once('(')?
                .1
        }
    };
    let name = call.split(['(', '+', ')']).next()?;
    // Without symbols of its own, a program's stack names only these, which are on every stack.
    let is_outermost =
        name.starts_with("__libc_start") || ["_start", "start_thread", "clone", "clone3"].contains(&name);
    (name.starts_with(|letter: char| letter.is_ascii_alphabetic() || letter == '_') && !is_outermost)
        .then_some(name)
}

/// Whether a function reports a failure, by its name. If one of the program's own is taken for such, its caller is named, which
/// is on the stack too.
pub(super) fn handles_failure(function: &str) -> bool {
    const SIGNS: [&str; 17] = [
        "trace",
        "stack",
        "signal",
        "sigaction",
        "sighandler",
        "sig_",
        "segv",
        "crash",
        "fatal",
        "abort",
        "raise",
        "assert",
        "panic",
        "restore_rt",
        "pthread_kill",
        "asan",
        "fault_handler",
    ];
    let function = function.to_ascii_lowercase();
    function == "handler" || SIGNS.iter().any(|sign| function.contains(sign))
}

/// SIGABRT is left out, as it follows a failed assertion, which says more. So is Go's line, which follows its panic.
pub(super) fn names_signal(line: &str) -> bool {
    const SIGNS: [&str; 12] = [
        "Segmentation fault",
        "segmentation fault",
        "Bus error",
        "Illegal instruction",
        "Floating point exception",
        "SIGSEGV",
        "SIGBUS",
        "SIGFPE",
        "SIGILL",
        "by signal: 11",
        "signal 11",
        "ERROR: AddressSanitizer",
    ];
    SIGNS.iter().any(|sign| line.contains(sign)) && !line.starts_with("[signal ") && !line.contains("handler")
}
