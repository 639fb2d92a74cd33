// One operator of SQL may run as several stages, as a table's sink does. The page shows those as one stage.

import {sum, timeOf} from "./format.js";

// foldStages merges the stages of each operator in place, and renumbers all references to stages.
export function foldStages(run) {
  const groups = [], groupOf = [];
  run.stages.forEach((stage, i) => {
    const earlier = predecessor(run, i);
    groupOf[i] = earlier >= 0 ? groupOf[earlier] : groups.push([]) - 1;
    groups[groupOf[i]].push(stage);
  });

  const renumber = item => ({...item, stage: groupOf[item.stage] ?? -1});
  run.stages = groups.map(merge);
  run.edges = run.edges.map(edge => ({...edge, from: groupOf[edge.from], to: groupOf[edge.to]})).filter(isDistinct);
  run.findings = run.findings.map(renumber);
  run.holds = run.holds.map(hold => ({...hold, links: hold.links.map(renumber)}));
}

const isDistinct = ({from, to}, i, edges) => from !== to && i === edges.findIndex(edge => edge.from === from && edge.to === to);

// predecessor returns an earlier stage of the same operator, which feeds stage i or has the same inputs, or else -1.
function predecessor(run, i) {
  const titleOf = stage => run.sql.titles?.[stage.transforms?.[0]];
  const isSource = stage => run.sources.some(source => source.name === stage.transforms?.[0]);
  const stage = run.stages[i], title = titleOf(stage);
  if (!title || isSource(stage)) return -1;

  // A table that is both read and written has one title, so only edges can tell which stages continue its source. A Kafka
  // worker reports no edges.
  const inputsOf = k => run.edges.filter(edge => edge.to === k).map(edge => edge.from).join();
  const isNeighbour = k => run.member ? !isSource(run.stages[k]) : [String(k), inputsOf(k)].includes(inputsOf(i));
  return run.stages.findIndex((other, k) => k < i && titleOf(other) === title && isNeighbour(k));
}

// merge keeps the input rate of the first stage, and the worst of the other measurements.
function merge(stages) {
  const total = field => sum(stages.map(stage => stage[field] ?? 0));
  const first = field => stages.find(stage => stage[field])?.[field];
  const slowest = stages.reduce((a, b) => timeOf(b.watermark) < timeOf(a.watermark) ? b : a);
  return {
    ...stages[0],
    transforms: stages.flatMap(stage => stage.transforms ?? []),
    watermark: slowest.watermark,
    busiest: Math.max(...stages.map(stage => stage.busiest)),
    tasks: total("tasks"), ended: total("ended"), blocked: total("blocked"),
    queued: total("queued"), stateBytes: total("stateBytes"), waitNanos: total("waitNanos"),
    limits: first("limits"), hotKey: first("hotKey"), calls: first("calls"),
  };
}
