// The SQL statements of a job: for each its rows, its state and its lag, and below them the texts and plans.

import {bytes, count, marks, none, sum} from "./format.js";
import {lastCommit, remark} from "./graph.js";
import {html, section, table} from "./html.js";

export function statements(run) {
  if (!run.sql) return html`<section hidden></section>`;
  const note = run.isScript && "Written rows are the changes that a sink has received since the last start.";
  return section("sql", "Statements", note, html`${run.isScript && progress(run)}
    <details ${!run.isScript && html`open`}><summary>Texts and plans</summary>${run.sql.statements.map(source)}</details>`);
}

const source = ({title, text, plan}) => html`<details class="statement">
  <summary>${title}</summary>
  <pre><code>${text}</code></pre>
  <pre><code>${plan}</code></pre>
</details>`;

function progress(run) {
  // Only the direct runner reports the sizes of stages, and the commits of each sink.
  const hasSizes = run.edges.length > 0 && run.checkpointed, hasCommits = run.commits.length > 0;
  return table(assignStages(run),
    ["statement", "long", row => html`<b>${row.title}</b>${trouble(run, row)}`],
    ["rows", "number", row => rows(run, row)],
    hasSizes && ["state", "number", row => state(run, row.stages)],
    [run.showsLag ? "behind" : "watermark", "number", row => run.position(watermarkOf(run, row))],
    hasCommits && ["last commit", "number wide-only", row => run.commitOf(row.output) ? lastCommit(run, row.output) : none]);
}

// assignStages gives each statement the stages that lead to its output. A stage that several statements share belongs to
// the first, so that no state is counted twice. The stages of source tables belong to no statement.
function assignStages(run) {
  const taken = new Set(run.sources.map(source => run.stageOf(source.name)));
  return run.sql.statements.map(statement => {
    const reached = new Set([run.stageOf(statement.output)].filter(i => i >= 0));
    for (const i of reached) {
      for (const edge of run.edges) if (edge.to === i) reached.add(edge.from);
    }
    const stages = [...reached].filter(i => !taken.has(i));
    for (const i of stages) taken.add(i);
    return {...statement, stages};
  });
}

// state formats the size of the given stages in the newest checkpoint.
export function state(run, stages) {
  const size = sum(stages.map(i => run.stages[i]?.stateBytes ?? 0));
  return size > 0 ? bytes(size) : none;
}

function rows(run, {output, target}) {
  const sink = run.sinks.find(sink => sink.name === output);
  if (sink) return html`${count(sink.elements)} <span class="soft">written</span>`;
  const view = run.tables.find(table => table.name === target);
  return view ? html`${count(view.rows)} <span class="soft">in view</span>` : none;
}

// watermarkOf returns the time up to which readers see the statement's result.
function watermarkOf(run, {output}) {
  const commit = run.commitOf(output);
  return commit ? commit.complete : run.stages[run.stageOf(output)]?.watermark;
}

function trouble(run, {output, stages}) {
  const finding = run.findings.find(finding => finding.subject === output || stages.includes(finding.stage));
  if (!finding) return;
  const [level, note] = finding.subject === output ? [finding.level, finding.what] : remark(run, finding.stage);
  return html`<p class="remark ${level}">${marks[level]} ${note}</p>`;
}
