// Faults in force, requests, events, replicas, and what a check has found.

function drawFaultList() {
  const faults = state?.faults ?? [];
  const lift = (fault) => make('button', { type: 'button', click: () => ask('DELETE', `/faults/${fault.id}`) }, 'Lift');
  const item = (fault) => make('li', {}, make('span', {}, fault.label), make('span', { class: 'faint' }, ` since ${seconds(fault.at_s)}`), lift(fault));
  $('faults').replaceChildren(...(faults.length ? faults.map(item) : [make('li', { class: 'faint' }, 'None.')]));
  const span = ({ at_s, ended_s }) => ({ from: at_s * 1e6, to: ended_s === null ? null : ended_s * 1e6 });
  meta.faults = [...(state?.past ?? []), ...faults].map(span);
}

const MOST_EVENTS = 300;

function addEvent({ at_s, kind, text }) {
  $('events').prepend(make('li', { class: kind }, make('time', {}, seconds(at_s)), ' ', text));
  while ($('events').childElementCount > MOST_EVENTS) $('events').lastElementChild.remove();
}

// Requests.

const request = $('request');
const WORDS = ['apple', 'pear', 'plum', 'fig', 'lime', 'mango', 'peach', 'grape'];
let asked = 0;

/** Each value is written once, so that a read shows which write it saw. */
function suggestValue() {
  if (request.elements.value.dataset.form) return;
  request.elements.value.value = `${WORDS[asked % WORDS.length]}${Math.floor(Math.random() * 900) + 100}`;
}

function fillRequest() {
  if (!state) return;
  const { node, f, key } = request.elements;
  const options = (select, names) => {
    if (select.length !== names.length) select.replaceChildren(...names.map((name) => new Option(name, name)));
  };
  options(node, workload.nodes);
  options(f, state.operations.map((operation) => operation.f));
  if (!key.value) key.value = 'x';
  adaptRequest();
  if (!request.elements.value.value) suggestValue();
}

function adaptRequest() {
  const meant = state?.operations.find((operation) => operation.f === request.elements.f.value);
  request.elements.key.hidden = !meant?.key;
  const { value } = request.elements;
  value.hidden = !meant?.value;
  // What was typed or suggested for one form of input does not fit another.
  const form = meant?.form ?? '';
  if (form !== (value.dataset.form ?? '')) {
    value.dataset.form = form;
    value.placeholder = form;
    value.value = '';
    suggestValue();
  }
}

request.addEventListener('change', adaptRequest);
/** Sends what the form says; `given` fills it in first. */
async function sendRequest(given = {}) {
  for (const [name, text] of Object.entries(given)) request.elements[name].value = text;
  adaptRequest();
  const { node, f, key, value } = request.elements;
  const button = request.querySelector('button');
  button.disabled = true;
  const answer = await ask('POST', '/requests', {
    node: node.value, f: f.value, key: key.hidden ? '' : key.value, value: value.hidden ? '' : value.value,
  });
  button.disabled = false;
  if (!answer) return null;
  asked += 1;
  if (!value.hidden) suggestValue();
  return answer;
}

/** Every page shows the answers to all pages. */
function addAnswer(answer) {
  const path = answer.messages.map(({ from, to, after_ms }) => `${from} → ${to} ${after_ms.toFixed(1)} ms`).join(', ');
  const result = answer.answered ?? answer.error ?? 'sent';
  const lines = [`→ ${answer.node}: ${answer.asked.trim()}`, `← ${answer.status ? `${answer.status} ` : ''}${result.trim()}`];
  $('answers').prepend(make('li', {},
    make('span', { class: `outcome ${answer.outcome}` }, answer.outcome), ` ${answer.took_ms.toFixed(1)} ms`,
    make('pre', {}, lines.join('\n')),
    ...(path ? [make('p', { class: 'faint' }, `sent ${path}`)] : [])));
  while ($('answers').childElementCount > 20) $('answers').lastElementChild.remove();
}

request.addEventListener('submit', (event) => {
  event.preventDefault();
  sendRequest();
});

// Clients of the load: each with its node, and how its last request ended.

function drawSessions(sessions) {
  const list = $('sessions');
  while (list.childElementCount > sessions.length) list.lastElementChild.remove();
  sessions.forEach(({ process, node, outcome }, at) => {
    const item = list.children[at] ?? list.appendChild(make('li'));
    const text = `p${process} ${workload.nodes[node]}`;
    if (item.textContent !== text) item.textContent = text;
    const kind = outcome ?? 'waiting';
    if (item.className !== kind) item.className = item.title = kind;
  });
}

// Replicas.

function drawReplicas(replicas) {
  const rows = replicas?.rows ?? [];
  const silent = workload.nodes.filter((_, at) => replicas && !replicas.answered[at]);
  const differing = replicas?.differing ?? 0;
  const empty = replicas?.shown === false ? 'This load has no operation that shows it without changing it.' : 'Nothing.';
  const same = silent.length && silent.length === workload.nodes.length - 1 ? 'Only one node answers.' : 'No differences.';
  const agreement = !rows.length ? empty : differing ? `${differing} of ${replicas.total} differ.` : same;
  const moving = differing && state?.load.running ? ' While clients write, some always do for a moment.' : '';
  $('agreement').textContent = agreement + moving + (silent.length ? ` Not compared: ${silent.join(', ')}.` : '');
  const head = make('tr', {}, make('th', {}), ...workload.nodes.map((node) => make('th', { scope: 'col' }, node)));
  const cell = (text, at, cells) => {
    // Where most nodes agree, only the others are marked.
    const compared = cells.filter((_, node) => replicas.answered[node]);
    const isOdd = replicas.answered[at] && compared.filter((other) => other === text).length * 2 <= compared.length;
    const [value, version] = (text ?? '').split('  ');
    const absent = replicas.answered[at] ? '–' : '';
    return make('td', { class: isOdd ? 'odd' : null }, text === null ? absent : value, ...(version ? [make('span', { class: 'faint' }, ` ${version}`)] : []));
  };
  const body = rows.map((row) => make('tr', { class: row.differs ? 'differs' : null }, make('th', { scope: 'row' }, row.name), ...row.cells.map(cell)));
  $('held').replaceChildren(...(rows.length ? [make('thead', {}, head), make('tbody', {}, ...body)] : []));
}

// Checks.

function drawVerdict(check) {
  $('verdict').hidden = !check;
  if (!check) return;
  $('verdict').className = check.verdict;
  $('verdict-title').textContent = `${check.verdict} ${check.when}`;
  const names = check.checks.map((check) =>
    make('li', {}, make('span', { class: check.figure ? 'faint' : check.verdict }, check.figure ?? check.verdict), ` ${check.name}`, ...(check.reason ? [make('span', { class: 'faint' }, `: ${check.reason}`)] : [])));
  const found = check.violations.map((violation) =>
    make('div', { class: 'violation' }, make('b', {}, violation.key ? `${violation.kind}: ${violation.key}` : violation.kind),
      ...(violation.cause ? [make('p', { class: 'cause' }, make('b', {}, 'Cause:'), ` ${violation.cause}`)] : []), make('p', {}, violation.story)));
  const hint = check.when === 'so far' ? [make('p', { class: 'faint' }, 'Whether the replicas agree in the end is known after “Heal and check”.')] : [];
  $('findings').replaceChildren(...found.slice(0, 3), make('ul', { class: 'checks' }, ...names), ...hint);
  // Reloaded for each check, and only when viewed.
  $('report').open = false;
  $('report').querySelector('iframe')?.remove();
}

$('report').addEventListener('toggle', () => {
  if ($('report').open && !$('report').querySelector('iframe')) {
    $('report').append(make('iframe', { src: '/report', title: 'The whole report' }));
  }
});
