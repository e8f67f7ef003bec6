// What the nodes print, as it comes.

/** By node: its last lines, and the number of the next one. */
const logs = new Map();
const MOST_LINES = 1000;
/** Lines in a pane at most: drawing more of them would not be smooth. */
const SHOWN_LINES = 400;
let held = false;

/** The parts of a line with their colours: the codes for them are read, all other control characters are left out. */
function coloured(text) {
  const parts = [];
  let style = '';
  for (const part of text.split(/(\x1b\[[0-9;]*m)/)) {
    const codes = part.match(/^\x1b\[([0-9;]*)m$/);
    if (codes) {
      for (const code of codes[1].split(';').map(Number)) {
        if (code === 0 || code === 39) style = '';
        else if (code === 1) style += ' strong';
        else if ((code >= 30 && code <= 37) || (code >= 90 && code <= 97)) style = `ansi${code % 10}`;
      }
    } else {
      const plain = part.replace(/\x1b\[[0-9;?]*[A-Za-z]/g, '').replace(/[\x00-\x08\x0b-\x1f\x7f]/g, '');
      parts.push(style ? make('span', { class: style }, plain) : plain);
    }
  }
  return parts;
}

function addLines(lines) {
  const news = [];
  for (const [node, added] of Object.entries(lines)) {
    const log = logs.get(node) ?? { lines: [], next: 0 };
    logs.set(node, log);
    const fresh = added.filter((line) => line.number >= log.next);
    if (!fresh.length) continue;
    const missed = log.lines.length ? fresh[0].number - log.next : 0;
    if (missed) fresh.unshift({ at_s: fresh[0].at_s, mark: 'harness', text: `${missed} lines are only in the log file` });
    fresh.forEach((line) => (line.node = node));
    log.next = fresh.at(-1).number + 1;
    log.lines.push(...fresh);
    log.lines.splice(0, log.lines.length - MOST_LINES);
    news.push([node, fresh]);
  }
  if (!held) append(news);
}

const isFound = (line) => $('search').value !== '' && line.text.toLowerCase().includes($('search').value.toLowerCase());
const passes = (line) => !$('search').value || !$('filter').checked || isFound(line);

function row(line) {
  const name = $('merged').checked ? [make('b', {}, line.node), ' '] : [];
  return make('div', { class: isFound(line) ? `${line.mark} found` : line.mark }, make('time', {}, line.at_s.toFixed(3)), ' ', ...name, ...coloured(line.text));
}

/** `news`: nodes with their lines. */
function append(news) {
  const pane = (node) => document.querySelector($('merged').checked ? '#panes pre' : `#panes [data-node="${CSS.escape(node)}"]`);
  const changes = news.map(([node, lines]) => ({ pane: pane(node), lines: lines.filter(passes).slice(-SHOWN_LINES) })).filter(({ pane, lines }) => pane && lines.length);
  // All sizes are read before anything changes: otherwise the page is laid out again for each pane.
  for (const change of changes) change.atEnd = change.pane.scrollHeight - change.pane.scrollTop - change.pane.clientHeight < 30;
  for (const { pane, lines } of changes) {
    pane.append(...lines.map(row));
    while (pane.childElementCount > SHOWN_LINES) pane.firstElementChild.remove();
  }
  for (const { pane, atEnd } of changes) if (atEnd) pane.scrollTop = pane.scrollHeight;
}

function drawConsoles() {
  const pane = (name, node) =>
    make('figure', { class: 'log' },
      make('figcaption', {}, name, ' ', ...(node ? [make('a', { href: `/cluster/node/${encodeURIComponent(node)}/log`, target: '_blank' }, 'whole log')] : [])),
      make('pre', { class: 'log', tabindex: 0, 'data-node': node, 'aria-label': `console of ${name}` }));
  const merged = $('merged').checked;
  $('panes').className = merged ? '' : 'logs';
  $('panes').replaceChildren(...(merged ? [pane('all nodes', '')] : workload.nodes.map((node) => pane(node, node))));
  if (!merged) append([...logs].map(([node, log]) => [node, log.lines]));
  else append([['', [...logs.values()].flatMap((log) => log.lines).sort((one, other) => one.at_s - other.at_s)]]);
  for (const pane of document.querySelectorAll('#panes pre')) {
    const found = [...pane.querySelectorAll('.found')].at(-1);
    pane.scrollTop = found ? found.offsetTop - pane.clientHeight / 2 : pane.scrollHeight;
  }
}

$('search').addEventListener('input', drawConsoles);
$('filter').addEventListener('change', drawConsoles);
$('merged').addEventListener('change', drawConsoles);
$('console-tools').addEventListener('submit', (event) => event.preventDefault());
$('hold').addEventListener('click', () => {
  held = !held;
  $('hold').textContent = held ? 'Continue' : 'Pause';
  $('hold').setAttribute('aria-pressed', held);
  if (!held) drawConsoles();
});
