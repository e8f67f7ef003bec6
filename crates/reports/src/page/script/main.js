// Entry point: keys, pointer, filters and text descriptions.

const form = document.getElementById('filters');
const status = document.getElementById('status');
const told = document.getElementById('told');
const tip = document.getElementById('tip');
let waiting = false;

function redraw() {
  if (waiting) return;
  waiting = true;
  requestAnimationFrame(() => {
    waiting = false;
    drawAll();
  });
}

function drawAll() {
  // For example in a hidden frame.
  if (overview.clientWidth <= ROW_NAMES + RIGHT) return;
  drawOverview();
  drawTimeline();
  charts.forEach((draw) => draw());
  const width = view.to - view.from;
  const of = shown.length === ops.n ? count(ops.n) : `${count(shown.length)} of ${count(ops.n)}`;
  const inside = firstFrom(view.to) - firstFrom(view.from);
  const most = rows.names.length > drawn.area.rows
    ? ` Rows ${view.top + 1}–${view.top + drawn.area.rows} of ${count(rows.names.length)} (↑ ↓).` : '';
  status.textContent = `${of} operations, ${count(inside)} of them from ${moment(view.from, width)} to ${moment(view.to, width)}.${most}`;
}

/** Says all there is to say of the chosen operation. */
function tell() {
  told.replaceChildren();
  if (view.chosen < 0) return;
  for (const [name, text] of details(view.chosen)) {
    const term = document.createElement('dt');
    const description = document.createElement('dd');
    term.textContent = name;
    description.textContent = text;
    told.append(term, description);
  }
}

function choose(op) {
  view.chosen = op;
  cursor = null;
  tell();
  if (op >= 0) scrollLogs(ops.begun[op]);
  redraw();
}

/** Shows a moment that belongs to no operation. */
function goTo(time) {
  choose(-1);
  cursor = time;
  scrollLogs(time);
  if (time < view.from || time > view.to) {
    const half = (view.to - view.from) / 2;
    show(time - half, time + half);
  }
  redraw();
}

// Filters.

/** The place of `text` in `names`; null where there is none, so that half a word does not hide everything. */
function placeIn(names, text) {
  const at = names.indexOf(text);
  return at < 0 ? null : at;
}

function readFilters() {
  const chosen = (name) => (form.elements[name].value === '' ? null : Number(form.elements[name].value));
  filter.node = chosen('node');
  filter.f = chosen('f');
  filter.outcome = chosen('outcome');
  filter.proof = form.elements.proof.checked;
  const key = form.elements.key.value.trim();
  filter.key = key === '' ? null : placeIn(meta.keys, key);
  const process = form.elements.process.value.trim().replace(/^p/, '');
  filter.process = /^\d+$/.test(process) ? Number(process) : null;
  form.elements.key.setAttribute('aria-invalid', String(key !== '' && filter.key === null));
  form.elements.process.setAttribute('aria-invalid', String(process !== '' && filter.process === null));
  view.rows = form.elements.rows.value;
  select();
  redraw();
}

function options(name, names, prefix = '') {
  const list = form.elements[name];
  names.forEach((text, at) => {
    const option = document.createElement('option');
    option.value = at;
    option.textContent = prefix + text;
    list.append(option);
  });
}

// Actions shared by keys and buttons.

const actions = {
  in: () => zoom(0.5, middle()),
  out: () => zoom(2, middle()),
  left: () => pan(-0.25),
  right: () => pan(0.25),
  whole: () => show(whole.from, whole.to),
  up: () => (view.top = Math.max(0, view.top - 1)),
  down: () => (view.top += 1),
  next: () => follow(1),
  before: () => follow(-1),
  clear: () => {
    form.reset();
    cursor = null;
    view.chosen = -1;
    tell();
    readFilters();
  },
};
const KEYS = {
  ArrowLeft: 'left', ArrowRight: 'right', ArrowUp: 'up', ArrowDown: 'down', '+': 'in', '=': 'in', '-': 'out', _: 'out',
  Home: 'whole', n: 'next', p: 'before', Escape: 'clear',
};

/** Zooming keeps the chosen operation where it is, else the middle. */
function middle() {
  const time = cursor ?? (view.chosen < 0 ? NaN : ops.begun[view.chosen]);
  return time >= view.from && time <= view.to ? time : (view.from + view.to) / 2;
}

function follow(step) {
  chooseBeside(step);
  choose(view.chosen);
}

function act(name) {
  actions[name]();
  redraw();
}

/** Goes to the moment at which a violation came about, with some of what was around it. */
function showProof(element) {
  const moments = meta.violations[Number(element.dataset.violation)]?.moments_us;
  document.querySelectorAll('.violation').forEach((other) => other.classList.toggle('chosen', other === element));
  if (!moments?.length) return;
  // A filter could hide half of the proof.
  if (shown.length < ops.n) actions.clear();
  const [from, to] = [Math.min(...moments), Math.max(...moments)];
  const margin = Math.max(20000, (to - from) * 0.15);
  show(from - margin, to + margin);
  // The times of the page are cut to whole µs, and those of the results are rounded.
  const then = shown.subarray(firstFrom(moments[0] - 1), firstFrom(moments[0] + 1));
  if (then.length) choose(then.find((op) => ops.proof[op]) ?? then[0]);
  else goTo(moments[0]);
}

function revealTimeline() {
  showViewOf(timeline);
  timeline.scrollIntoView({ block: 'nearest' });
  timeline.focus({ preventScroll: true });
}

function addButtons() {
  const button = (text, click) => {
    const element = document.createElement('button');
    element.type = 'button';
    element.textContent = text;
    element.addEventListener('click', click);
    return element;
  };
  document.querySelectorAll('details.violation').forEach((element) => {
    element.querySelector('summary').addEventListener('click', () => element.open || showProof(element));
    (element.querySelector(':scope > [data-field="proof"]') ?? element).append(' ', button('Show on the timeline', () => {
      showProof(element);
      revealTimeline();
    }));
  });
  document.querySelectorAll('a[href^="#problem-"]').forEach((link) => {
    link.addEventListener('click', () => {
      showViewOf(timeline);
      showProof(document.querySelector(`${link.hash} .violation`));
    });
  });
  document.querySelectorAll('[data-view="Faults"] td:first-child').forEach((element, at) => {
    const fault = meta.faults[at];
    element.append(' ', button('show', () => {
      const to = fault.to ?? whole.to;
      const margin = Math.max(1000, (to - fault.from) * 0.15);
      show(fault.from - margin, to + margin);
      goTo(fault.from);
      revealTimeline();
    }));
  });
}

// The pointer.

const pointers = new Map();

function listen() {
  timeline.addEventListener('keydown', (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey || !KEYS[event.key]) return;
    event.preventDefault();
    act(KEYS[event.key]);
  });
  document.addEventListener('keydown', (event) => {
    if (event.key !== '/' || /^(INPUT|SELECT|TEXTAREA)$/.test(document.activeElement.tagName)) return;
    event.preventDefault();
    showViewOf(form);
    form.elements.key.focus();
  });
  document.querySelectorAll('[data-act]').forEach((element) => {
    element.addEventListener('click', () => act(element.dataset.act));
  });
  form.addEventListener('input', readFilters);
  form.addEventListener('submit', (event) => {
    event.preventDefault();
    timeline.focus();
  });
  timeline.addEventListener('wheel', (event) => {
    // Without focus the wheel goes on scrolling the page.
    if (!event.ctrlKey && document.activeElement !== timeline) return;
    event.preventDefault();
    zoom(1.0015 ** event.deltaY, timeAt(drawn.area, event.offsetX));
    redraw();
  }, { passive: false });
  timeline.addEventListener('pointerdown', (event) => {
    timeline.setPointerCapture(event.pointerId);
    pointers.set(event.pointerId, { x: event.offsetX, moved: 0 });
  });
  timeline.addEventListener('pointermove', moved);
  timeline.addEventListener('pointerup', released);
  timeline.addEventListener('pointercancel', (event) => pointers.delete(event.pointerId));
  timeline.addEventListener('pointerleave', () => (tip.hidden = true));
  timeline.addEventListener('dblclick', (event) => {
    zoom(0.25, timeAt(drawn.area, event.offsetX));
    redraw();
  });
  brush();
}

function moved(event) {
  const pointer = pointers.get(event.pointerId);
  if (!pointer) {
    hover(event);
    return;
  }
  const step = event.offsetX - pointer.x;
  const others = [...pointers].filter(([id]) => id !== event.pointerId);
  const width = drawn.area.right - drawn.area.left;
  if (others.length) {
    const other = others[0][1].x;
    const before = Math.max(20, Math.abs(pointer.x - other));
    const now = Math.max(20, Math.abs(event.offsetX - other));
    zoom(before / now, timeAt(drawn.area, other));
  } else if (pointer.moved > 3 || Math.abs(step) > 3) {
    pan(-step / width);
  } else return;
  pointer.moved += Math.abs(step);
  pointer.x = event.offsetX;
  tip.hidden = true;
  redraw();
}

function released(event) {
  const pointer = pointers.get(event.pointerId);
  pointers.delete(event.pointerId);
  if (!pointer || pointer.moved > 3) return;
  const found = under(event.offsetX, event.offsetY);
  if (found && found.op !== undefined) choose(found.op);
  else if (event.offsetX >= drawn.area.left) {
    const near = nearest(event.offsetX, event.offsetY);
    if (near >= 0) choose(near);
    else goTo(timeAt(drawn.area, event.offsetX));
  }
}

function hover(event) {
  const found = event.pointerType === 'touch' ? null : under(event.offsetX, event.offsetY);
  tip.hidden = !found;
  if (!found) return;
  placeTip(tip, event, found.text ?? details(found.op).map(([name, text]) => name + ': ' + text).join('\n'));
}

function placeTip(element, event, text) {
  element.textContent = text;
  element.style.left = Math.max(0, Math.min(innerWidth - element.offsetWidth - 20, event.clientX + 12)) + 'px';
  element.style.top = Math.min(innerHeight - element.offsetHeight, event.clientY + 16) + 'px';
}

/** On the overview a drag chooses the part that is shown, and a click moves it. */
function brush() {
  const area = () => ({ left: ROW_NAMES, right: overview.clientWidth - RIGHT });
  let begun = null;
  overview.addEventListener('pointerdown', (event) => {
    overview.setPointerCapture(event.pointerId);
    begun = event.offsetX;
  });
  overview.addEventListener('pointermove', (event) => {
    if (begun === null || Math.abs(event.offsetX - begun) < 4) return;
    const times = [begun, event.offsetX].map((x) => timeAt(area(), x, whole)).sort((left, right) => left - right);
    show(Math.max(whole.from, times[0]), Math.min(whole.to, times[1]));
    redraw();
  });
  overview.addEventListener('pointerup', (event) => {
    if (begun !== null && Math.abs(event.offsetX - begun) < 4) {
      const time = timeAt(area(), event.offsetX, whole);
      const half = (view.to - view.from) / 2;
      show(time - half, time + half);
      redraw();
    }
    begun = null;
  });
}

function start() {
  readColours();
  options('node', meta.nodes);
  options('f', meta.functions);
  const keys = document.getElementById('keys');
  // Suggestions; any other key can be typed.
  for (const key of meta.keys.slice(0, 200)) keys.append(new Option(key, key));
  form.elements.proof.parentElement.hidden = !meta.violations.length;
  document.querySelector('.of-proofs').hidden = !meta.violations.length;
  if (meta.events) {
    document.querySelectorAll('.of-runs').forEach((element) => (element.tagName === 'OPTION' ? element.remove() : (element.hidden = true)));
    document.querySelector('[data-act="whole"]').textContent = 'whole history';
  }
  document.getElementById('explore').hidden = false;
  document.getElementById('still').hidden = true;
  document.querySelectorAll('.scripted').forEach((element) => (element.hidden = false));
  listen();
  onLogLine(goTo);
  addButtons();
  addSaving();
  readFilters();
  goTo(meta.focus_us ?? meta.faults[0]?.from ?? ops.begun[0]);
  if (meta.violations.length) showProof(document.querySelector('.violation'));
  drawAll();
  const restyle = () => {
    readColours();
    drawAll();
  };
  matchMedia('(prefers-color-scheme: dark)').addEventListener('change', restyle);
  matchMedia('print').addEventListener('change', restyle);
  new ResizeObserver(redraw).observe(timeline);
}

start();
