// Layout of the graph's boxes and edges. The result has:
//   boxes:  for each stage x, y, width, height, and inputs: its incoming edges, each with the y of its endpoint
//   paths:  for each edge its SVG path
//   height, and form: the CSS classes of the graph

const boxHeight = 110, sinkHeight = 25, columnGap = 118, rowGap = 22, inputHeight = 40, labelWidth = 88;

// sinks has the number of sinks of each stage. Stages are laid out in columns if these fit, and otherwise stacked.
export function layout(sinks, edges, width) {
  const columnOf = sinks.map(() => 0);
  for (const edge of [...edges].sort((a, b) => a.from - b.from)) {
    columnOf[edge.to] = Math.max(columnOf[edge.to], columnOf[edge.from] + 1);
  }
  const count = Math.max(...columnOf) + 1;
  const boxWidth = Math.min(290, Math.floor((width - columnGap * (count - 1)) / count));
  if (boxWidth < 215) return onRail(sinks, edges, width);
  const step = count > 1 ? Math.min(boxWidth + 2.5 * columnGap, (width - boxWidth) / (count - 1)) : 0;
  return inColumns(sinks, edges, columnOf, boxWidth, step);
}

// An edge gets a dummy node in each column that it crosses, so that it avoids the boxes. A node's y is its centre.
function inColumns(sinks, edges, columnOf, width, step) {
  const nodes = sinks.map((n, i) => ({
    column: columnOf[i], neighbours: [],
    height: Math.max(boxHeight + sinkHeight * n, inputHeight * edges.filter(edge => edge.to === i).length),
  }));
  const stages = [...nodes];
  const routes = edges.map(edge => {
    const passed = [];
    for (let column = columnOf[edge.from] + 1; column < columnOf[edge.to]; column++) passed.push({column, height: 12, neighbours: []});
    nodes.push(...passed);
    const way = [stages[edge.from], ...passed, stages[edge.to]];
    for (let i = 1; i < way.length; i++) {
      way[i].neighbours.push(way[i - 1]);
      way[i - 1].neighbours.push(way[i]);
    }
    return {edge, way};
  });
  arrange(nodes);
  for (const node of nodes) node.x = Math.round(node.column * step);
  const boxes = stages.map((node, i) => {
    const inputs = routes.filter(route => route.edge.to === i).sort((a, b) => a.way.at(-2).y - b.way.at(-2).y);
    inputs.forEach((route, k) => route.y = Math.round(node.y + (k - (inputs.length - 1) / 2) * inputHeight));
    return {x: node.x, y: node.y - node.height / 2, width, height: node.height, inputs};
  });
  const height = Math.max(...nodes.map(node => node.y + node.height / 2)) + 4;
  return {boxes, paths: routes.map(route => ({edge: route.edge, path: curve(route, width)})), height, form: ""};
}

// arrange moves each node towards its neighbours, in alternating sweeps. The first rounds may reorder a column.
function arrange(nodes) {
  const columns = [];
  for (const node of nodes) (columns[node.column] ??= []).push(node);
  for (const column of columns) {
    column.forEach((node, i) => node.wish = i * 150);
    pack(column);
  }
  for (let round = 0; round < 24; round++) {
    for (const column of round % 2 ? columns : [...columns].reverse()) {
      for (const node of column) node.wish = node.neighbours.length ? mean(node.neighbours.map(other => other.y)) : node.y;
      if (round < 12) column.sort((a, b) => a.wish - b.wish);
      pack(column);
    }
  }
  const top = Math.min(...nodes.map(node => node.y - node.height / 2));
  for (const node of nodes) node.y = Math.round(node.y - top);
}

const mean = numbers => numbers.reduce((a, b) => a + b) / numbers.length;

// pack keeps the order of a column, and puts each node as near to its preferred position as the others allow.
function pack(column) {
  let free = 0;
  for (const node of column) {
    node.y = Math.max(node.wish, free + node.height / 2);
    free = node.y + node.height / 2 + rowGap;
  }
  const shift = mean(column.map(node => node.wish - node.y));
  for (const node of column) node.y += shift;
}

function curve({way, y: arrival}, boxWidth) {
  let x = way[0].x + boxWidth, y = way[0].y, path = `M${x},${y}`;
  for (const node of way.slice(1)) {
    const last = node === way.at(-1), nextY = last ? arrival : node.y, straight = node.x - labelWidth, middle = (x + straight) / 2;
    x = last ? node.x : node.x + boxWidth;
    path += `C${middle},${y} ${middle},${nextY} ${straight},${nextY}H${x}`;
    y = nextY;
  }
  return path;
}

// onRail stacks the boxes, with a lane on their left for each stage's outgoing edges. If the width allows, a stage is one row.
function onRail(sinks, edges, width) {
  const rows = width >= 640, takenUntil = [];
  const laneOf = sinks.map((_, i) => {
    const end = Math.max(i, ...edges.filter(edge => edge.from === i).map(edge => edge.to));
    let lane = 0;
    while (takenUntil[lane] > i) lane++;
    if (end > i) takenUntil[lane] = end;
    return lane;
  });
  const laneWidth = Math.min(11, width / 4 / Math.max(1, takenUntil.length)), left = 14 + laneWidth * takenUntil.length;
  let y = 0;
  const boxes = sinks.map((n, i) => {
    const inputs = edges.filter(edge => edge.to === i).map((edge, k) => ({edge, y: y + (rows ? 17 : 36) + 18 * k}));
    const height = rows ? 16 + Math.max(40, 18 * inputs.length, 20 + 19 * n) : boxHeight + sinkHeight * n + 18 * inputs.length;
    const box = {x: left, y, width: width - left, height, inputs};
    y += height + (rows ? 7 : 12);
    return box;
  });
  const paths = boxes.flatMap(box => box.inputs.map(({edge, y: to}) => {
    const x = left - 12 - laneWidth * laneOf[edge.from], from = boxes[edge.from].y + boxes[edge.from].height - 12;
    return {edge, path: `M${left},${from}H${x + 6}Q${x},${from} ${x},${from + 6}V${to - 6}Q${x},${to} ${x + 6},${to}H${left}`};
  }));
  return {boxes, paths, height: y, form: rows ? "rail rows" : "rail"};
}
