// The chosen moment in words: the faults in force, and the operations, messages and changes of faults around it, in one list.

/* global meta, ops, shown, view, cursor, OUTCOMES, firstFrom, goingOnAt, faultsAt, what, moment, span, client, choose, goTo, charts,
   messages, isLost, senderOf, receiverOf, textOf, carriedBy */

/** The list has so many rows before the moment, and after it. */
const AROUND = 60;
/** A message is late if it was on its way for this long, µs. */
const LATE = 50000;
const eventList = document.getElementById('events');
/** What the list was made for. It is made anew only if that changes, so that it stays where the reader has scrolled it. */
let listed = [];

/** The operations of the finding that the reader has chosen. Those of other findings would be taken for its own. */
const chosenProof = () => meta.violations[document.querySelector('.violation.chosen')?.dataset.violation]?.ops;

function operationEvent(op) {
  const who = [ops.process[op] ? client(op) : '', meta.nodes[ops.node[op] - 1]].filter(Boolean).join(' at ');
  const error = ops.error[op] ? ` (${meta.errors[ops.error[op] - 1]})` : '';
  const text = `${who}  ${what(op)}: ${OUTCOMES[ops.outcome[op]]}${error}`;
  return { time: ops.begun[op], text, kind: chosenProof()?.includes(ops.index[op]) ? 'proof' : 'operation', op };
}

function messageEvent(message) {
  const [from, to] = [senderOf(message), receiverOf(message)].map((node) => meta.messages.nodes[node]);
  const took = messages.received[message] - messages.sent[message];
  const fate = isLost(message) ? ' (lost)' : took >= LATE ? ` (took ${span(took)})` : '';
  const carried = textOf(message).includes(carriedBy(message)) ? '' : `, with ${carriedBy(message)}`;
  return { time: messages.sent[message], text: `${from} → ${to}${fate}  ${textOf(message)}${carried}`, kind: isLost(message) ? 'lost' : 'sent' };
}

function eventsAround(time) {
  const places = (middle, length) => Array.from({ length: 2 * AROUND }, (_, at) => middle - AROUND + at).filter((at) => at >= 0 && at < length);
  const edges = meta.faults.flatMap(({ label, from, to }) => [[from, `${label} begins`], [to, `${label} ends`]]);
  const all = [
    ...places(firstFrom(time), shown.length).map((at) => operationEvent(shown[at])),
    ...places(messages.sent.findLastIndex((sent) => sent < time) + 1, messages.n).map(messageEvent),
    ...edges.filter(([edge]) => edge !== null).map(([edge, text]) => ({ time: edge, text, kind: 'fault' })),
  ].sort((one, other) => one.time - other.time);
  // Further away, the rarer events would seem to be the only ones.
  const near = places(all.findLastIndex((event) => event.time < time) + 1, all.length).map((at) => all[at]);
  const earlier = goingOnAt(time, AROUND).filter((op) => !near.some((event) => event.op === op)).map(operationEvent);
  return [...earlier.map((event) => ({ ...event, text: `${event.text}, still under way` })), ...near];
}

function listEvents() {
  const time = cursor ?? (view.chosen < 0 ? view.from : ops.begun[view.chosen]);
  const wanted = [time, view.chosen, shown, chosenProof()];
  if (wanted.every((part, at) => part === listed[at])) return;
  listed = wanted;
  document.getElementById('when').textContent = `At ${moment(time, 1e5)}`;
  const faults = faultsAt(time, time).map((fault) => fault.label);
  document.getElementById('in-force').textContent = faults.length ? ` under ${faults.join(', ')}` : '';
  const events = eventsAround(time);
  const rows = events.map((event) => {
    const row = document.createElement('li');
    row.className = event.kind;
    row.textContent = row.title = `${moment(event.time, 1e5)}  ${event.text}`;
    row.addEventListener('click', () => {
      if (String(getSelection())) return;
      goTo(event.time);
      if (event.op !== undefined) choose(event.op);
    });
    return row;
  });
  eventList.replaceChildren(...rows);
  const current = rows[events.findIndex((event) => event.op === view.chosen)] ?? rows.at(events.findIndex((event) => event.time >= time));
  current?.setAttribute('aria-current', 'true');
  eventList.scrollTop = (current?.offsetTop ?? 0) - eventList.clientHeight / 3;
}

charts.push(listEvents);
