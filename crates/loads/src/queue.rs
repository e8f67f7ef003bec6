//! `queue`: elements are put into queues and taken out again.

use histories::history::Value;

use crate::generator::Invoke;
use crate::load::{Load, Replica};
use crate::op::{Effect, OpSpec, Shape};

static ENQUEUE: OpSpec = OpSpec::changing("enqueue", Effect::Adds, Shape::Value);
/// Returns an element, or null if the queue is empty.
static DEQUEUE: OpSpec =
    OpSpec { output: Shape::Value, ..OpSpec::changing("dequeue", Effect::Takes, Shape::Nothing) };

pub static QUEUE: Load = Load {
    name: "queue",
    about: "puts elements into queues and takes them out",
    ops: &[&ENQUEUE, &DEQUEUE],
    // Order shows only in a queue that has several elements.
    default_mix: &[(&ENQUEUE, 5), (&DEQUEUE, 4)],
    always: &[&DEQUEUE],
    final_ops: |key, _| vec![Invoke::new(&DEQUEUE, key, Value::Nil)],
    replica: Replica::Drained,
    shows_change: |op| *op.f == *DEQUEUE.name && !op.output().is_nil(),
    ..Load::DEFAULT
};
