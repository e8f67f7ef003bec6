// Entry point: the event stream and the buttons.

const PHASES = {
  starting: 'starting …',
  running: 'running',
  settling: 'healing, and waiting until the replicas agree …',
  ending: 'ending: healing, settling, checking …',
  ended: 'ended',
  gone: 'harness lab has ended, or is out of reach',
};

/** The slider's steps are powers: 1 to 1000 operations per second. */
const rateOf = (step) => Math.round(10 ** (step * 0.03));
const stepOf = (rate) => Math.round(Math.log10(rate) / 0.03);

function drawPhase(failures = []) {
  const running = phase === 'running';
  $('phase').textContent = PHASES[phase] ?? phase;
  $('phase').className = phase;
  for (const id of ['load-toggle', 'rate', 'check', 'settle', 'stop-all', 'partition-open', 'heal']) $(id).disabled = !running;
  $('finish').disabled = !running;
  $('save').hidden = !running;
  request.querySelector('button').disabled = !running;
  $('start-all').disabled = !running && phase !== 'ended';
  $('start-all').textContent = phase === 'ended' ? 'Start again' : 'Start all';
  if (failures.length) notify(failures.map((failure) => [failure.what, ...(failure.log ?? [])].join('\n')).join('\n'));
}

function drawState() {
  drawGraph();
  drawFaultList();
  fillRequest();
  const chosen = (workload.tour?.step ?? []).flatMap((step) => Object.keys(step.choose ?? {}));
  $('name').textContent = [workload.name, ...(state ? chosen.map((name) => `${name} = ${state.vars[name]}`) : [])].join(', ');
  const load = state?.load ?? { running: false, rate: workload.rate };
  $('load-toggle').textContent = load.running ? 'Stop load' : 'Start load';
  $('load-toggle').setAttribute('aria-pressed', load.running);
  if (document.activeElement !== $('rate')) $('rate').value = stepOf(load.rate);
  $('rate-shown').textContent = `${load.rate} per second`;
}

function drawAll(snapshot) {
  ({ workload, phase, state } = snapshot);
  document.title = `${workload.name}: harness lab`;
  $('name').title = workload.about;
  figures = snapshot.figures;
  logs.clear();
  drawConsoles();
  addLines(snapshot.lines);
  $('events').replaceChildren();
  snapshot.events.forEach(addEvent);
  $('answers').replaceChildren();
  snapshot.answers.forEach(addAnswer);
  arrange();
  drawPhase(snapshot.failures);
  drawState();
  drawReplicas(snapshot.replicas);
  drawVerdict(snapshot.check);
  drawFigures();
  openTour(workload.tour);
}

function listen() {
  const events = new EventSource('/events');
  const on = (name, handle) => events.addEventListener(name, (event) => handle(JSON.parse(event.data)));
  on('snapshot', drawAll);
  on('phase', (news) => {
    phase = news.phase;
    if (phase === 'starting') {
      state = null;
      figures = [];
      $('events').replaceChildren();
      $('answers').replaceChildren();
      logs.clear();
      drawConsoles();
      drawReplicas(null);
      drawVerdict(null);
    }
    if (phase === 'ended') {
      state = null;
      lately = [];
      drawReplicas(null);
    }
    drawPhase(news.failures);
    drawState();
  });
  on('state', (news) => {
    state = news;
    drawState();
  });
  on('figures', (news) => {
    addFigures(news.figures, news.now.left_out);
    showTraffic(news.now.traffic);
    noteRates(news.now.nodes);
    drawSessions(state?.load.running ? news.now.sessions : []);
    requestAnimationFrame(drawFigures);
  });
  on('lines', addLines);
  on('event', addEvent);
  on('answer', (answer) => {
    addAnswer(answer);
    showMessages(answer);
  });
  on('replicas', drawReplicas);
  on('check', drawVerdict);
  events.addEventListener('error', () => {
    // If the connection comes back, the snapshot sets the phase again.
    phase = 'gone';
    drawPhase();
  });
}

async function check(settle) {
  const buttons = [$('check'), $('settle')];
  buttons.forEach((button) => (button.disabled = true));
  const found = await ask('POST', '/check', { settle });
  buttons.forEach((button) => (button.disabled = phase !== 'running'));
  if (found) $('verdict').scrollIntoView({ block: 'nearest', behavior: still.matches ? 'auto' : 'smooth' });
  return found;
}

$('load').addEventListener('submit', (event) => {
  event.preventDefault();
  ask('POST', '/load', { running: !state?.load.running });
});
$('rate').addEventListener('input', () => ($('rate-shown').textContent = `${rateOf($('rate').value)} per second`));
$('rate').addEventListener('change', () => ask('POST', '/load', { rate: rateOf($('rate').value) }));
$('check').addEventListener('click', () => check(false));
$('settle').addEventListener('click', () => check(true));
$('finish').addEventListener('click', () => ask('POST', '/finish'));
$('start-all').addEventListener('click', () => ask('POST', '/cluster/start'));
$('stop-all').addEventListener('click', () => ask('POST', '/cluster/stop'));
$('heal').addEventListener('click', () => ask('DELETE', '/faults'));
$('partition-open').addEventListener('click', openPartition);
new ResizeObserver(arrange).observe($('picture'));
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', readColours);
readColours();
listen();
