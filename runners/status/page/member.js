// A Kafka-runner worker. Its report has key groups and transactions, but no edges, queues, commits or checkpoints.

import {bytes, count, counted, marks, nanos, none, percent, rate, sum} from "./format.js";
import {namesOf, remark} from "./graph.js";
import {html, section, table} from "./html.js";

// memberWaits returns a diagnostic if the worker cannot join.
export function memberWaits(run) {
  if (!run.member?.waits || run.state === "restarting" || run.ended) return;
  const head = {level: "watch", word: "Waiting", why: `It is waiting because ${run.member.waits}.`};
  if (run.upgrades) {
    return {
      ...head, what: "This worker cannot join yet",
      todo: ["If this is an upgrade, stop the workers of the old version.", "If this is another program, give it another `-app`."],
    };
  }
  return {
    ...head, what: "This worker needs exclusive access to the application",
    todo: ["Stop the other workers, unless they were started to do the same. This one then proceeds automatically.", "If you did not mean to do that, stop this one. The others keep running."],
  };
}

// memberHeadline covers a worker's special states. Headlines have no numbers, because screen readers announce every change.
export function memberHeadline(run) {
  const {app, of, paused, keyGroups, standbys} = run.member, restoring = keyGroups.filter(group => group.restoring);
  if (memberWaits(run)) return memberWaits(run);
  if (run.state === "starting") return {word: "Starting", what: `This worker is joining ${app}`, why: "It has no key groups yet."};
  if (!keyGroups.length) {
    const next = standbys.length ? `It keeps copies of ${count(standbys.length)}, so that it can take over quickly.` : "It may get some when they leave.";
    return {word: "Spare", what: "This worker has no key groups", why: `Other workers own the ${counted(of, "key group")} of ${app}. ${next}`};
  }
  if (restoring.length) {
    return {
      word: "Restoring", what: "This worker is replaying changelogs",
      why: `It restores ${count(restoring.length)} of its ${counted(keyGroups.length, "key group")}, and has read ${origins(restoring) || "nothing yet"}. Their results wait until then.`,
    };
  }
  if (paused) {
    return {
      word: "Paused", what: "The sources of this worker wait for a key group",
      why: "They resume when it has processed their output. It may belong to another worker. If this lasts, look for the key group with the highest lag.",
    };
  }
}

// share describes which key groups this page covers.
export function share({app, of, keyGroups}) {
  if (keyGroups.length === of) return `This worker has all key groups of ${app}.`;
  return `This worker has ${count(keyGroups.length)} of the ${counted(of, "key group")} of ${app}, and this page covers only these.`;
}

// origins describes where the state of the key groups was restored from.
function origins(groups) {
  const local = sum(groups.map(group => group.local ?? 0)), fetched = sum(groups.map(group => group.restored));
  return [local > 0 && `${bytes(local)} from the local disk`, fetched > 0 && `${bytes(fetched)} over the network`].filter(Boolean).join(" and ");
}

export function keyGroupsFigure(run) {
  const {keyGroups, standbys, of} = run.member, open = keyGroups.filter(group => !group.restoring);
  const note = open.length < keyGroups.length ? `${count(keyGroups.length - open.length)} being restored`
    : open.length ? `lag at most ${nanos(Math.max(...open.map(group => group.lagNanos)))}`
    : standbys.length ? `standby for ${count(standbys.length)}` : "none here";
  return {name: "Key groups", value: `${count(keyGroups.length)} of ${count(of)}`, note, line: run.history.keyGroups, floor: of};
}

export function stepFigure(run) {
  const {steps, lastStepNanos, lastStepAt} = run.member;
  return {
    name: "Last transaction", value: lastStepAt ? `${run.since(lastStepAt)} ago` : none, line: run.history.commitAge, floor: 30,
    note: lastStepAt ? `took ${nanos(lastStepNanos)}; ${counted(steps, "commit")}` : "none yet",
  };
}

export function keyGroups(run) {
  const {name, keyGroups} = run.member, from = origins(keyGroups), amount = n => n > 0 ? bytes(n) : none;
  if (!keyGroups.length) return;
  return section("groups", "Key groups", from && `restored with ${from}`, html`${table(keyGroups,
    ["key group", "", group => html`<b>${group.group}</b>${group.restoring && " restoring"}`],
    ["lag", "number", group => group.restoring ? none : nanos(group.lagNanos)],
    ["changelog", "number", group => group.restoring ? none : bytes(group.logBytes)],
    ["from disk", "number", group => amount(group.local)],
    ["from network", "number", group => amount(group.restored)])}
  <p class="after soft">Lag is the age of the oldest unprocessed record. The next owner must replay the changelog.</p>
  <p class="one-line soft" title="${name}">In Kafka, this worker is ${name}.</p>`);
}

export function standbys(run) {
  const {standbys} = run.member;
  if (!standbys.length) return;
  return section("standbys", "Standbys", "copies of other workers' key groups, on the local disk", table(standbys,
    ["key group", "", standby => html`<b>${standby.group}</b>`],
    ["copy", "", standby => standby.current ? html`<span class="soft">up to date</span>` : "catching up"],
    // The end of a changelog is unknown before the first fetch.
    ["records behind", "number", standby => standby.current || standby.behind > 0 ? count(standby.behind) : none]));
}

// stages renders a table instead of the graph.
export function stages(run) {
  if (!run.stages.length || !run.member.keyGroups.some(group => !group.restoring)) return;
  const rows = run.stages.map((stage, i) => ({...stage, i}));
  return section("stages", "Stages", "Wait is the transit time of a stage's latest records, in the slowest key group.", table(rows,
    ["stage", "long", stage => stageCell(run, stage)],
    ["elements", "number", stage => stage.elements > 0 ? rate(stage.perSecond) : none],
    ["busy", "number busy", stage => html`<div class="meter"><b class="wide-only"><i style="width:${100 * stage.busiest}%"></i></b><span>${percent(stage.busiest)}</span></div>`],
    ["wait", "number", stage => stage.waitNanos > 0 ? nanos(stage.waitNanos) : none],
    [run.endless ? "behind" : "watermark", "number", stage => run.position(stage.watermark)],
    ["active tasks", "number wide-only", stage => count(stage.tasks - stage.ended)]));
}

function stageCell(run, stage) {
  const {i} = stage, [name, ...rest] = namesOf(run, stage), [level, note] = remark(run, i);
  return html`<p id="stage${i}"><b>${name}</b><span class="soft">${rest.length > 0 && `, then ${rest.join(", ")}`}</span></p>
    <p class="remark ${level}">${level in marks && `${marks[level]} `}${note}</p>`;
}
