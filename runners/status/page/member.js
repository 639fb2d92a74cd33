// A process of the runner on Kafka. Its report has key groups and steps, and no edges, queues, commits or checkpoints.

import {bytes, count, counted, marks, nanos, none, percent, rate, shortName, sum} from "./format.js";
import {remark} from "./graph.js";
import {html, section, table} from "./html.js";

// memberWaits says why the member cannot join, if that is so.
export function memberWaits(run) {
  if (!run.member?.waits || run.state === "restarting" || run.ended) return;
  const head = {level: "watch", word: "Waiting", why: `It waits, since ${run.member.waits}.`};
  if (run.upgrades) {
    return {
      ...head, what: "This member cannot join yet",
      todo: ["If this is an upgrade, stop the members of the old version.", "If this is another program, give it another `-app`."],
    };
  }
  return {
    ...head, what: "This member needs the app to itself",
    todo: ["Stop the other members, unless they were started to do the same. This one then goes on by itself.", "If you did not mean to do that, stop this one. The others go on."],
  };
}

// memberHeadline is for a member that is not simply at work. The sentence has no number: a screen reader says each change.
export function memberHeadline(run) {
  const {app, of, paused, keyGroups, standbys} = run.member, restoring = keyGroups.filter(group => group.restoring);
  if (memberWaits(run)) return memberWaits(run);
  if (run.state === "starting") return {word: "Starting", what: `This member joins ${app}`, why: "It has no key groups yet."};
  if (!keyGroups.length) {
    const next = standbys.length ? `It keeps copies of ${count(standbys.length)}, so that it can take over quickly.` : "It may get some when they leave.";
    return {word: "Spare", what: "This member has no key groups", why: `Other members have the ${counted(of, "key group")} of ${app}. ${next}`};
  }
  if (restoring.length) {
    return {
      word: "Restoring", what: "This member reads the logs of key groups",
      why: `It restores ${count(restoring.length)} of its ${counted(keyGroups.length, "key group")}, and has read ${origins(restoring) || "nothing yet"}. Their results wait until then.`,
    };
  }
  if (paused) {
    return {
      word: "Paused", what: "The sources of this member wait for a key group",
      why: "They read on when it has taken what they have sent. It may be that of another member. If this lasts, look for the key group with the highest lag.",
    };
  }
}

// share says how far the word of a member goes.
export function share({app, of, keyGroups}) {
  if (keyGroups.length === of) return `This member has all key groups of ${app}.`;
  return `This member has ${count(keyGroups.length)} of the ${counted(of, "key group")} of ${app}, and this page is only about these.`;
}

// origins says where the state of key groups has come from.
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
    name: "Last step", value: lastStepAt ? `${run.since(lastStepAt)} ago` : none, line: run.history.commitAge, floor: 30,
    note: lastStepAt ? `took ${nanos(lastStepNanos)}; ${counted(steps, "step")}` : "none yet",
  };
}

export function keyGroups(run) {
  const {name, keyGroups} = run.member, from = origins(keyGroups), amount = n => n > 0 ? bytes(n) : none;
  if (!keyGroups.length) return;
  return section("groups", "Key groups", from && `restored with ${from}`, html`${table(keyGroups,
    ["key group", "", group => html`<b>${group.group}</b>${group.restoring && " restoring"}`],
    ["lag", "number", group => group.restoring ? none : nanos(group.lagNanos)],
    ["log", "number", group => group.restoring ? none : bytes(group.logBytes)],
    ["from disk", "number", group => amount(group.local)],
    ["from network", "number", group => amount(group.restored)])}
  <p class="after soft">Lag is the age of the oldest record that waits. The next owner must read the log.</p>
  <p class="one-line soft" title="${name}">In Kafka, this member is ${name}.</p>`);
}

export function standbys(run) {
  const {standbys} = run.member;
  if (!standbys.length) return;
  return section("standbys", "Standbys", "copies of other members' key groups, on the local disk", table(standbys,
    ["key group", "", standby => html`<b>${standby.group}</b>`],
    ["copy", "", standby => standby.current ? html`<span class="soft">follows the log</span>` : "being made"],
    // Nobody knows the end of a log before its first fetch.
    ["records behind", "number", standby => standby.current || standby.behind > 0 ? count(standby.behind) : none]));
}

// stages stands in place of the graph.
export function stages(run) {
  if (!run.stages.length || !run.member.keyGroups.some(group => !group.restoring)) return;
  const rows = run.stages.map((stage, i) => ({...stage, i}));
  return section("stages", "Stages", "Wait is how long the last records were on their way to a stage, in the slowest key group.", table(rows,
    ["stage", "long", stage => stageCell(run, stage)],
    ["elements", "number", stage => stage.elements > 0 ? rate(stage.perSecond) : none],
    ["busy", "number busy", stage => html`<div class="meter"><b class="wide-only"><i style="width:${100 * stage.busiest}%"></i></b><span>${percent(stage.busiest)}</span></div>`],
    ["wait", "number", stage => stage.waitNanos > 0 ? nanos(stage.waitNanos) : none],
    [run.endless ? "behind" : "watermark", "number", stage => run.position(stage.watermark)],
    ["tasks at work", "number wide-only", stage => count(stage.tasks - stage.ended)]));
}

function stageCell(run, {transforms, i}) {
  const [name, ...rest] = new Set((transforms ?? []).map(shortName)), [level, note] = remark(run, i);
  return html`<p id="stage${i}"><b>${name}</b><span class="soft">${rest.length > 0 && `, then ${rest.join(", ")}`}</span></p>
    <p class="remark ${level}">${level in marks && `${marks[level]} `}${note}</p>`;
}
