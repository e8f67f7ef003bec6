//! The settings of a load.

use std::collections::BTreeMap;
use std::time::Duration;

use histories::history::Sessions;
use loads::register::{READ, REGISTER, WRITE};
use loads::watch::Promise;
use loads::{Inputs, Load, OpSpec, Style};

/// With `rate = 0` operations have no scheduled time; keys are rotated as if each client performed one per millisecond.
pub const UNSCHEDULED_PERIOD: Duration = Duration::from_millis(1);

/// `[load]` of a workload.
#[derive(Clone, Debug)]
pub struct LoadSpec {
    /// `kind`
    pub kind: &'static Load,
    /// `style`: of transactions.
    pub style: Style,
    /// `values`, `amounts`, `steps` and `writes-per-key`.
    pub inputs: Inputs,
    /// `clients`: at least 1.
    pub clients: u32,
    /// `rate`: operations per second of all clients together; 0: unlimited.
    pub rate: f64,
    /// `gaps`
    pub gaps: Gaps,
    /// `duration`
    pub duration: Duration,
    /// `messages`: after how many broadcasts the load ends.
    pub messages: Option<u64>,
    /// `keys`: the number of keys in use at a time.
    pub keys: u32,
    /// `zipf`: the n-th of these keys is drawn in proportion to 1 / n to this power; 0: all alike.
    pub zipf: f64,
    /// `rotate`: the time after which a key is replaced by a new one, so that at any time some keys get their last write;
    /// `None` ("never"): keys are not replaced.
    pub rotate: Option<Duration>,
    /// `burst`: the number of operations that start at the same time, on the same key.
    pub burst: u32,
    /// `mix`: operation name to weight, in the file's order.
    pub mix: Vec<(String, u32)>,
    /// `sessions`
    pub sessions: Sessions,
    /// `route`, by operation; see [`LoadSpec::route`].
    pub routes: BTreeMap<String, Route>,
    /// `size` or `value-size`: the minimum length of messages or values in bytes; 0: as short as possible.
    pub size: u32,
    /// `subscribers`: the number per key and node.
    pub subscribers: u32,
    /// `delivery`: what those of a client program are promised.
    pub delivery: Promise,
    /// `once`: the share of writes, 0 to 1, to keys that are written only once.
    pub once: f64,
    /// `repeat`: the share of publications, 0 to 1, that repeat an earlier one of the same client.
    pub repeat: f64,
    /// Whether the protocol sends an id with each publication, so that it may be repeated.
    pub has_ids: bool,
}

/// The time from one operation to the next, of whichever client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Gaps {
    /// `even`: 1 / rate.
    #[default]
    Even,
    /// `random`: uniform between 0 and 2 / rate.
    Random,
}

histories::named!(Gaps { Even = "even", Random = "random" });

/// How the node for an operation is chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// `sticky`: the client's own node.
    Sticky,
    /// `roaming`: a random node for each operation.
    Roaming,
    /// `any`: the client's own node, or the next one if the connection is refused.
    Any,
    /// `leader`: the leader according to the nodes.
    Leader,
}

histories::named!(Route { Leader = "leader", Any = "any", Sticky = "sticky", Roaming = "roaming" });

impl LoadSpec {
    /// As many reads as writes of 8 keys, each client at its own node.
    pub fn of_registers(clients: u32, rate: f64, duration: Duration) -> Self {
        LoadSpec {
            kind: &REGISTER,
            style: Style::default(),
            inputs: Inputs::default(),
            clients,
            rate,
            gaps: Gaps::Even,
            duration,
            keys: 8,
            zipf: 0.0,
            rotate: None,
            burst: 1,
            mix: vec![(READ.name.into(), 1), (WRITE.name.into(), 1)],
            sessions: Sessions::Sticky,
            routes: BTreeMap::new(),
            size: 0,
            messages: None,
            subscribers: 0,
            delivery: Promise::default(),
            once: 0.0,
            repeat: 0.0,
            has_ids: false,
        }
    }

    /// The operations of the mix, with their weights.
    pub fn ops(&self) -> impl Iterator<Item = (&'static OpSpec, u32)> {
        self.mix.iter().filter_map(|(f, weight)| Some((self.kind.op(f)?, *weight)))
    }

    /// The route of the operation `f`; the default depends on `sessions`.
    pub fn route(&self, f: &str) -> Route {
        self.routes.get(f).copied().unwrap_or(match self.sessions {
            Sessions::Sticky => Route::Sticky,
            Sessions::Roaming => Route::Roaming,
        })
    }
}
