// Six key metrics in fixed positions, each with a sparkline. A metric is coloured only if it has a diagnostic.

import {bytes, count, duration, marks, nanos, none, percent, roughly, second, short, sum, timeOf} from "./format.js";
import {html} from "./html.js";
import {keyGroupsFigure, stepFigure} from "./member.js";

export function figures(run) {
  if (run.state === "starting" && !run.sources.length && !run.restart.restarts) return html`<dl hidden></dl>`;
  const saved = run.member ? [stepFigure, keyGroupsFigure] : [commit, checkpoint];
  const portable = run.checkpointed ? [read, lost, checkpoint, restarts] : [read, lost];
  const all = run.countsOnly ? portable : [run.endless ? behind : progress, read, lost, ...saved, restarts];
  return html`<dl class="figures">${all.map(make => figure(run, make(run)))}</dl>`;
}

// floor is the minimum scale of the sparkline, so that a small change looks small.
function figure(run, {name, value, note, line, floor, finding}) {
  const level = finding?.level ?? "", [number, ...unit] = value.split(" ");
  return html`<div class="${{wrong: "troubled", watch: "watched"}[level]}">
    <dt class="one-line">${finding && html`<span class="${level}">${marks[level]}<i class="spoken">${level}:</i></span> `}${name}</dt>
    <dd class="big one-line ${level}">${number}<small> ${unit.join(" ")}</small></dd>
    <dd>${sparkline(run.history.age, line, floor)}</dd>
    <dd class="note one-line" title="${note}">${note}</dd>
  </div>`;
}

function sparkline(ages, values, floor) {
  const top = Math.max(floor, ...values), span = Math.max(10, ages[0] ?? 0);
  const points = values.flatMap((value, i) => value === null ? [] : [[100 - 100 * ages[i] / span, 29 - 27 * Math.max(0, value) / top]]);
  const path = points.map(point => point.map(n => n.toFixed(1)).join()).join("L");
  return html`<svg viewBox="0 0 100 30" preserveAspectRatio="none" aria-hidden="true">${points.length > 1 &&
    html`<path class="area" d="M${points[0][0]},30L${path}V30Z"/><path class="line" d="M${path}"/>`}</svg>`;
}

function behind(run) {
  const line = run.history.mostBehind, known = line.filter(lag => lag !== null);
  return {
    name: "Behind", value: duration(run.now - run.complete), line, floor: 60,
    note: known.length ? `at most ${duration(second * Math.max(...known))}` : "not known yet",
    finding: run.finding("watermark-stands", "falls-behind", "step-hangs", "call-hangs", "results-lag"),
  };
}

function progress(run) {
  return {
    name: "Progress", value: run.progress === null ? none : percent(run.progress), line: run.history.progress, floor: 1,
    note: run.progress === null ? "the size is not known" : `of ${run.member ? "its splits" : "the input"}, in ${nanos(run.elapsedNanos)}`,
    finding: run.finding("watermark-stands", "step-hangs", "call-hangs"),
  };
}

function read(run) {
  const {perSecond, read} = run.history;
  return {
    name: "Read", value: perSecond === null || run.ended ? none : `${short(perSecond)} a second`, line: read, floor: 1,
    note: `${short(sum(run.sources.map(source => source.elements)))} in ${nanos(run.elapsedNanos)}`,
  };
}

function lost(run) {
  const {dropped, elements} = run.history, n = sum(dropped);
  return {
    name: `Lost in ${run.span}`, value: `${n < 1e5 ? count(n) : short(n)} element${n === 1 ? "" : "s"}`, line: dropped, floor: 10,
    note: `of ${short(elements)}` + (run.setAside ? `; ${count(run.setAside)} quarantined` : ""),
    finding: run.finding("retractions-dropped", "elements-dropped", "set-aside"),
  };
}

const withoutState = run => run.state === "starting" ? "none yet" : "no state directory";

function commit(run) {
  const every = run.checkpoints.everyNanos;
  let note = every > 0 ? `due every ${nanos(every).replace(".0", "")}` : "with each checkpoint";
  if (!run.commits.length) note = run.checkpointed ? "no sink commits" : withoutState(run);
  return {
    name: "Last commit", value: run.lastCommit ? `${run.since(run.lastCommit)} ago` : none, note,
    line: run.history.commitAge, floor: 30, finding: run.finding("commit-hangs"),
  };
}

function checkpoint(run) {
  const {taken, newest, failed, lastNanos, underWay, bytes: size} = run.checkpoints;
  const overdue = underWay && run.now - timeOf(underWay) > Math.max(second, lastNanos / 1e6);
  return {
    name: "Checkpoint", value: overdue ? `${run.since(underWay)} so far` : taken ? nanos(lastNanos) : none,
    note: run.checkpointed ? `${taken || newest ? bytes(size) : "none yet"}, ${count(failed)} failed` : withoutState(run),
    line: run.history.checkpoint, floor: 5, finding: run.finding("checkpoints-fail", "shipping-fails"),
  };
}

function restarts(run) {
  const {next, restarts} = run.restart, n = sum(run.history.restarts);
  return {
    name: `Restarts in ${run.span}`, value: count(n), line: run.history.restarts, floor: 2, finding: run.finding("run-fails"),
    note: next ? `the next in ${roughly(timeOf(next) - run.now)}` : `${restarts ? count(restarts) : "none"} since the start`,
  };
}
