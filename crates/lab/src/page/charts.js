// Operations per second and latency, over the last minutes.

/** Samples: [time s, ok, fail, info, median ms, 99th percentile ms]. */
let figures = [];
const MOST_FIGURES = 2400;
/** How much of the past is shown, s. */
const SPAN = 120;
const DECADES = { low: -1, high: 4 };

/** The share of operations that clients left out lately, as they still waited for an answer. */
let leftOut = 0;

function addFigures(sample, missed) {
  figures.push(sample);
  if (figures.length > MOST_FIGURES) figures.splice(0, figures.length - MOST_FIGURES);
  // Over two seconds: single samples are too noisy.
  const [before, ...recent] = figures.slice(-9);
  const ended = recent.reduce((sum, [, ok, fail, info]) => sum + ok + fail + info, 0);
  const total = sample[1] + sample[2] + sample[3];
  leftOut += ((missed ? missed / (missed + total) : 0) - leftOut) / 8;
  const latency = sample[4] === null ? '' : `, median ${sample[4]} ms`;
  const limit = leftOut > 0.1 ? `. The ${workload.clients} clients cannot send more: each waits for its answer` : '';
  $('now').textContent = ended ? `${Math.round(ended / (sample[0] - before[0]))} per second${latency}${limit}` : '';
}

function drawFigures() {
  if (!figures.length || document.hidden) return;
  const last = figures.at(-1)[0];
  const first = Math.max(figures[0][0], last - SPAN);
  Object.assign(view, { from: first * 1e6, to: Math.max(last, first + 10) * 1e6 });
  // Faults in force are shaded up to now.
  whole.to = last * 1e6;
  const shown = figures.filter(([at]) => at >= first);
  drawRates(shown);
  drawLatencies(shown);
}

function drawRates(shown) {
  const area = prepare($('rates'), 120);
  const { context } = area;
  const [top, bottom] = [8, area.height - 20];
  drawFaults(area, top, bottom, 0);
  drawTimes(area, bottom);
  // Groups samples into bars a few pixels wide.
  const width = ((area.right - area.left) * 0.25e6) / (view.to - view.from);
  const group = Math.max(1, Math.ceil(3 / width));
  const bars = [];
  for (let at = 0; at < shown.length; at += group) {
    const part = shown.slice(at, at + group);
    const sum = (column) => part.reduce((sum, sample) => sum + sample[column], 0);
    bars.push({ from: shown[at - 1]?.[0] ?? part[0][0] - 0.25, to: part.at(-1)[0], counts: [sum(1), sum(2), sum(3)] });
  }
  const rate = ({ from, to, counts }) => counts.reduce((sum, count) => sum + count, 0) / Math.max(0.25, to - from);
  const most = Math.max(10, ...bars.map(rate));
  for (const bar of bars) {
    const [left, right] = [placeOf(area, bar.from * 1e6), placeOf(area, bar.to * 1e6)].map(Math.round);
    let floor = bottom;
    bar.counts.forEach((count, outcome) => {
      const high = (count / Math.max(0.25, bar.to - bar.from) / most) * (bottom - top);
      context.fillStyle = colours[['ok', 'fail', 'info'][outcome]];
      context.fillRect(Math.max(area.left, left), floor - high, Math.max(1, right - left), high);
      floor -= high;
    });
  }
  label(area, `${Math.round(most)}/s`, top + 4);
  label(area, '0', bottom - 4);
}

function drawLatencies(shown) {
  const area = prepare($('latencies'), 130);
  const { context } = area;
  const [top, bottom] = [8, area.height - 20];
  drawFaults(area, top, bottom, 0);
  drawTimes(area, bottom);
  const y = (ms) => bottom - ((Math.log10(Math.max(ms, 0.1)) - DECADES.low) / (DECADES.high - DECADES.low)) * (bottom - top);
  for (const [ms, name] of [[1, '1 ms'], [100, '100 ms'], [10000, '10 s']]) {
    context.fillStyle = colours.line;
    context.fillRect(area.left, Math.round(y(ms)), area.right - area.left, 1);
    label(area, name, Math.max(top + 4, y(ms)));
  }
  for (const [column, dash] of [[4, []], [5, [2, 2]]]) {
    context.strokeStyle = colours.ink;
    context.setLineDash(dash);
    context.beginPath();
    let drawing = false;
    for (const sample of shown) {
      if (sample[column] === null) {
        drawing = false;
        continue;
      }
      const x = placeOf(area, sample[0] * 1e6);
      if (drawing) context.lineTo(x, y(sample[column]));
      else context.moveTo(x - 2, y(sample[column]));
      context.lineTo(x, y(sample[column]));
      drawing = true;
    }
    context.stroke();
  }
  context.setLineDash([]);
}

function label({ context, left }, text, y) {
  context.fillStyle = colours.faint;
  context.textAlign = 'right';
  context.fillText(text, left - 6, y);
}
