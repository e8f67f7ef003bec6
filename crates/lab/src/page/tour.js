// A guided session: what to do, what to watch. Each step can be done by hand or by a click.

let tour = null;
let step = 0;
/** Whether the step was done, so that there is something to watch. */
let isDone = false;

/** The nodes that the words `leader`, `follower` and `other` stand for now. */
function roles() {
  const up = state?.nodes.filter((node) => node.state === 'up') ?? [];
  const [follower, other] = up.filter((node) => !node.leads);
  return { leader: up.find((node) => node.leads), follower, other };
}

function withNodes(value, named) {
  if (Array.isArray(value)) return value.map((part) => withNodes(part, named));
  if (value && typeof value === 'object') return Object.fromEntries(Object.entries(value).map(([key, part]) => [key, withNodes(part, named)]));
  return named[value]?.id ?? value;
}

/** Waits until there is a node for each role that a step names: an election may be under way. */
async function findRoles(tasks) {
  const text = JSON.stringify(tasks);
  const isMissing = ([word, node]) => !node && text.includes(`"${word}"`);
  for (let tries = 0; tries < 150 && Object.entries(roles()).some(isMissing); tries++) await pause(100);
  return roles();
}

const pause = (ms) => new Promise((done) => setTimeout(done, ms));

/** Ends the run, and starts another with the variables that are chosen. */
async function startAgain() {
  const vars = Object.fromEntries([...$('tour-choices').querySelectorAll('select')].map(({ name, value }) => [name, value]));
  if (phase !== 'ended' && !(await ask('POST', '/finish'))) return null;
  while (phase !== 'ended') await pause(50);
  return ask('POST', '/cluster/start', { vars });
}

async function perform(task) {
  if (task.again) return startAgain();
  if (task.ask) return sendRequest(task.ask);
  if (task.fault) return begin(task.fault);
  if (task.action) return act(task.node, task.action);
  if (task.load) return ask('POST', '/load', task.load);
  if (task.heal) return ask('DELETE', '/faults');
  if (task.start) return ask('POST', '/cluster/start');
  if (task.check) return check(true);
  return pause(task.wait);
}

async function performStep() {
  $('tour-do').disabled = true;
  const begun = step;
  const tasks = tour.step[begun].do;
  let named = null;
  for (const task of tasks) {
    // Roles are looked up once, in the run that the step uses: a fault may change them.
    if (!task.again) named ??= await findRoles(tasks);
    if ((await perform(withNodes(task, named ?? {}))) === null) break;
  }
  $('tour-do').disabled = false;
  if (step === begun) turnTo(begun, true);
}

function drawTour() {
  $('tour').hidden = !tour;
  if (!tour) return;
  const { title, text, watch, choose = {} } = tour.step[step];
  $('tour-name').textContent = `${tour.title}: ${step + 1} of ${tour.step.length}`;
  $('tour-title').textContent = title;
  $('tour-text').textContent = text;
  const choice = ([name, values]) =>
    make('label', {}, `${name} = `, make('select', { name }, ...values.map((value) => new Option(value, value, false, `${value}` === state?.vars[name]))));
  $('tour-choices').replaceChildren(...Object.entries(choose).map(choice));
  $('tour-watch').textContent = watch;
  $('tour-watch').hidden = !isDone;
  $('tour-back').disabled = step === 0;
  $('tour-next').disabled = step === tour.step.length - 1;
}

/** Where the page is loaded again, the tour goes on; that of another session begins. */
const bookmark = () => `tour ${workload.name} ${workload.seed}`;

function turnTo(place, done = false) {
  [step, isDone] = [place, done];
  sessionStorage.setItem(bookmark(), JSON.stringify([step, isDone]));
  drawTour();
}

function openTour(given) {
  tour = given;
  [step, isDone] = JSON.parse(sessionStorage.getItem(bookmark())) ?? [0, false];
  drawTour();
}

$('tour-do').addEventListener('click', performStep);
$('tour-back').addEventListener('click', () => turnTo(step - 1));
$('tour-next').addEventListener('click', () => turnTo(step + 1));
