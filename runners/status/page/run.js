// A Run wraps one server event, with helpers shared by the parts of the page. It derives no diagnostics:
// those, stalled watermarks and silent splits all come from the runner.

import {foldStages} from "./fold.js";
import {clock, duration, marks, none, roughly, second, timeOf} from "./format.js";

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
    if (this.sql) foldStages(this);
    // The statements of a script cover all results of the job. Go code may have other sinks, or receive a query's result.
    const outputs = this.sql?.statements.map(statement => statement.output) ?? [];
    this.isScript = outputs.length > 0 && outputs.every(Boolean) && this.sinks.every(sink => this.sql.titles?.[sink.name]);
    this.upgrades = view.upgrades;
    this.program = view.program;
    this.history = view.history;
    this.splitCounts = view.splits ?? [];
    this.progress = view.progress;
    this.complete = this.eventTime(view.complete);
    this.lastCommit = view.lastCommit;
    this.now = timeOf(view.history.now);
    this.gone = gone;
    this.ended = ["finished", "stopped", "failed"].includes(this.state);
    if (this.state !== "running") this.#rest();
    // A portable runner reports only counts. Flink's REST API adds watermarks, checkpoints and restarts.
    this.countsOnly = !view.report.now && !this.stages.length;
    this.showsLag = this.endless && !this.countsOnly;
    this.checkpointed = this.checkpoints.everyNanos > 0 || this.checkpoints.taken > 0 || this.commits.length > 0;
    if (this.isScript) this.holds = this.#distinctHolds(outputs);
    // Default to the last window hold, so that the selection is stable while the job is healthy.
    this.hold = this.holds.find(hold => hold.name === picked) ?? this.holds.find(hold => hold.stands)
      ?? this.holds.findLast(hold => hold.links[0].kind === "window") ?? this.holds.at(-1);
    // A stall is never shown as more severe than the worst diagnostic.
    this.mild = this.state === "running" && !gone && !this.findings.some(finding => finding.level === "wrong");
    this.standsMark = this.mild ? marks.watch : marks.wrong;
  }

  // The results of tables wait for no window, so their holds say nothing until they stall, and then repeat one cause for
  // each operator. Keep one stalled hold per cause, preferably that of an output.
  #distinctHolds(outputs) {
    const causeOf = hold => `${hold.links.at(-1).kind} ${hold.links.at(-1).name}`;
    const isWindow = hold => hold.links[0].kind === "window";
    const stalled = this.holds.filter(hold => hold.stands && !isWindow(hold));
    const candidates = [...stalled.filter(hold => hold.name === hold.links.at(-1).name), ...stalled.filter(hold => outputs.includes(hold.name)), ...stalled];
    return this.holds.filter(hold => isWindow(hold) || hold === candidates.find(other => causeOf(other) === causeOf(hold)));
  }

  // Clear the rates, which the report of an ended attempt still contains.
  #rest() {
    const splits = this.sources.flatMap(source => source.splits ?? []);
    for (const part of [...this.stages, ...this.edges, ...this.splitCounts, ...splits]) part.perSecond = 0;
    for (const stage of this.stages) stage.busiest = 0;
    this.history.perSecond &&= 0;
  }

  clock(time) {
    return clock(this.eventTime(time), this.now);
  }

  since(time) {
    return roughly(this.now - timeOf(time));
  }

  // eventTime parses a watermark. The epoch stands for a table's initial snapshot; see isSnapshotTime in history.go.
  eventTime(watermark) {
    const time = timeOf(watermark);
    return this.endless && Math.abs(time) < second ? -Infinity : time;
  }

  // position formats a watermark: as its lag behind the clock, or as a time.
  position(watermark) {
    const time = this.eventTime(watermark);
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

  // stageOf returns the index of a transform's stage, or -1.
  stageOf(transform) {
    return this.stages.findIndex(stage => stage.transforms?.includes(transform));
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
