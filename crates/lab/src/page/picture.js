// The cluster as a picture: nodes, links, and what flows over them.

const graph = $('graph');
const trafficCanvas = $('traffic');
/** Size of the picture, px, and where each node is. */
const layout = { width: 0, height: 0, radius: 0, places: new Map() };
/** What flows: link, when it begins and ends (ms), size and colour. */
let flows = [];
let flowing = false;
const MOST_FLOWS = 300;
const still = matchMedia('(prefers-reduced-motion: reduce)');

function arrange() {
  const ids = workload.nodes;
  const width = $('picture').clientWidth;
  if (!width || !ids.length) return;
  const radius = ids.length > 6 ? Math.max(20, Math.min(34, width / 20)) : Math.max(28, Math.min(50, width / 13));
  const height = Math.round(Math.min(480, Math.max(ids.length > 6 ? 360 : 300, width * 0.62)));
  Object.assign(layout, { width, height, radius });
  layout.places.clear();
  // Two nodes stand beside each other, more of them around a circle that begins at the top.
  const turn = ids.length === 2 ? Math.PI : -Math.PI / 2;
  ids.forEach((id, at) => {
    const angle = turn + (2 * Math.PI * at) / ids.length;
    const reach = ids.length === 1 ? 0 : 1;
    // The lower half of a triangle is empty.
    const lower = ids.length === 3 ? 0.12 : 0;
    layout.places.set(id, {
      x: width / 2 + reach * Math.cos(angle) * Math.min(width / 2 - radius * 1.6, height * 0.72),
      y: height * (0.5 + lower) + reach * Math.sin(angle) * (height * (0.5 + lower / 2) - radius - 26),
    });
  });
  graph.setAttribute('viewBox', `0 0 ${width} ${height}`);
  graph.style.height = `${height}px`;
  // Texts grow with the nodes.
  graph.style.fontSize = `${Math.max(11, radius * 0.32)}px`;
  graph.classList.toggle('many', ids.length > 5);
  drawGraph();
}

/** The curve of a link: both directions bend away from each other. */
function curve(from, to) {
  const a = layout.places.get(from);
  const b = layout.places.get(to);
  const length = Math.hypot(b.x - a.x, b.y - a.y) || 1;
  const [dx, dy] = [(b.x - a.x) / length, (b.y - a.y) / length];
  const bend = workload.nodes.length > 5 ? 9 : 20;
  const gap = layout.radius + 5;
  const side = bend / 4;
  const start = { x: a.x + dx * gap - dy * side, y: a.y + dy * gap + dx * side };
  const end = { x: b.x - dx * gap - dy * side, y: b.y - dy * gap + dx * side };
  const middle = { x: (a.x + b.x) / 2 - dy * bend, y: (a.y + b.y) / 2 + dx * bend };
  return { start, middle, end };
}

function pointOn({ start, middle, end }, part) {
  const rest = 1 - part;
  const mix = (axis) => rest * rest * start[axis] + 2 * rest * part * middle[axis] + part * part * end[axis];
  return { x: mix('x'), y: mix('y') };
}

function drawGraph() {
  if (!layout.width) return;
  const focused = document.activeElement?.closest?.('#graph .node')?.dataset.node;
  const impaired = new Map((state?.links ?? []).map((link) => [`${link.from} ${link.to}`, link]));
  // Messages in flight on a cut link are dropped.
  flows = flows.filter((flow) => flow.until < 1 || !impaired.get(`${flow.from} ${flow.to}`)?.cut);
  const links = [];
  for (const from of workload.nodes) {
    for (const to of workload.nodes) if (from !== to) links.push(drawLink(from, to, impaired.get(`${from} ${to}`)));
  }
  // Impaired ones above the others.
  links.sort((one, other) => one.classList.contains('impaired') - other.classList.contains('impaired'));
  graph.replaceChildren(...links, ...workload.nodes.map(drawNode));
  if (focused) graph.querySelector(`[data-node="${CSS.escape(focused)}"]`)?.focus({ preventScroll: true });
}

function drawLink(from, to, fault) {
  const line = curve(from, to);
  const path = `M${line.start.x} ${line.start.y}Q${line.middle.x} ${line.middle.y} ${line.end.x} ${line.end.y}`;
  const kind = fault ? (fault.cut ? 'link impaired cut' : 'link impaired') : 'link';
  const group = make('g', { class: kind, 'data-from': from, 'data-to': to }, make('path', { d: path }));
  group.append(make('path', { d: path, class: 'reach' }));
  // The head of an arrow shows the direction.
  const [tip, back] = [pointOn(line, 1), pointOn(line, 0.94)];
  const angle = (Math.atan2(tip.y - back.y, tip.x - back.x) * 180) / Math.PI;
  group.append(make('path', { class: 'head', d: workload.nodes.length > 5 ? 'M0 0L-6 -2.5L-6 2.5Z' : 'M2 0L-10 -5L-10 5Z', transform: `translate(${tip.x} ${tip.y}) rotate(${angle})` }));
  if (fault) {
    const at = pointOn(line, 0.36);
    const text = fault.label === 'cut' ? '✕' : fault.label;
    group.append(make('text', { x: at.x, y: at.y, class: fault.label === 'cut' ? 'cross' : '' }, text));
  }
  return group;
}

const STATES = { up: '', down: 'down', starting: 'starting', paused: 'paused', slow: 'slow' };

function drawNode(id) {
  const node = nodeNamed(id) ?? { id, state: phase === 'starting' ? 'starting' : 'down' };
  const { x, y } = layout.places.get(id);
  const role = (node.member === false && 'no member') || STATES[node.state] || [node.role, node.term === null || node.term === undefined ? '' : `term ${node.term}`].filter(Boolean).join(', ');
  const caption = [role, node.wrong_clock ? 'wrong clock' : ''].filter(Boolean).join(', ');
  const group = make('g', {
    class: `node ${node.state}${node.leads && node.state !== 'down' ? ' leads' : ''}`,
    'data-node': id,
    transform: `translate(${x} ${y})`,
    tabindex: 0,
    role: 'button',
    'aria-haspopup': 'menu',
    'aria-label': `${id}, ${caption || node.state}`,
    keydown: (event) => pressedOnNode(event, id),
  });
  group.append(make('circle', { r: layout.radius }), make('text', { class: 'id' }, id), make('text', { class: 'rate', y: layout.radius * 0.55 }, rateAt(workload.nodes.indexOf(id))));
  // Outside the ring of links.
  const above = y < layout.height * 0.4;
  // A narrow picture has room for only one of them.
  const words = layout.width < 700 ? role || caption : caption;
  if (words) group.append(make('text', { class: 'role', y: (layout.radius + 15) * (above ? -1 : 1) }, words));
  if (node.wrong_clock) group.append(drawClock());
  return group;
}

/** A clock face on the rim of a node. */
function drawClock() {
  const { radius } = layout;
  const place = `translate(${radius * 0.74} ${-radius * 0.74}) scale(${Math.max(0.8, radius / 36)})`;
  return make('g', { class: 'clock', transform: place }, make('circle', { r: 10 }), make('path', { d: 'M0 -6V0L4 3' }));
}

/** Operations by node in the last second, sample by sample. */
let lately = [];

/** `nodes`: the operations that ended, and those under way. */
function noteRates(nodes) {
  lately = [...lately.slice(-3), nodes];
  graph.querySelectorAll('.node').forEach((node, at) => (node.querySelector('.rate').textContent = rateAt(at)));
}

function rateAt(node) {
  const ended = lately.reduce((sum, sample) => sum + sample[node][0], 0);
  const waiting = lately.at(-1)?.[node][1];
  if (ended) return `${Math.round((ended * 4) / lately.length)}/s`;
  // Clients whose requests it has not answered.
  return waiting ? `${waiting} waiting` : '';
}

// Traffic.

function show(from, to, { delay = 0, size = layout.radius / 14, colour = 'ok', lasts = 650, until = 1, label = '' } = {}) {
  // Manual requests are shown regardless of other traffic.
  if (still.matches || document.hidden || (flows.length >= MOST_FLOWS && !label) || !layout.places.has(from) || !layout.places.has(to)) return;
  const begins = performance.now() + delay;
  flows.push({ from, to, begins, ends: begins + lasts, size, colour, until, label });
  if (!flowing) {
    flowing = true;
    requestAnimationFrame(drawFlows);
  }
}

/** `traffic`: bytes by link since the last time. */
function showTraffic(traffic) {
  for (const [link, bytes] of Object.entries(traffic)) {
    const [from, to] = link.split(' ');
    const dots = Math.min(3, Math.max(1, Math.round(Math.log10(bytes / 100))));
    for (let dot = 0; dot < dots; dot++) show(from, to, { delay: ((dot + Math.random()) * 250) / dots });
  }
}

/** The messages that carried a value: one after the other, slowly enough to be followed. */
function showMessages({ messages, f }) {
  const last = Math.max(1, ...messages.map((message) => message.after_ms));
  for (const { from, to, after_ms } of messages) {
    // On a link that is cut it does not arrive.
    const cut = state?.links.some((link) => link.cut && link.from === from && link.to === to);
    show(from, to, { delay: (after_ms / last) * 900, size: 8, colour: 'ink', lasts: 1500, until: cut ? 0.36 : 1, label: f });
  }
}

function drawFlows(now) {
  const { width, height } = layout;
  const ratio = Math.min(window.devicePixelRatio || 1, 2);
  if (trafficCanvas.width !== Math.round(width * ratio) || trafficCanvas.height !== Math.round(height * ratio)) {
    trafficCanvas.width = Math.round(width * ratio);
    trafficCanvas.height = Math.round(height * ratio);
    trafficCanvas.style.height = `${height}px`;
  }
  const context = trafficCanvas.getContext('2d');
  context.setTransform(ratio, 0, 0, ratio, 0, 0);
  context.clearRect(0, 0, width, height);
  context.font = '600 14px system-ui, sans-serif';
  flows = flows.filter((flow) => flow.ends > now && layout.places.has(flow.from) && layout.places.has(flow.to));
  for (const flow of flows) {
    if (flow.begins > now) continue;
    const { x, y } = pointOn(curve(flow.from, flow.to), ((now - flow.begins) / (flow.ends - flow.begins)) * flow.until);
    context.fillStyle = colours[flow.colour];
    context.beginPath();
    context.arc(x, y, flow.size, 0, 2 * Math.PI);
    context.fill();
    if (flow.label) context.fillText(flow.label, x + flow.size + 4, y + 5);
  }
  flowing = flows.length > 0;
  if (flowing) requestAnimationFrame(drawFlows);
}
