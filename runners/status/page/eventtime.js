// A chart of event time against processing time, as in the Dataflow paper. The dotted line marks zero lag.

import {clock, day, duration, hour, minute, second} from "./format.js";
import {html} from "./html.js";

const margin = {left: 58, right: 8, top: 24, bottom: 20};
const steps = [2 * second, 5 * second, 10 * second, 15 * second, 30 * second, minute, 2 * minute, 5 * minute, 15 * minute, 30 * minute,
  hour, 3 * hour, 6 * hour, 12 * hour, day, 2 * day, 7 * day, 30 * day, 90 * day, 365 * day];

// ticks returns at most five axis ticks at round times, with their labels.
function ticks(from, to) {
  const step = steps.find(step => (to - from) / step <= 4.5) ?? Math.ceil((to - from) / (4 * 365 * day)) * 365 * day;
  const [start, end] = step < minute ? [11, 19] : step < day ? [11, 16] : step < 90 * day ? [5, 10] : [0, 7];
  const all = [];
  for (let time = Math.ceil(from / step) * step; time <= to; time += step) {
    all.push({time, label: new Date(time).toISOString().slice(start, end)});
  }
  return all;
}

// points returns [processing time, watermark] pairs.
function points(run, lags) {
  return lags.flatMap((lag, i) => {
    const time = run.now - run.history.age[i] * second, watermark = time - lag * second;
    return lag === null || Number.isNaN(new Date(watermark).getTime()) ? [] : [[time, watermark]];
  });
}

function title(run) {
  // A worker reports only its own key groups, and not the commit progress of their sinks.
  if (run.member && run.complete === Infinity) return "Its key groups have finished";
  if (run.member && run.complete > -Infinity) return `Its key groups have reached ${clock(run.complete, run.now)}`;
  if (run.complete === Infinity) return "All results are complete";
  if (run.complete > -Infinity) return `Results are complete up to ${clock(run.complete, run.now)}`;
  return run.commits.length && !run.lastCommit ? "No results are committed yet" : "There is no watermark yet";
}

export function eventTime(run, pageWidth) {
  const narrow = pageWidth < 900, width = narrow ? pageWidth : (pageWidth - 48) / 2, height = narrow ? 200 : 276;
  const right = width - margin.right, bottom = height - margin.bottom;
  const complete = points(run, run.history.behind), computed = points(run, run.history.computedBehind);
  const start = run.now - Math.max(10, run.history.age[0] ?? 0) * second;
  const watermarks = [...complete, ...computed].map(([, watermark]) => watermark);
  const lowest = Math.min(start, ...watermarks), highest = Math.max(run.now, ...watermarks);
  const x = time => (margin.left + (right - margin.left) * (time - start) / (run.now - start)).toFixed(1);
  const y = time => (bottom - (bottom - margin.top) * (time - lowest) / (highest - lowest)).toFixed(1);
  const path = list => list.map(([time, watermark], i) => `${i ? "L" : "M"}${x(time)},${y(watermark)}`).join("");
  const wedge = list => list.length > 1 ? path([...list, [list.at(-1)[0], list.at(-1)[0]], [list[0][0], list[0][0]]]) + "Z" : "";

  const stands = run.findings.some(finding => finding.level === "wrong") || run.holds.some(hold => hold.stands);
  const flatFrom = complete.findIndex(([, watermark]) => Math.abs(watermark - run.complete) < 5);
  const flat = stands && flatFrom >= 0 ? complete.slice(flatFrom) : [];
  const moving = flat.length ? complete.slice(0, flatFrom + 1) : complete;
  const behind = Number.isFinite(run.complete) ? `${duration(run.now - run.complete)} behind` : "";
  return html`<svg width="${width}" height="${height}" role="img" aria-label="Event time against the clock. ${title(run)}. ${behind}">
    <g>${ticks(start, run.now).map(({time, label}) => html`<path class="rule" d="M${x(time)},${margin.top}V${bottom}"/>
      <text class="${right - x(time) < 24 ? "end" : "middle"}" x="${x(time)}" y="${height - 4}">${label}</text>`)}</g>
    <g>${ticks(lowest, highest).map(({time, label}) => html`<path class="rule" d="M${margin.left},${y(time)}H${right}"/>
      <text class="end" x="${margin.left - 7}" y="${y(time)}" dy="4">${label}</text>`)}</g>
    <path class="area" d="${wedge(moving)}"/><path class="area stands" d="${wedge(flat)}"/>
    <path class="now" d="${path([[start, start], [run.now, run.now]])}"/>
    <path class="line thin" d="${path(computed)}"/><path class="line" d="${path(moving)}"/><path class="line stands" d="${path(flat)}"/>
    <text class="say" x="${width < 480 ? 0 : margin.left}" y="12">${title(run)}</text>
    <text class="end" x="${right}" y="12">${width >= 560 && "event time, by the clock"}</text>
    ${flat.length > 1 && html`<text class="say wrong end" x="${right - 8}" y="${Math.min(bottom - 6, Number(y(run.complete)) + 17)}">${run.standsMark} ${behind}</text>`}
  </svg>
  <figcaption aria-hidden="true">${key("now", "the clock")}${run.commits.length > 0
    ? [key("line thin", "computed"), key("line", "committed")] : key("line", "results")}</figcaption>`;
}

const key = (classes, label) => html`<span><svg width="22" height="8"><path class="${classes}" d="M0,4H22"/></svg>${label}</span>`;
