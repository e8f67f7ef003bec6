//! Nodes that read the requests of client programs by themselves (`protocol = "json-lines"`).

use std::borrow::Cow;
use std::io::PipeWriter;
use std::sync::Arc;
use std::time::Duration;

use crate::context::RunContext;
use crate::start::started::LOG_LINES;
use crate::time_limit::CpuAwareTimeout;
use clients::client::program::{Library, Mistake};
use cluster::console::Console;
use reports::results::Failure;

/// How often the wait for an answer looks whether it has become pointless. The answer itself ends it at once.
const GLANCE: Duration = Duration::from_millis(250);
/// How often a node whose output has ended is checked for its own end, which is a moment away.
const END_POLL: Duration = Duration::from_millis(1);

/// Gives a library the standard input and output of each of the node's processes.
#[derive(Debug)]
pub(crate) struct LibraryConsole(pub Arc<Library>);

impl Console for LibraryConsole {
    fn opened(&self, life: u64, input: PipeWriter) {
        self.0.opened(life, input);
    }

    fn reads_lines(&self) -> bool {
        false
    }

    fn printed<'b>(&self, life: u64, bytes: &'b [u8]) -> Cow<'b, [u8]> {
        self.0.printed(life, bytes).into()
    }

    fn closed(&self, life: u64) {
        self.0.closed(life);
    }
}

/// Waits until the process `pid` has answered `ready`, has ended or has had its time. The error says what it did instead.
pub(crate) async fn await_answer(
    shared: &RunContext,
    library: &Library,
    within: Duration,
    pid: u32,
) -> Result<(), String> {
    let nodes = [library.id().to_owned()];
    let (node, glance) = (&nodes[0], GLANCE.min(within));
    // It reads /proc, so a start that takes less than a glance does without it.
    let (mut time_limit, began) = (None, std::time::Instant::now());
    loop {
        let answered = library.ready(glance).await;
        if answered == Some(true) {
            return Ok(());
        }
        let rest = || CpuAwareTimeout::new(within.saturating_sub(began.elapsed()), shared, &nodes);
        if !shared.readiness.awaits(node, pid)
            || !shared.cluster.is_started(node)
            || shared.is_program_broken()
            || began.elapsed() >= glance && time_limit.get_or_insert_with(rest).is_over()
        {
            return Err(library.silence());
        }
        shared.note_unready(node, &library.silence());
        if answered.is_some() {
            tokio::time::sleep(END_POLL).await;
        }
    }
}

/// The first mistake of such a node as a failure of the run. Nothing more may be asked of them.
pub fn conclude(shared: &RunContext) -> Option<Failure> {
    shared.targets.libraries().for_each(|library| _ = library.conclude());
    mistake(shared)
}

/// The same for those that show at once.
pub(crate) fn mistake(shared: &RunContext) -> Option<Failure> {
    shared.targets.libraries().find_map(|library| {
        let (Mistake { what, .. }, node) = (library.mistake()?, library.id());
        Some(Failure {
            what: format!("node {node} {what}"),
            node: Some(node.to_owned()),
            log: shared.cluster.log_tail(node, LOG_LINES),
            client_program: true,
            ..Failure::default()
        })
    })
}
