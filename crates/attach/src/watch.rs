//! Tries the watchers of a client program: one subscribes at each node and has to get two writes, and one resumes between these.

use std::time::Duration;

use super::ask::meaning;
use super::each_once;
use super::outcome::{Obstacle, Row, TryOutcome};
use super::runner::FIRST_VALUE;
use super::running::{RETRY_INTERVAL, Running};
use clients::client::{Client, Request, SubscriberLine};
use histories::history::{Entry, Outcome, Value};
use loads::watch::{Promise, Watch};
use loads::{Settings, Turn};
use workload::Workload;

const KEY: &str = "watched";
/// How long it may take until a subscription is confirmed, or an event comes.
const WITHIN: Duration = Duration::from_secs(5);

pub(super) fn perform(
    workload: &Workload,
    system: &Running,
    attempt: &mut TryOutcome,
) -> Result<(), Obstacle> {
    let load = &workload.load;
    let change = load.ops().map(|(op, _)| op).find(|op| op.written(&Value::Nil).is_some());
    let Some(change) = change.filter(|_| load.subscribers > 0) else { return Ok(()) };
    let rows = &mut attempt.rows;
    let places = system.shared.targets.members().into_iter();
    let mut watchers: Vec<Watcher> =
        places.map(|place| Watcher::subscribe(system, place, None, rows)).collect::<Result<_, _>>()?;
    let mut generator = (load.kind.generator)(&Settings { size: load.size as usize, ..Settings::default() });
    // What the first watcher got.
    let mut events = Vec::new();
    for number in (FIRST_VALUE as u64 + 100..).take(2) {
        let invoke = generator.next(Turn::new(change, system.plan.prefixed(KEY), number));
        each_once::perform_one(workload, system, rows, &invoke)?;
        generator.completed(&invoke, Outcome::Ok, &Value::Nil);
        let value = change.written(&invoke.input).unwrap_or_default();
        let got: Vec<Vec<Entry>> =
            watchers.iter_mut().map(|watcher| watcher.until(&value, rows)).collect::<Result<_, _>>()?;
        events.extend(got.into_iter().next().and_then(|mut got| got.pop()));
    }
    let ([first, second], Some(watcher)) = (&events[..], watchers.first_mut()) else { return Ok(()) };
    if first.offset.is_none() || first.offset == second.offset {
        attempt.notes.extend(first.offset.is_none().then(|| {
            "Events have no `position`, so watchers begin anew where they would resume, and are not owed what they miss".to_owned()
        }));
        return Ok(());
    }
    watcher.client.disconnect();
    let mut resumed = Watcher::subscribe(system, watcher.place, first.offset, rows)?;
    let again = resumed.until(&second.value, rows)?.iter().any(|event| event.value == first.value);
    if again && load.delivery == Promise::ExactlyOnce {
        let help = "`after` is the position of the last event that the watcher has; if the system may repeat events, say so in `load.delivery`";
        let obstacle =
            Obstacle::new(format!("`{}` brings the event of {} again", resumed.asked, first.value));
        return Err(Obstacle { help: vec![help.to_owned()], ..obstacle });
    }
    Ok(())
}

struct Watcher<'s> {
    system: &'s Running,
    place: usize,
    client: Box<dyn Client>,
    /// The line of its request.
    asked: String,
}

impl<'s> Watcher<'s> {
    fn subscribe(
        system: &'s Running,
        place: usize,
        after: Option<u64>,
        rows: &mut Vec<Row>,
    ) -> Result<Self, Obstacle> {
        let (node, f) = (&system.nodes[place], "subscribe");
        let mut client = system
            .shared
            .targets
            .client(place)
            .ok_or_else(|| Obstacle::new(format!("{node} has no client")))?;
        // There are at least as many subscribers as nodes, each with a process of its own.
        let watcher = system.plan.subscribers().first + place as u64;
        let input = Watch { watcher, after, is_compacted: false }.to_value();
        let key = system.plan.prefixed(KEY);
        let request = Request { process: Some(watcher), ..Request::new(f, &key, &input) };
        let (time_limit, timeout) = (system.allow(WITHIN), client.timeout());
        let subscribe = || system.runtime.block_on(client.perform_openly(&request, timeout));
        let (answer, exchange) = time_limit.retry(subscribe, |(answer, _)| answer.outcome == Outcome::Ok);
        let what = format!("{} at {node}", if after.is_some() { "resume" } else { f });
        rows.push(Row::of(what, &exchange, meaning(f, &answer)));
        match answer.error {
            Some(error) => Err(Obstacle::new(format!("`{f}` does not succeed at {node}: {error}"))),
            None => Ok(Self { system, place, client, asked: exchange.asked }),
        }
    }

    /// The events up to that of `value`.
    fn until(&mut self, value: &Value, rows: &mut Vec<Row>) -> Result<Vec<Entry>, Obstacle> {
        /// More than two writes can explain.
        const MAX_EVENTS: usize = 100;
        let (system, mut events) = (self.system, Vec::new());
        let (node, time_limit) = (&system.nodes[self.place], system.allow(WITHIN));
        while !time_limit.is_over() && events.len() < MAX_EVENTS {
            let heard = system
                .runtime
                .block_on(async { tokio::time::timeout(RETRY_INTERVAL, self.client.heard()).await });
            match heard {
                Ok(Some(SubscriberLine::Message(_, event))) => events.push(event),
                Ok(None) => break,
                Ok(Some(SubscriberLine::Other(_))) | Err(_) => continue,
            }
            if let Some(event) = events.last().filter(|event| event.value == *value) {
                let understood =
                    event.offset.map_or("no position".to_owned(), |position| format!("position {position}"));
                rows.push(Row {
                    what: format!("event at {node}"),
                    answered: value.to_string(),
                    understood,
                    ..Row::default()
                });
                return Ok(events);
            }
        }
        let instead = events.last().map(|event| format!(", but that of {}", event.value)).unwrap_or_default();
        Err(Obstacle::new(format!("`{}` does not bring the event of {value}{instead}", self.asked)))
    }
}
