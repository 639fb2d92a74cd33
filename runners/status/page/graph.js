// The graph of the stages. A stage is a list item that names its inputs, so a screen reader gets the same graph.

import {bytes, counted, marks, nanos, percent, rate, short, shortName, titles} from "./format.js";
import {html} from "./html.js";
import {enabled} from "./inspect.js";
import {layout} from "./layout.js";

export function graph(run, width) {
  if (!run.stages.length || run.member) return html`<section hidden></section>`;
  const {boxes, paths, height, form} = layout(run.stages.map(stage => sinksOf(run, stage).length), run.edges, width);
  return html`<section aria-labelledby="plan">
    <div class="heading"><h2 id="plan">The pipeline</h2>
    <p class="note">Edges show elements per second, and ${run.endless ? "how far the watermark is behind the clock" : "their watermark"}${run.isScript && " if it is stalled"}.
      ${run.holds.length > 0 && "Click a stage to see what holds it back."} ${enabled.sampled.length > 0 && "Click an edge to see its elements."}</p></div>
    <div class="graph ${form}" style="height:${height}px">
      <svg aria-hidden="true">${paths.map(({edge, path}) => html`<path class="flow ${held(run, edge) && "held"}" d="${path}"
        stroke-width="${(1 + Math.log10(1 + edge.perSecond) / 1.6).toFixed(1)}"/>${sampled(run, edge) && html`<path class="tap" d="${path}" data-tap="${sampled(run, edge)}"/>`}`)}</svg>
      <ol>${boxes.map((box, i) => stage(run, i, box))}</ol>
    </div>
  </section>`;
}

const sinksOf = (run, stage) => run.sinks.filter(sink => stage.transforms?.includes(sink.name));

// sampled returns the name of the transform that an edge leads to, if its input is sampled.
const sampled = (run, edge) => enabled.sampled.find(name => name === run.stages[edge.to].transforms?.[0]);

// held reports whether an edge lies on the path from stalled results to their cause.
function held(run, edge) {
  return run.holds.some(hold => hold.stands && [edge.from, edge.to].every(i => hold.links.some(link => link.stage === i)));
}

// namesOf returns the names of a stage's transforms. In a script, those without a title have only internal names.
export function namesOf(run, stage) {
  const shown = (stage.transforms ?? []).filter((name, i) => i === 0 || !run.isScript || titles.has(name));
  return new Set(shown.map(shortName));
}

function stage(run, i, box) {
  const stage = run.stages[i], sinks = sinksOf(run, stage), hold = run.holdOf(i);
  const [name, ...rest] = namesOf(run, stage);
  // A numbered name, such as Reshuffle#2, does not tell the user which transform it is.
  const title = stage.line && /#\d+$/.test(name) ? `${name.replace(/#\d+$/, "")} ${stage.line}` : name;
  const then = rest.filter(other => !sinks.some(sink => shortName(sink.name) === other));
  // Only the root cause has a red border.
  const cause = run.findings.find(finding => finding.level === "wrong" && finding.stage >= 0)?.stage === i;
  const [level, note] = remark(run, i);
  return html`<li id="stage${i}" class="stage ${stage.limits && "limits"} ${cause && "cause"}" ${hold && html`data-pick="${hold.name}"`}
    style="left:${box.x}px;top:${box.y}px;width:${box.width}px;height:${box.height}px">
    <h3>${hold ? html`<button class="one-line" title="What holds back ${hold.name}?">${title}</button>` : html`<b class="one-line">${title}</b>`}<span>${rate(stage.perSecond)}</span></h3>
    <ul class="inputs">${box.inputs.map(({edge, y}) => input(run, edge, y - box.y))}</ul>
    <p class="then one-line soft" title="${stage.line && `${stage.line}: `}${stage.transforms?.join(", ")}">${then.length ? `then ${then.join(", ")}` : counted(stage.tasks, "task")}</p>
    <div class="meter"><b><i style="width:${100 * stage.busiest}%"></i></b><span>${percent(stage.busiest)} busy</span></div>
    <p class="amounts"><span>${short(stage.queued)} queued</span><span>${stage.stateBytes > 0 && `${bytes(stage.stateBytes)} state`}</span></p>
    <p class="remark one-line ${level}" title="${note}">${level in marks && `${marks[level]} `}${note}</p>
    ${sinks.map(sink => output(run, sink))}
  </li>`;
}

function input(run, edge, y) {
  const from = run.stages[edge.from], stands = held(run, edge), tap = sampled(run, edge);
  // A label has room for a date or a time, but not for both.
  const position = run.position(from.watermark).replace(/^(\d+-\d+-\d+) .*/, "$1");
  // In a script, nearly all edges have the lag of the sources, and the statements already show it.
  const showsLag = stands || !run.isScript;
  return html`<li style="top:${y - 19}px">
    <span class="sender one-line"><i class="spoken">from ${shortName(from.transforms?.[0])}, </i>${tap ? html`<button data-tap="${tap}" title="Show samples">${rate(edge.perSecond)}</button>` : rate(edge.perSecond)}</span>
    ${showsLag && html`<span class="lag ${stands && "wrong"}">${stands && `${run.standsMark} `}${position}${run.endless && Number.isFinite(run.eventTime(from.watermark)) && html`<i class="spoken"> behind</i>`}</span>`}
  </li>`;
}

function output(run, sink) {
  const own = run.holds.some(hold => hold.name === sink.name), name = `→ ${shortName(sink.name)}`;
  return html`<p class="output">${own ? html`<button class="one-line" data-pick="${sink.name}">${name}</button>` : html`<b class="one-line">${name}</b>`}
    ${run.commitOf(sink.name) ? lastCommit(run, sink.name) : html`<span class="soft">${short(sink.elements)} written</span>`}</p>`;
}

export function lastCommit(run, sink) {
  const {committed, committing} = run.commitOf(sink);
  if (committing && run.findings.some(finding => finding.kind === "commit-hangs" && finding.subject === sink)) {
    return html`<span class="wrong">${marks.wrong} hangs for ${run.since(committing)}</span>`;
  }
  return html`<span class="soft">${committed ? html`<i class="spoken">committed </i>${run.since(committed)} ago` : "no commit yet"}</span>`;
}

// remark returns the CSS class and text of the most important note about a stage.
export function remark(run, i) {
  const stage = run.stages[i], finding = run.findings.find(finding => finding.stage === i);
  const source = run.sources.findIndex(source => source.name === stage.transforms?.[0]);
  const silent = run.sources[source]?.splits?.find(split => split.silent);
  const hotKey = stage.hotKey && `key ${stage.hotKey.key} has ${percent(stage.hotKey.share)}`;
  const calls = stage.calls && `${counted(stage.calls.waiting, "call")}, the oldest ${nanos(stage.calls.oldestNanos)}`;
  const silence = silent && `${silent.id} is silent`;
  const elsewhere = run.holds.map(hold => hold.links.at(-1)).find(cause => cause.kind === "member" && cause.stage === i);
  if (finding) {
    const brief = {
      "run-fails": `failed in ${finding.subject || "this stage"}`, "hot-key": hotKey, "call-hangs": calls, "watermark-stands": elsewhere ? `${elsewhere.name} holds the watermark` : silence,
      "step-hangs": `${finding.subject || "a task"} hangs`, "commit-hangs": "a commit hangs",
      "elements-dropped": "drops late elements", "retractions-dropped": "drops retractions", "retractions-unmatched": "cannot match retractions", "falls-behind": "falls behind", "results-lag": "delays results", "set-aside": "has quarantined elements",
    }[finding.kind];
    return [finding.level, brief || finding.what];
  }
  if (silence || hotKey) return ["", silence || hotKey];
  if (stage.tasks > 0 && stage.ended === stage.tasks) return ["soft", run.member ? "nothing to do here" : "done"];
  if (stage.blocked) return ["soft", `${stage.blocked} of ${stage.tasks} tasks backpressured`];
  if (stage.limits && stage.busiest > (run.member ? 0.01 : 0)) return ["", run.stages.some(other => other.blocked) ? "the bottleneck" : "the busiest stage"];
  if (calls) return ["soft", calls];
  return ["soft", source >= 0 && run.splitCounts[source].all > 0 ? counted(run.splitCounts[source].all, "split") : ""];
}
