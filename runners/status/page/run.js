// A Run wraps one server event, with helpers shared by the parts of the page. It derives no diagnostics:
// those, stalled watermarks and silent splits all come from the runner.

import {clock, duration, marks, none, roughly, timeOf} from "./format.js";

const lists = ["stages", "edges", "sources", "groupings", "sinks", "windowless", "guarantees", "findings", "holds",
  "commits", "lastDropped", "failures", "tables", "partial", "unverified", "unmet"];
const series = ["age", "behind", "computedBehind", "progress", "keyGroups", "mostBehind", "commitAge", "checkpoint", "read", "dropped", "restarts"];

export class Run {
  // picked is the name of the hold that the viewer chose. gone is true if server events have stopped arriving.
  constructor(view, picked, gone) {
    Object.assign(this, view.report);
    for (const name of lists) this[name] ??= [];
    for (const name of series) view.history[name] ??= [];
    this.holds = this.holds.filter(hold => hold.links?.length);
    if (this.member) this.member = {keyGroups: [], standbys: [], ...this.member};
    this.upgrades = view.upgrades;
    this.program = view.program;
    this.history = view.history;
    this.splitCounts = view.splits ?? [];
    this.progress = view.progress;
    this.complete = timeOf(view.complete);
    this.lastCommit = view.lastCommit;
    this.now = timeOf(view.history.now);
    this.gone = gone;
    this.ended = ["finished", "stopped", "failed"].includes(this.state);
    if (this.state !== "running") this.#rest();
    // A portable runner reports only counts. Flink's REST API adds watermarks, checkpoints and restarts.
    this.countsOnly = !view.report.now && !this.stages.length;
    this.showsLag = this.endless && !this.countsOnly;
    this.checkpointed = this.checkpoints.everyNanos > 0 || this.checkpoints.taken > 0 || this.commits.length > 0;
    // Default to the last window hold, so that the selection is stable while the job is healthy.
    this.hold = this.holds.find(hold => hold.name === picked) ?? this.holds.find(hold => hold.stands)
      ?? this.holds.findLast(hold => hold.links[0].kind === "window") ?? this.holds.at(-1);
    // A stall is never shown as more severe than the worst diagnostic.
    this.mild = this.state === "running" && !gone && !this.findings.some(finding => finding.level === "wrong");
    this.standsMark = this.mild ? marks.watch : marks.wrong;
  }

  // Clear the rates, which the report of an ended attempt still contains.
  #rest() {
    const splits = this.sources.flatMap(source => source.splits ?? []);
    for (const part of [...this.stages, ...this.edges, ...this.splitCounts, ...splits]) part.perSecond = 0;
    for (const stage of this.stages) stage.busiest = 0;
    this.history.perSecond &&= 0;
  }

  clock(time) {
    return clock(timeOf(time), this.now);
  }

  since(time) {
    return roughly(this.now - timeOf(time));
  }

  // position formats a watermark: as its lag behind the clock, or as a time.
  position(watermark) {
    const time = timeOf(watermark);
    if (time === Infinity) return "ended";
    if (time === -Infinity || this.countsOnly && time === 0) return none;
    return this.showsLag ? duration(this.now - time) : clock(time, this.now);
  }

  // span describes the period that the history covers.
  get span() {
    const span = this.now - timeOf(this.history.since);
    return span > 3540e3 ? "the hour" : roughly(span);
  }

  // finding returns the most severe diagnostic of these kinds.
  finding(...kinds) {
    return this.findings.find(finding => kinds.includes(finding.kind));
  }

  commitOf(sink) {
    return this.commits.find(commit => commit.sink === sink);
  }

  // holdOf returns the watermark hold of a stage's own results, or else that of the nearest downstream stage with one.
  holdOf(stage) {
    const reached = new Set([stage]);
    for (const i of reached) {
      const own = this.holds.find(hold => this.stages[i]?.transforms?.includes(hold.name) || hold.links[0].stage === i);
      if (own) return own;
      for (const edge of this.edges) if (edge.from === i) reached.add(edge.to);
    }
  }
}
