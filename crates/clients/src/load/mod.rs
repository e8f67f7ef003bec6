//! The load: clients that perform operations on a schedule.
//!
//! The [`Plan`] determines from the seed which operation each client performs in which slot; [`run`] performs and records
//! them. A client performs one operation at a time. If it is late because its node is slow or at its limit of operations
//! in flight, it skips the missed slots, which are counted: otherwise a paused node would get a burst of operations when
//! it continues.
//!
//! The plan also chooses the node, except for operations that go to the leader (see [`Leaders`]). If a node refused an
//! operation without performing it, the client may retry at another node. This remains one operation in the history:
//! invoked at the first node, completed by the last.

mod binary;
mod clock;
mod directed;
mod finals;
mod fresh;
mod leaders;
mod live;
mod manual;
mod messages;
mod plan;
mod probe;
mod session;
mod single;
mod spec;
mod status;
mod subscriber;
mod targets;
mod unscheduled;
mod written;

pub(crate) use binary::is_binary;
pub use clock::{LoadClock, LoadSpeed};
pub use directed::{Completed, Listener, Order};
pub use finals::{Extent, FinalOperations, Progress, Shown};
pub use fresh::FreshChanges;
pub use leaders::Leaders;
pub use live::{Counts, Live, LoadStats, NodeStats, Sample, SessionState};
pub use manual::{ManualClient, OpenOperation};
pub use plan::{Numbers, Plan, Planned, Stream};
pub use probe::Prober;
pub use session::{run, run_directed};
pub use single::{RequestRefusal, SingleRequest};
pub use spec::{Gaps, LoadSpec, Route, UNSCHEDULED_PERIOD};
pub use status::StatusWatch;
pub use subscriber::Subscribers;
pub use targets::Targets;
pub use unscheduled::{Drainer, set_up, write_one};
pub use written::{BinaryWrite, WrittenValues};
