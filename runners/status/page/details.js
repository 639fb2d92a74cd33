// Sources by split, sinks, checkpoints, late elements, and failures.

import {bytes, count, counted, fullName, marks, nanos, nanosAtLeast, none, percent, rate, roughly, short, shortName, sum, timeOf} from "./format.js";
import {lastCommit} from "./graph.js";
import {html, section, table, withCode} from "./html.js";
import {keyGroups, standbys} from "./member.js";
import {state} from "./statements.js";

export function details(run) {
  const parts = [sources, sinks, unmet, late, metrics, failures, ...run.member ? [keyGroups, standbys] : []];
  return html`<div class="columns">${parts.map(part => part(run) || html`<section hidden></section>`)}</div>`;
}

function sources(run) {
  if (!run.sources.length) return;
  const all = run.sources.map((source, i) => ({...source, splits: source.splits ?? [], counts: run.splitCounts[i]}));
  if (run.countsOnly) {
    return section("sources", "Sources", "", table(all, ["source", "", s => html`<b>${fullName(s.name)}</b>`], ["read", "number", s => count(s.elements)],
      ["watermark", "number", s => run.position(s.watermark)]));
  }
  const rest = run.endless ? "left to read" : "done", watermark = run.endless ? "behind" : "watermark";
  const splits = all.flatMap(source => source.splits), hidden = all.reduce((n, s) => n + s.counts.all - s.splits.length, 0);
  return section("sources", "Sources", "", html`${table(all,
    ["source", "long", source => html`<b>${fullName(source.name)}</b><div class="soft">${splitsInWords(run, source)}</div>`],
    ["splits", "wide-only", strip],
    ["read", "number", source => rate(source.counts.perSecond)],
    run.isScript && run.checkpointed && !run.member && ["state", "number wide-only", source => state(run, [run.stageOf(source.name)])],
    [rest, "number", source => amount(run, source)],
    [watermark, "number", source => run.position(source.watermark)])}
  <details><summary>Each split</summary>${table(splits,
    ["split", "long", split => split.id],
    ["position", "number wide-only", split => count(split.done)],
    [rest, "number", split => amount(run, split)],
    ["read", "number wide-only", split => rate(split.perSecond)],
    [watermark, "number", split => run.position(split.watermark)],
    ["state", "long", split => splitState(run, split)])}
  <p class="after soft">${hidden > 0 && html`These are furthest behind. <a href="report">The report</a> has ${count(hidden)} more.`}</p></details>`);
}

function amount(run, {done, total}) {
  if (total <= 0) return none;
  return run.endless ? short(Math.max(0, total - done)) : percent(Math.min(1, done / total));
}

function splitsInWords(run, {splits, counts, waiting, watermark}) {
  if (run.member && !counts.all && !waiting) return "no split is open here";
  if (timeOf(watermark) === Infinity) return "all is read";
  const silent = splits.filter(split => split.silent).slice(0, 3).map(split => split.id), more = counts.silent - silent.length;
  return [
    counted(counts.all, "split"), counts.idle > 0 && `, ${count(counts.idle)} idle`, waiting > 0 && `, ${count(waiting)} not begun`,
    counts.silent > 0 && html`; <span class="wrong">${run.standsMark} ${silent.join(", ")}${more > 0 && ` and ${count(more)} more`} silent</span>`,
  ];
}

const strip = source => html`<span class="strip" aria-hidden="true">${source.splits.map(split =>
  html`<i class="${split.silent ? "silent" : split.idle && "idle"}" title="${split.id}"></i>`)}</span>`;

function splitState(run, split) {
  const since = split.last ? ` since ${run.clock(split.last)}` : "";
  if (split.silent) return html`<span class="wrong">${run.standsMark} silent${since}</span>`;
  return html`<span class="soft">${split.idle ? `idle${since}` : "reads"}</span>`;
}

function sinks(run) {
  // A ForEach has a guarantee, but is not a sink.
  const names = [...new Set([...run.sinks.map(sink => sink.name), ...run.guarantees.map(guarantee => guarantee.sink)])];
  if (!names.length && !run.checkpointed) return;
  const given = name => run.sinks.find(sink => sink.name === name)?.elements, commits = run.commits.length > 0;
  const plain = run.countsOnly || run.member;
  // The statements of a script already show the counts and commits of their sinks.
  return section("sinks", plain ? "Sinks" : "Sinks and checkpoints", "", html`${run.isScript ? guarantees(run) : names.length > 0 && table(names,
    ["sink", "long", name => html`<b>${fullName(name)}</b>`],
    ["guarantee", "", name => run.guarantees.find(guarantee => guarantee.sink === name)?.level ?? none],
    ["written", commits ? "number wide-only" : "number", name => given(name) === undefined ? none : short(given(name))],
    commits && ["last commit", "number", name => run.commitOf(name) ? lastCommit(run, name) : none],
    commits && ["complete up to", "number wide-only", name => run.commitOf(name)?.committed ? run.clock(run.commitOf(name).complete) : none])}
  <details ${!run.guarantees.length && html`hidden`}><summary>Basis of the guarantees</summary>
    ${run.guarantees.map(({sink, why}) => html`<p class="after"><b>${fullName(sink)}:</b> ${why}</p>`)}</details>
  ${!plain && checkpoints(run)}`);
}

function guarantees(run) {
  const levels = [...new Set(run.guarantees.map(guarantee => guarantee.level))];
  const sinksWith = level => run.guarantees.filter(guarantee => guarantee.level === level).map(guarantee => fullName(guarantee.sink));
  return levels.map(level => html`<p><b>${level}:</b> ${sinksWith(level).join(", ")}</p>`);
}

function unmet(run) {
  if (!run.unmet.length) return;
  return section("unmet", "Weaker on this runner", "", run.unmet.map(({transform, line, text, remedy}) => html`
    <p class="after"><b>${transform}</b> at <code>${line}</code>: ${text}.</p>
    <p class="soft">To do: ${withCode(remedy)}.</p>`));
}

function checkpoints(run) {
  if (!run.checkpointed) {
    return run.state !== "starting" && html`<p class="after soft">The job has no state directory, so it takes no checkpoints. After a crash it starts from scratch.</p>`;
  }
  const c = run.checkpoints, {shipping, paging} = c;
  return html`<p class="after">${c.newest > 0 ? html`<b>Checkpoint ${count(c.newest)}</b> is the newest${c.at && `, of ${run.clock(c.at)}`}${c.taken > 0 &&
      `: ${bytes(c.bytes)} in ${nanos(c.lastNanos)}`}.` : "There is no checkpoint yet."}</p>
    <p class="one-line soft">${c.taken > 0 && `No task has paused for longer than ${nanos(c.longestPauseNanos)}.`}</p>
    <p class="one-line soft" title="${c.waitsFor}">${c.underWay ? `A checkpoint has been in progress for ${run.since(c.underWay)}${c.waitsFor ? `, and waits for ${c.waitsFor}` : ""}.` : "No checkpoint is in progress."}</p>
    <p class="${c.inARow > 0 ? "wrong" : "soft"}">${c.inARow > 0 && `${marks.wrong} `}${c.failed > 0 ? `${count(c.failed)} failed, the last with: ${c.lastFailure ?? ""}` : "None has failed."}</p>
    ${shipping.to && html`<p class="after">${shipping.checkpoint > 0 ? `Checkpoint ${count(shipping.checkpoint)} is uploaded, ${nanos(shipping.lagNanos)} behind the newest.` : "None is uploaded yet."}
      ${shipping.inARow > 0 && html`<span class="wrong">${run.standsMark} Upload failed ${counted(shipping.inARow, "time")}: ${shipping.lastFailure}</span>`}</p>`}
    ${paging.budget > 0 && html`<p class="after soft">Keyed state takes ${bytes(paging.resident)} of memory. Beyond ${bytes(paging.budget)}, it spills to disk.</p>`}`;
}

function late(run) {
  // A script has an operator for each table, join and sink, and most of them can never see a late row.
  const groupings = run.groupings.filter(grouping => !run.isScript || grouping.late > 0 || grouping.dropped > 0);
  if (!groupings.length && !run.windowless.length && !run.setAside) return;
  const name = full => run.groupings.filter(other => shortName(other.name) === shortName(full)).length > 1 ? full : shortName(full);
  return section("late", "Late and lost", `in the last ${nanos(run.elapsedNanos)}`, html`${groupings.length > 0 && table(groupings,
    ["aggregation", "long", grouping => html`<b>${name(grouping.name)}</b>`],
    ["on time", "number", grouping => short(grouping.onTime)],
    ["late, counted", "number", grouping => count(grouping.late)],
    ["lost", "number", grouping => grouping.dropped ? html`<b>${count(grouping.dropped)}</b>` : 0])}
  <div>${run.windowless.map(({name, elements}) => html`<p class="after"><b>${name}</b> lost ${counted(elements, "element")} without a window.</p>`)}
    ${run.setAside > 0 && html`<p class="after">Quarantined after failures: <b>${counted(run.setAside, "element")}</b>.</p>`}
    ${run.groupings.some(grouping => grouping.dropped > 0) && run.sources.map(disorder)}</div>
  <details ${!run.lastDropped.length && html`hidden`}><summary>Recently lost elements</summary>${run.lastDropped.map(dropped => html`<p class="after">
    <b>${name(dropped.grouping)}</b>, key <code>${dropped.key}</code> of ${run.clock(dropped.time)}, ${nanos(dropped.lateNanos)} too late${dropped.element && html`: <code>${dropped.element}</code>`}</p>`)}</details>`);
}

function disorder({name, disorder}) {
  if (!(disorder?.settings?.length > 1)) return;
  const share = late => late ? `${Number((100 * late / disorder.elements).toPrecision(2))} %` : "none";
  return html`<p class="after">Late elements of <b>${name}</b> for each value of <code>${disorder.option}</code>:</p>${table(disorder.settings,
    ["setting", "", ({allowedNanos}) => nanosAtLeast(allowedNanos) + (allowedNanos === disorder.allowedNanos ? " (current)" : "")],
    ["late", "number", ({late}) => count(late)],
    ["share", "number", ({late}) => share(late)])}`;
}

function metrics(run) {
  if (!run.metrics?.length) return;
  return section("metrics", "User metrics", "", table(run.metrics,
    ["metric", "long", metric => html`<b>${metric.name}</b>`],
    ["kind", "", metric => metric.kind],
    ["value", "number", metric => metric.counts ? distribution(metric) : count(metric.value)]));
}

function distribution({value, bounds, counts}) {
  const all = sum(counts);
  if (!all) return none;
  const quantile = q => {
    let seen = 0;
    const i = counts.findIndex(n => (seen += n) >= q * all);
    return i < bounds.length ? `≤ ${count(bounds[i])}` : `> ${count(bounds.at(-1))}`;
  };
  return html`${counted(all, "value")}, mean ${count(value / all)}<div class="soft">p50 ${quantile(0.5)}, p99 ${quantile(0.99)}</div>`;
}

function failures(run) {
  if (run.countsOnly && !run.checkpointed) return;
  const {next, restarts, lastFailure} = run.restart;
  const note = next ? `restarting in ${roughly(timeOf(next) - run.now)}` : `${counted(restarts, "restart")} since the program started`;
  if (!run.failures.length) {
    return section("failures", "Failures", note, lastFailure ? html`<p class="error">${lastFailure}</p>`
      : html`<p class="soft">None. A failure is shown here with its source location and element.</p>`);
  }
  return section("failures", "Failures", note, table(run.failures,
    ["last", "number", failure => run.clock(failure.at)],
    ["times", "number", failure => count(failure.times)],
    ["where and what", "", ({transform, line, error, element, time}) => html`
      <p><b>${transform}</b>${line && html` at <code>${line}</code>`}</p><p class="error">${error}</p>
      ${element && html`<p class="soft">element <code>${element}</code>${Number.isFinite(timeOf(time)) && ` of ${run.clock(time)}`}</p>`}`]));
}
