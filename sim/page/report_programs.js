// Draws three strips below a node that is a real program: the lines that it prints, the bytes that
// it sends to other nodes, and the bytes that a power loss could take. The threads of a race
// get rows of their own.
"use strict";

const TRAFFIC_BAR = 4; // in pixels

// For each node, in the order of time.
const printedBy = Array.from({ length: run.nodes }, () => []);
const sentBy = Array.from({ length: run.nodes }, () => []);
for (const [position, isError] of run.printed) {
  const line = lineOf(run.lines[position]);
  printedBy[endpointNames.get(line.who)]?.push({ ...line, isError });
}
for (const [at, from, to, bytes] of run.traffic) sentBy[from].push({ at, to, bytes });

function stripsOf(node) {
  const top = endpointRows[node].bottom + 2;
  const lines = Math.min(Math.floor(chart / 3), 16);
  const size = Math.floor((chart - lines) / 2);
  return {
    prints: { top, size: lines },
    sends: { top: top + lines + 1, size },
    unsynced: { top: top + lines + size + 2, size },
  };
}

// Returns the items from the time `from` on, and before `to`.
function between(items, from, to) {
  const placeOf = (at) => firstWhere(items, (one) => one.at >= at);
  return items.slice(placeOf(from), placeOf(to));
}

// Returns the bytes for each receiver, in the bar that begins at `x`.
function bytesInBar(node, x) {
  const bytes = new Array(run.nodes).fill(0);
  for (const one of between(sentBy[node], timeAt(x), timeAt(x + TRAFFIC_BAR))) {
    bytes[one.to] += one.bytes;
  }
  return bytes;
}

// Like forVisibleStates(), but shows the most of each pixel: a write is often synced within it.
function unsyncedSteps(node) {
  const states = statesOf[node];
  const steps = [];
  forVisibleStates(states, (state, x, end) => {
    const within = between(states, timeAt(x - 0.01), timeAt(x + 1));
    const peak = within.reduce((most, one) => Math.max(most, one.unsynced), 0);
    steps.push({ x, end, bytes: state.unsynced }, { x, end: x + 1, bytes: peak });
  });
  return steps.filter((one) => one.bytes > 0);
}

const sumOf = (numbers) => numbers.reduce((sum, one) => sum + one, 0);
// The scale is logarithmic, because a heartbeat must stay visible beside a snapshot.
const heightOf = (bytes, most, size) => Math.max((size * Math.log1p(bytes)) / Math.log1p(most), 1);

// All nodes have the same scales, so that they can be compared.
function drawPrograms() {
  const bars = sentBy.map((_, node) => {
    const own = [];
    for (let x = left; x < width; x += TRAFFIC_BAR) own.push({ x, bytes: bytesInBar(node, x) });
    return own.filter((bar) => sumOf(bar.bytes) > 0);
  });
  const steps = statesOf.map((_, node) => unsyncedSteps(node));
  const mostSent = bars.flat().reduce((most, bar) => Math.max(most, sumOf(bar.bytes)), 0);
  const mostUnsynced = steps.flat().reduce((most, one) => Math.max(most, one.bytes), 0);
  for (let node = 0; node < run.nodes; ++node) {
    const { prints, sends, unsynced } = stripsOf(node);
    for (const { top, size } of [sends, unsynced]) {
      box(left, top + size, width, 1, colour("line"), null, 0);
    }
    drawPrinted(between(printedBy[node], view.from, view.to), prints);
    for (const { x, bytes } of bars[node]) {
      const sum = sumOf(bytes);
      let y = sends.top + sends.size;
      bytes.forEach((count, to) => {
        const part = (heightOf(sum, mostSent, sends.size - 1) * count) / sum;
        y -= part;
        box(x, y, TRAFFIC_BAR - 1, part, colour(`named-${to % 8}`), null, 0);
      });
    }
    for (const { x, end, bytes } of steps[node]) {
      const tall = heightOf(bytes, mostUnsynced, unsynced.size - 1);
      box(x, unsynced.top + unsynced.size - tall, end - x, tall, colour("log-edge"), null, 0);
    }
  }
}

// A bar is a delay, and a mark is where the other thread gets meanwhile.
function drawThreads() {
  for (const [at, length, name, where] of run.threads) {
    const top = threadTops.get(name);
    const x = xOf(at);
    const end = Math.max(xOf(at + length), x + 3);
    box(left, top + ROW - 3, width, 1, colour("line"), null, 0);
    box(x, top + 2, end - x, ROW - 7, colour(length ? "fault" : "bad"), null, 0);
    const text = where ? `${length ? "waits in" : "gets to"} ${where}` : "gets ahead";
    const size = pen.measureText(text).width;
    const from = Math.max(x, left);
    const beside = end + 6 + size < width ? end + 6 : from - 6 - size;
    const isInside = beside < left;
    pen.fillStyle = isInside ? "#000" : colour("soft");
    pen.fillText(text, isInside ? from + 6 : beside, top + ROW / 2 - 1);
  }
}

// Draws a mark for each line, and its text where there is room.
function drawPrinted(lines, { top, size }) {
  pen.save();
  pen.font = "10px system-ui, 'DejaVu Sans', sans-serif";
  lines.forEach((line, i) => {
    const x = xOf(line.at);
    if (!line.isError) box(x, top + 2, 1, size - 3, colour("off"), null, 0);
    const end = i + 1 < lines.length ? xOf(lines[i + 1].at) : width;
    if (end - x < 80) return;
    pen.save();
    pen.beginPath();
    pen.rect(x, top, end - x - 6, size);
    pen.clip();
    pen.fillStyle = colour(line.isError ? "bad" : "soft");
    // After their mark, most lines begin with a time, which the axis shows too.
    const text = line.text.slice(2, 300).replace(/^([^\s\d]*\d\S* +)+/, "");
    pen.fillText(text, x + 5, top + size / 2 + 1);
    pen.restore();
  });
  for (const line of lines) {
    if (line.isError) box(xOf(line.at), top, 2, size, colour("bad"), null, 0);
  }
  pen.restore();
}

// Like thingAt(), for the strips of a node.
function programThingAt(node, x, y) {
  const { prints, sends, unsynced } = stripsOf(node);
  const name = nameOf(node);
  const id = `${name}@${Math.max(Math.round(timeAt(x)), 0)}`;
  const bytesText = (bytes) => `${bytes.toLocaleString("en")} bytes`;
  if (y < prints.top) return null;
  if (y < sends.top) {
    const lines = between(printedBy[node], timeAt(x - 3), timeAt(x + 3));
    const line = lines.find((one) => one.isError) ?? lines[0];
    const more = lines.length > 1 ? `\nand ${lines.length - 1} more` : "";
    return line && { id: `e${line.event}`, text: `${name} ${line.text.slice(0, 300)}${more}` };
  }
  if (y < unsynced.top) {
    const parts = bytesInBar(node, x - ((x - left) % TRAFFIC_BAR)).flatMap((bytes, to) =>
      bytes ? `${bytesText(bytes)} to ${nameOf(to)}` : [],
    );
    return { id, text: `${name} sends ${parts.join(", ") || "nothing to other nodes"}` };
  }
  const here = unsyncedSteps(node).filter((one) => one.x <= x + 1 && one.end >= x - 1);
  const bytes = Math.max(0, ...here.map((one) => one.bytes));
  return { id, text: `${name} has not synced ${bytesText(bytes)}` };
}

// `key` makes one entry of the legend.
function programLegend(key) {
  return [
    "Below each node, with bytes on a logarithmic scale: ",
    key("off", "prints a line"),
    key("bad", "prints an error"),
    ...sentBy.map((_, to) => key(`named-${to % 8}`, `sends to ${nameOf(to)}`)),
    key("log-edge", "not synced"),
  ];
}

chartKind = {
  squeezedHeight: CHART_MIN,
  draw() {
    drawPrograms();
    drawThreads();
  },
  label(node, write) {
    for (const [name, { top, size }] of Object.entries(stripsOf(node))) write(name, top + size / 2);
    if (node > 0) return;
    for (const [name, top] of threadTops) write(name.split(" (")[0], top + ROW / 2 - 1);
  },
  legend: programLegend,
  thingAt: programThingAt,
};
