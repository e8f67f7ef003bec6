// What can be done to a node or a link, by mouse, touch and keyboard.

const menu = $('menu');
let openedFrom = null;

/** Opens a menu at a place of the window. `entries`: text, key, action; or a heading as a text alone. */
function openMenu(title, entries, x, y) {
  openedFrom = document.activeElement;
  menu.replaceChildren(make('h3', {}, title));
  for (const entry of entries) {
    if (typeof entry === 'string') {
      menu.append(make('p', { class: 'faint' }, entry));
      continue;
    }
    const [text, key, action] = entry;
    const pick = () => {
      menu.hidePopover();
      action();
    };
    menu.append(make('button', { type: 'button', 'data-key': key, click: pick }, make('span', {}, text), make('kbd', {}, key)));
  }
  menu.showPopover();
  const { width, height } = menu.getBoundingClientRect();
  menu.style.left = `${Math.max(8, Math.min(x, innerWidth - width - 8))}px`;
  menu.style.top = `${Math.max(8, Math.min(y, innerHeight - height - 8))}px`;
  menu.querySelector('button')?.focus();
}

menu.addEventListener('keydown', (event) => {
  const buttons = [...menu.querySelectorAll('button')];
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (step) buttons.at((buttons.indexOf(document.activeElement) + step) % buttons.length).focus();
  else if (event.ctrlKey || event.metaKey || event.altKey) return;
  else {
    const meant = buttons.find((button) => button.dataset.key === event.key);
    if (!meant) return;
    meant.click();
  }
  event.preventDefault();
});
menu.addEventListener('toggle', (event) => {
  if (event.newState === 'closed' && openedFrom?.isConnected) openedFrom.focus({ preventScroll: true });
});

function nodeActions(id) {
  const node = nodeNamed(id);
  if (node?.member === false) return [['Join the cluster', 'j', () => begin({ join: id })]];
  if (!node || node.state === 'down') return [['Start', 's', () => act(id, 'start')]];
  const others = workload.nodes.filter((other) => other !== id);
  const halted = node.state === 'paused' || node.state === 'slow';
  return [
    ['Kill (SIGKILL)', 'k', () => act(id, 'kill')],
    ['Stop (SIGTERM)', 't', () => act(id, 'stop')],
    ['Restart', 'r', () => act(id, 'restart')],
    halted ? ['Resume', 'p', () => act(id, 'resume')] : ['Pause (SIGSTOP)', 'p', () => act(id, 'pause')],
    ...(halted ? [] : [['Slow down', 'l', () => begin({ slow: { node: id, running: 0.2 } })]]),
    ...(others.length ? [['Isolate', 'i', () => begin({ partition: [[id], others] })]] : []),
  ];
}

function openMachineMenu(id, x, y) {
  const { disk, clock } = workload.traced;
  openMenu(`The machine of ${id}`, [
    ...(disk ? [
      ['Power loss', 'p', () => begin({ 'power-loss': id })],
      ['Power loss of all nodes', 'a', () => begin({ 'power-loss': 'all' })],
      ['Syncs fail (EIO)', 'e', () => begin({ disk: { node: id, eio: true } })],
      ['Disk is full', 'f', () => begin({ disk: { node: id, full: true } })],
      ['Syncs take 500 ms', 's', () => begin({ disk: { node: id, slow: '500ms' } })],
    ] : []),
    ['Flip a bit in a file', 'b', () => begin({ 'corrupt-file': id })],
    ...(workload.wipes ? [['Wipe its files', 'w', () => begin({ wipe: id })]] : []),
    ...(clock ? [
      ['Clock jumps 1 h ahead', '+', () => begin({ clock: { node: id, jump: '+1h' } })],
      ['Clock jumps 1 h back', '-', () => begin({ clock: { node: id, jump: '-1h' } })],
      ['Clock runs 10% fast', 'd', () => begin({ clock: { node: id, drift: 0.1 } })],
    ] : []),
    ...(disk && clock ? [] : ['For more faults of power, disk and clock, start the lab with --trace.']),
  ], x, y);
}

/** What the workload lets an operator do with a node. */
function operatorActions(id) {
  const versions = workload.versions.length ? [...workload.versions, 'initial'] : [];
  const named = [
    ...versions.map((to) => [`Restart as version ${to}`, () => begin({ upgrade: { node: id, to } })]),
    ...workload.commands.map((name) => [`Run ${name}`, () => begin({ run: { node: id, name } })]),
  ];
  return [
    ...(workload.members ? [['Leave the cluster', 'l', () => begin({ leave: id })]] : []),
    ...named.map(([text, action], at) => [text, at < 9 ? String(at + 1) : '', action]),
  ];
}

function openNodeMenu(id, x, y) {
  const links = workload.nodes.filter((other) => other !== id);
  const toLink = (other, at) => [`Link to ${other} …`, String(at + 1), () => openLinkMenu(id, other, x, y)];
  const machine = ['Power, disk and clock …', 'm', () => openMachineMenu(id, x, y)];
  const work = nodeNamed(id)?.member === false ? [] : operatorActions(id);
  const operator = work.length ? [['Members, versions and commands …', 'o', () => openMenu(`Operating ${id}`, work, x, y)]] : [];
  openMenu(id, [...nodeActions(id), machine, ...operator, ...links.slice(0, 9).map(toLink)], x, y);
}

function pressedOnNode(event, id) {
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  const { right, top } = event.currentTarget.getBoundingClientRect();
  if (event.key === 'Enter' || event.key === ' ') openNodeMenu(id, right + 6, top);
  else {
    const meant = nodeActions(id).find(([, key]) => key === event.key);
    if (!meant) return;
    meant[2]();
  }
  event.preventDefault();
}

/** `both`: the other direction too. */
function openLinkMenu(from, to, x, y, both = false) {
  const ends = both ? [[from, to], [to, from]] : [[from, to]];
  const each = (fault) => () => ends.forEach(([from, to]) => begin(fault({ from, to })));
  const cut = both ? () => begin({ partition: [[from], [to]] }) : each((link) => ({ partition: link }));
  const turn = both
    ? [`Only ${from} → ${to} …`, 'o', () => openLinkMenu(from, to, x, y)]
    : ['Both directions …', 'o', () => openLinkMenu(from, to, x, y, true)];
  openMenu(`${from} ${both ? '⇄' : '→'} ${to}`, [
    ['Cut', 'c', cut],
    ['Delay by 1 s', 'd', each((link) => ({ delay: { ...link, by: '1s' } }))],
    ['Jitter up to 300 ms', 'j', each((link) => ({ jitter: { ...link, by: '300ms' } }))],
    ['Slow down to 4 KiB/s', 'l', each((link) => ({ throttle: { ...link, rate: '4KiB/s' } }))],
    ['Reset connections', 'r', each((link) => ({ reset: link }))],
    ...(state?.datagrams ? [['Lose half of the datagrams', 'u', each((link) => ({ drop: { ...link, share: 0.5 } }))]] : []),
    turn,
    ...(state?.datagrams ? [] : ['These nodes use TCP, which sends again what is lost. To lose messages, reset the connections.']),
  ], x, y);
}

// Partitions.

const partition = $('partition');

function openPartition() {
  const groups = document.querySelectorAll('#groups .group');
  groups.forEach((group) => group.replaceChildren());
  workload.nodes.forEach((id, at) => groups[at === 0 ? 0 : 1].append(chip(id)));
  partition.returnValue = '';
  partition.showModal();
}

function chip(id) {
  const element = make('button', { type: 'button', class: 'chip', 'data-node': id }, id);
  let pressed = null;
  const isDragged = (event) => pressed && Math.hypot(event.clientX - pressed.clientX, event.clientY - pressed.clientY) > MOVED;
  element.addEventListener('pointerdown', (event) => {
    pressed = event;
    element.setPointerCapture(event.pointerId);
  });
  // Reparent only on drop: it would release the pointer capture.
  element.addEventListener('pointermove', (event) => {
    if (element.hasPointerCapture(event.pointerId)) element.style.translate = `${event.clientX - pressed.clientX}px ${event.clientY - pressed.clientY}px`;
  });
  element.addEventListener('lostpointercapture', () => (element.style.translate = ''));
  element.addEventListener('pointerup', (event) => {
    element.style.translate = '';
    if (isDragged(event)) document.elementsFromPoint(event.clientX, event.clientY).find((found) => found.matches('.group'))?.append(element);
  });
  element.addEventListener('click', (event) => {
    // A keyboard click has the count 0.
    if (!event.detail || !isDragged(event)) (element.parentElement.nextElementSibling ?? $('groups').firstElementChild).append(element);
    element.focus();
  });
  return element;
}

partition.addEventListener('close', () => {
  if (partition.returnValue !== 'split') return;
  const groups = [...document.querySelectorAll('#groups .group')];
  const ids = groups.map((group) => [...group.children].map((chip) => chip.dataset.node)).filter((group) => group.length);
  if (ids.length > 1) begin({ partition: ids });
  else notify('A partition needs nodes in at least two groups.');
});
