// A process of the runner on Kafka. Its report has key groups and steps, and no findings, edges, rates or checkpoints.

import {bytes, count, counted, nanos, none, shortName, sum} from "./format.js";
import {html, section, table} from "./html.js";

// The runner judges nothing, so the sentence never says that all is well. It has no number: a screen reader says each change.
export function memberHeadline(run) {
  const {app, of, waits, paused, keyGroups} = run.member, restoring = keyGroups.filter(group => group.restoring);
  if (waits) {
    return {
      level: "watch", word: "Waiting", what: "This member cannot join yet", why: `It waits, since ${waits}.`,
      todo: ["If this is an upgrade, stop the members of the old version.", "If this is another program, give it another `-app`."],
    };
  }
  if (run.state === "starting") return {word: "Starting", what: `This member joins ${app}`, why: "It has no key groups yet."};
  if (!keyGroups.length) {
    return {word: "Spare", what: "This member has no key groups", why: `Other members have the ${counted(of, "key group")} of ${app}. It may get some when they leave.`};
  }
  if (restoring.length) {
    return {
      word: "Restoring", what: "This member reads the logs of key groups",
      why: `It restores ${count(restoring.length)} of its ${counted(keyGroups.length, "key group")}, and has read ${bytes(sum(restoring.map(group => group.restored)))}. Their results wait until then.`,
    };
  }
  if (paused) {
    return {
      word: "Paused", what: "The sources of this member wait for a key group",
      why: "They read on when it has taken what they have sent. It may be that of another member. If this lasts, look for the key group with the highest lag.",
    };
  }
  return {
    word: "Running", what: `This member shares the work of ${app}`,
    why: `It has ${count(keyGroups.length)} of ${counted(of, "key group")}. This page is only about these, and this runner does not look for what is wrong.`,
  };
}

export function keyGroupsFigure(run) {
  const {keyGroups, of} = run.member, open = keyGroups.filter(group => !group.restoring);
  const note = open.length < keyGroups.length ? `${count(keyGroups.length - open.length)} being restored`
    : open.length ? `lag at most ${nanos(Math.max(...open.map(group => group.lagNanos)))}` : "none here";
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
  const {name, keyGroups} = run.member;
  if (!keyGroups.length) return;
  return section("groups", "Key groups", "", html`${table(keyGroups,
    ["key group", "", group => html`<b>${group.group}</b>`],
    ["state", "long", group => group.restoring ? `restoring, ${bytes(group.restored)} read` : html`<span class="soft">open</span>`],
    ["lag", "number", group => group.restoring ? none : nanos(group.lagNanos)],
    ["log", "number", group => group.restoring ? none : bytes(group.logBytes)])}
  <p class="after soft">Lag is the age of the oldest record that waits. The next owner must read the log.</p>
  <p class="one-line soft" title="${name}">In Kafka, this member is ${name}.</p>`);
}

// stages stands in place of the graph.
export function stages(run) {
  if (!run.stages.length || !run.member.keyGroups.length) return;
  return section("stages", "Stages", "", table(run.stages,
    ["stage", "long", stage => [...new Set((stage.transforms ?? []).map(shortName))].join(", ")],
    ["tasks at work", "number", stage => count(stage.tasks - stage.ended)],
    [run.endless ? "behind" : "watermark", "number", stage => run.position(stage.watermark)]));
}
