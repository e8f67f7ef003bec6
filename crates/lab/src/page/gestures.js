// Dragging in the picture: from node to node for their link, and a line that splits the network.

/** A drag: where it began, and at which node, if at one. */
let drag = null;
const MOVED = 8;

const placeIn = (event) => {
  const box = graph.getBoundingClientRect();
  return { x: event.clientX - box.left, y: event.clientY - box.top };
};
const nodeAt = ({ x, y }) =>
  workload.nodes.find((id) => Math.hypot(layout.places.get(id).x - x, layout.places.get(id).y - y) <= layout.radius + 10);

/** The nodes on each side of the drawn line; null: it does not pass between them. */
function sides(from, to) {
  const length = Math.hypot(to.x - from.x, to.y - from.y);
  if (length < layout.radius * 2) return null;
  const side = (id) => {
    const { x, y } = layout.places.get(id);
    return (to.x - from.x) * (y - from.y) - (to.y - from.y) * (x - from.x) > 0;
  };
  const groups = [workload.nodes.filter(side), workload.nodes.filter((id) => !side(id))];
  return groups.every((group) => group.length) ? groups : null;
}

// A drag that begins at a node must not scroll the page: `touch-action` has no effect inside of an SVG.
graph.addEventListener('touchstart', (event) => {
  if (layout.width && nodeAt(placeIn(event.touches[0]))) event.preventDefault();
}, { passive: false });

graph.addEventListener('pointerdown', (event) => {
  if (event.button !== 0 || !layout.width) return;
  const from = placeIn(event);
  const node = nodeAt(from);
  drag = { from, node, moved: false, line: null };
  graph.setPointerCapture(event.pointerId);
});

graph.addEventListener('pointermove', (event) => {
  if (!drag) return;
  const to = placeIn(event);
  drag.moved ||= Math.hypot(to.x - drag.from.x, to.y - drag.from.y) > MOVED;
  if (!drag.moved) return;
  if (!drag.line?.isConnected) graph.append((drag.line = make('line', { class: drag.node ? 'drawn' : 'drawn knife' })));
  const start = drag.node ? layout.places.get(drag.node) : drag.from;
  for (const [name, value] of Object.entries({ x1: start.x, y1: start.y, x2: to.x, y2: to.y })) drag.line.setAttribute(name, value);
  const groups = drag.node ? null : sides(drag.from, to);
  const target = drag.node && nodeAt(to);
  graph.querySelectorAll('.node').forEach((element) => {
    element.classList.toggle('chosen', Boolean(groups?.[0].includes(element.dataset.node)) || element.dataset.node === target);
  });
});

graph.addEventListener('pointerup', (event) => {
  if (!drag) return;
  const { from, node, moved } = drag;
  const to = placeIn(event);
  endDrag();
  const target = nodeAt(to);
  const [x, y] = [event.clientX + 10, event.clientY - 10];
  // Deferred: this event would close the new menu.
  setTimeout(() => {
    if (!moved && node) {
      graph.querySelector(`[data-node="${CSS.escape(node)}"]`)?.focus({ preventScroll: true });
      openNodeMenu(node, x, y);
    } else if (!moved) clickedLink(x, y);
    else if (node && target && target !== node) openLinkMenu(node, target, x, y, true);
    else if (!node && sides(from, to)) begin({ partition: sides(from, to) });
  });
});
graph.addEventListener('pointercancel', endDrag);

function endDrag() {
  drag?.line?.remove();
  drag = null;
  graph.querySelectorAll('.chosen').forEach((element) => element.classList.remove('chosen'));
}

/** The pointer was captured by the picture, so that the link under it has to be looked up. */
function clickedLink(x, y) {
  const link = document.elementsFromPoint(x - 10, y + 10).find((element) => element.matches('.reach'))?.parentElement;
  if (link) openLinkMenu(link.dataset.from, link.dataset.to, x, y);
}
