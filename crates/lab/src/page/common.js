'use strict';
// What all parts of the page use. Text from nodes is only ever set as `textContent`.

/** The last state of the cluster; null: there is none. */
let state = null;
let workload = { nodes: [], rate: 100 };
let phase = 'starting';

// The report's drawing functions read these: µs since the start of the run.
const meta = { faults: [], phases: [] };
const whole = { from: 0, to: 1 };
const view = { from: 0, to: 1, chosen: -1 };

const $ = (id) => document.getElementById(id);

/** Creates an element with attributes, properties that are functions as listeners, and children. */
function make(name, attributes = {}, ...children) {
  const svg = ['g', 'path', 'circle', 'text', 'line', 'title'].includes(name);
  const element = svg ? document.createElementNS('http://www.w3.org/2000/svg', name) : document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) {
    if (typeof value === 'function') element.addEventListener(key, value);
    else if (value === true) element.setAttribute(key, '');
    else if (value !== false && value !== null && value !== undefined) element.setAttribute(key, value);
  }
  element.append(...children);
  return element;
}

function notify(text) {
  $('notice').textContent = text;
  $('notice').hidden = !text;
}

/** Sends a request and gives the answer; null, with a notice, if it was refused. */
async function ask(method, path, body) {
  try {
    const response = await fetch(path, { method, body: body && JSON.stringify(body) });
    const answer = await response.json();
    notify(response.ok ? '' : answer.detail);
    return response.ok ? answer : null;
  } catch {
    notify('harness lab does not answer: it may have been ended.');
    return null;
  }
}

const begin = (fault) => ask('POST', '/faults', fault);
const act = (node, action) => ask('POST', `/cluster/node/${encodeURIComponent(node)}/${action}`);
const nodeNamed = (id) => state?.nodes.find((node) => node.id === id);
const seconds = (time) => `${time.toFixed(time < 100 ? 1 : 0)} s`;
