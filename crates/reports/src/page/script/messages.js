// The messages between nodes in the part of the run that is shown: arrows if they fit, otherwise how many were sent to each node.

/* global meta, eachNumber, numbers, view, show, zoom, moment, span, count, ROW_NAMES, colours, prepare, placeOf, timeAt, fitted,
   drawFaults, drawTimes, drawMoment, drawn, charts, chartRoom, redraw, goTo, placeTip */

/** `null` if the run has none. */
const messageChart = document.getElementById('messages');
/** Up to so many messages are drawn as arrows: more would only hide each other. */
const mostArrows = (area) => (area.right - area.left) / 3;

/** The messages by when they were sent; times in µs. */
const messages = (() => {
  const n = messageChart ? meta.messages.count : 0;
  const all = { n, sent: new Float64Array(n), received: new Float64Array(n), link: new Uint32Array(n), bytes: [], carried: [] };
  if (!n) return all;
  let sum = 0;
  eachNumber('message-sent', (at, step) => (all.sent[at] = sum += step));
  // NaN: it was lost.
  eachNumber('message-took', (at, took) => (all.received[at] = took ? all.sent[at] + took - 1 : NaN));
  eachNumber('message-link', (at, link) => (all.link[at] = link));
  return { ...all, bytes: numbers('message-bytes'), carried: numbers('message-carried'), text: numbers('message-text') };
})();

/** The arrows that were drawn last, for the pointer: [message, x1, y1, x2, y2]. */
let arrows = [];

const senderOf = (message) => Math.floor(messages.link[message] / meta.messages.nodes.length);
const receiverOf = (message) => messages.link[message] % meta.messages.nodes.length;
const isLost = (message) => Number.isNaN(messages.received[message]);
const carriedBy = (message) => meta.messages.carried[messages.carried[message] - 1] ?? '';
const textOf = (message) => meta.messages.texts[messages.text[message] - 1] ?? `${count(messages.bytes[message])} bytes`;

function drawMessages() {
  const { nodes } = meta.messages;
  const rowHeight = Math.max(16, Math.min(64, Math.floor(chartRoom() / nodes.length)));
  const bottom = nodes.length * rowHeight;
  const area = prepare(messageChart, bottom + 22);
  const { context } = area;
  const y = (node) => (node + 0.5) * rowHeight;
  drawFaults(area, 0, bottom, 0);
  nodes.forEach((name, node) => {
    context.fillStyle = colours.ink;
    context.textAlign = 'left';
    context.fillText(fitted(context, name, ROW_NAMES - 8), 2, y(node));
    context.fillStyle = colours.line;
    context.fillRect(area.left, y(node) - 0.5, area.right - area.left, 1);
  });
  const inside = [];
  for (let at = 0; at < messages.n && messages.sent[at] <= view.to; at++) {
    if (messages.sent[at] >= view.from || messages.received[at] >= view.from) inside.push(at);
  }
  const fit = inside.length <= mostArrows(area);
  arrows = [];
  context.save();
  context.beginPath();
  context.rect(area.left, 0, area.right - area.left, bottom);
  context.clip();
  if (fit) drawArrows(area, inside, y);
  else drawTraffic(area, inside, y, rowHeight);
  context.restore();
  drawTimes(area, bottom);
  drawMoment(area, 0, bottom);
  const width = view.to - view.from;
  document.getElementById('message-status').textContent =
    `${count(inside.length)} of ${count(messages.n)} messages from ${moment(view.from, width)} to ${moment(view.to, width)}, ` +
    `${count(inside.filter(isLost).length)} of them lost.` +
    (fit ? '' : ' Bars count those sent to each node; zoom in for arrows.');
}

function drawArrows(area, inside, y) {
  const { context } = area;
  const starts = inside.map((message) => placeOf(area, messages.sent[message]));
  /** Where the last label ends, by the space between two lines in which it is. */
  const taken = new Map();
  for (const message of inside) {
    const lost = isLost(message);
    const [x1, y1, line] = [placeOf(area, messages.sent[message]), y(senderOf(message)), y(receiverOf(message))];
    const down = Math.sign(line - y1);
    // A lost message ends just before the line of the node that it was for.
    const [x2, y2] = lost ? [x1, line - 7 * down] : [placeOf(area, messages.received[message]), line];
    context.strokeStyle = context.fillStyle = lost ? colours.bad : carriedBy(message) ? colours.ok : colours.faint;
    context.setLineDash(lost ? [4, 3] : []);
    context.beginPath();
    context.moveTo(x1, y1);
    context.lineTo(x2, y2);
    context.stroke();
    if (lost) {
      context.textAlign = 'center';
      context.fillText('✕', x2, y2);
    } else {
      const angle = Math.atan2(y2 - y1, x2 - x1);
      context.beginPath();
      context.moveTo(x2, y2);
      for (const side of [-0.4, 0.4]) context.lineTo(x2 - 7 * Math.cos(angle + side), y2 - 7 * Math.sin(angle + side));
      context.fill();
    }
    const [label, height, space] = [carriedBy(message), y1 + 8 * down, senderOf(message) + down / 2];
    const end = x1 + context.measureText(label).width + 8;
    // Only where it covers neither another label nor the next arrow, and is not cut.
    if (label && end <= area.right && x1 >= (taken.get(space) ?? area.left) && !starts.some((x) => x > x1 + 3 && x < end)) {
      context.textAlign = 'left';
      context.fillText(label, x1 + 4, height);
      taken.set(space, end);
    }
    arrows.push([message, x1, y1, x2, y2]);
  }
}

function drawTraffic(area, inside, y, rowHeight) {
  const wide = 4;
  const columns = Math.ceil((area.right - area.left) / wide);
  const counts = new Uint32Array(meta.messages.nodes.length * columns * 2);
  for (const message of inside) {
    const column = Math.min(columns - 1, Math.floor((placeOf(area, messages.sent[message]) - area.left) / wide));
    if (column >= 0) counts[(receiverOf(message) * columns + column) * 2 + Number(isLost(message))]++;
  }
  const most = counts.reduce((most, number) => Math.max(most, number), 1);
  counts.forEach((number, cell) => {
    if (!number) return;
    // Those that arrived stand on the line, and lost ones hang below it.
    const [lost, place] = [cell % 2, cell >> 1];
    const height = Math.max(1.5, (number / most) * (rowHeight / 2 - 1));
    area.context.fillStyle = lost ? colours.bad : colours.ok;
    area.context.fillRect(area.left + (place % columns) * wide, y(Math.floor(place / columns)) - (lost ? 0 : height), wide, height);
  });
}

/** The arrow at that point, in words; empty: there is none. */
function messageUnder(x, y) {
  const distance = ([, x1, y1, x2, y2]) => {
    const share = Math.max(0, Math.min(1, ((x - x1) * (x2 - x1) + (y - y1) * (y2 - y1)) / ((x2 - x1) ** 2 + (y2 - y1) ** 2)));
    return Math.hypot(x - x1 - share * (x2 - x1), y - y1 - share * (y2 - y1));
  };
  const near = arrows.filter((arrow) => distance(arrow) < 5).sort((one, other) => distance(one) - distance(other));
  if (!near.length) return '';
  const [[message]] = near;
  const [from, to] = [senderOf(message), receiverOf(message)].map((node) => meta.messages.nodes[node]);
  const fate = isLost(message) ? 'lost' : `arrived after ${span(messages.received[message] - messages.sent[message])}`;
  const carried = carriedBy(message) ? `, with ${carriedBy(message)}` : '';
  return `${from} to ${to} at ${moment(messages.sent[message], 1000)}: ${textOf(message)}${carried}; ${fate}`;
}

/** On the picture of messages a drag chooses the part that is shown, and a double click looks closer. */
function listenToMessages() {
  const messageTip = document.getElementById('message-tip');
  const time = (event) => timeAt(drawn.area, event.offsetX);
  let begun = null;
  messageChart.addEventListener('pointermove', (event) => {
    const text = messageUnder(event.offsetX, event.offsetY);
    messageTip.hidden = !text;
    placeTip(messageTip, event, text);
  });
  messageChart.addEventListener('pointerleave', () => (messageTip.hidden = true));
  messageChart.addEventListener('pointerdown', (event) => {
    messageChart.setPointerCapture(event.pointerId);
    begun = { x: event.offsetX, time: time(event) };
    goTo(begun.time);
  });
  messageChart.addEventListener('pointerup', (event) => {
    if (begun && Math.abs(event.offsetX - begun.x) >= 4) show(Math.min(begun.time, time(event)), Math.max(begun.time, time(event)));
    begun = null;
    redraw();
  });
  messageChart.addEventListener('dblclick', (event) => {
    zoom(0.25, time(event));
    redraw();
  });
}

if (messageChart) {
  charts.push(drawMessages);
  listenToMessages();
}
