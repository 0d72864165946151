// Draws the picture on the canvas. Everything that is visible is drawn again after each change.
"use strict";

let colours = {}; // the colours that were used so far, by their names
// Returns a colour of the page's style, such as "leader".
function colour(name) {
  colours[name] ??= getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim();
  return colours[name];
}

let isDrawing = false;
// Draws the picture again, and stores the view (what the user looks at) in the URL. Every function
// that changes the view must call this function afterwards.
function changed() {
  clampView();
  keepUrl();
  if (isDrawing) return;
  isDrawing = true;
  requestAnimationFrame(() => {
    isDrawing = false;
    draw();
  });
}

function resize() {
  const box = byId("picture");
  const scale = devicePixelRatio || 1;
  width = box.clientWidth;
  height = box.clientHeight;
  canvas.width = width * scale;
  canvas.height = height * scale;
  canvas.style.width = `${width}px`;
  canvas.style.height = `${height}px`;
  chart = CHART_MIN;
  gap = 24;
  const free = Math.floor((height - placeRows()) / run.nodes);
  if (free < 0) gap = Math.max(gap + free, 12);
  chart = Math.max(chart + Math.min(free + 24 - gap, 50), chartKind.squeezedHeight);
  contentHeight = placeRows();
  // The canvas is only as large as the visible part of the picture. If the rows need more space
  // than that, the empty element `below` makes the picture scroll.
  byId("below").style.height = `${Math.max(contentHeight - height, 0)}px`;
  draw();
}

function draw() {
  const scale = devicePixelRatio || 1;
  pen.setTransform(scale, 0, 0, scale, 0, 0);
  pen.clearRect(0, 0, width, height);
  pen.translate(0, -byId("picture").scrollTop);
  pen.font = "12px system-ui, 'Segoe UI', Roboto, 'DejaVu Sans', sans-serif";
  pen.textBaseline = "middle";
  drawFaultedRows();
  drawOutage();
  chartKind.draw();
  drawMessages();
  for (let node = 0; node < run.nodes; ++node) drawRoles(node);
  for (let client = run.nodes; client <= localClients; ++client) drawOperations(client);
  drawSelectedOperation();
  drawMessageLabels();
  drawFaults();
  drawMoments();
  drawCulpritLabels();
  drawMarks();
  document.dispatchEvent(new Event("draw")); // the debugger adds its own marks here
  drawNames();
  drawAxis();
}

function box(x, y, boxWidth, boxHeight, fill, edge = null, radius = 3) {
  if (!radius && !edge) {
    // Browsers draw plain rectangles much faster than other shapes.
    pen.fillStyle = fill;
    pen.fillRect(x, y, boxWidth, boxHeight);
    return;
  }
  pen.beginPath();
  pen.roundRect(x, y, boxWidth, boxHeight, radius);
  pen.fillStyle = fill;
  pen.fill();
  if (!edge) return;
  pen.strokeStyle = edge;
  pen.stroke();
}

const textWidths = new Map(); // the widths of the texts that were measured so far, in pixels
function widthOf(text) {
  if (!textWidths.has(text)) textWidths.set(text, pen.measureText(text).width);
  return textWidths.get(text);
}

// Writes the first of the texts that fits between `x` and `end`, or nothing if all are too long.
// Returns where the text ends, or undefined if nothing was written.
function label(texts, x, end, y, ink) {
  const begin = Math.max(x, left) + 6;
  const room = Math.min(end, width) - begin - 3;
  const text = room < 8 ? undefined : texts.find((one) => widthOf(one) <= room);
  if (text === undefined) return undefined;
  pen.fillStyle = ink;
  pen.fillText(text, begin, y);
  return begin + widthOf(text);
}

function drawFaultedRows() {
  pen.fillStyle = colour("fault");
  for (const fault of faults) {
    const x = xOf(fault.begin);
    const end = Math.max(xOf(fault.end), x + 2);
    if (end < left || x > width) continue;
    pen.globalAlpha = 0.1;
    for (let node = 0; node < run.nodes; ++node) {
      if (!((fault.hosts >> node) & 1)) continue;
      pen.fillRect(x, endpointRows[node].top - 6, end - x, BAND + chart + gap - 6);
    }
  }
  pen.globalAlpha = 1;
}

// Shades the rows of the clients during the longest time without service.
function drawOutage() {
  if (!outages.length) return;
  const x = xOf(outages[0].begin);
  const end = Math.max(xOf(outages[0].end), x + 2);
  const { top } = endpointRows[run.nodes];
  pen.globalAlpha = 0.2;
  box(x, top - OUTAGE, end - x, contentHeight - top + OUTAGE, colour("unsure"), null, 0);
  pen.globalAlpha = 1;
  const { length } = outages[0];
  label([`${length} without service`, length], x, end, top - OUTAGE / 2, colour("ink"));
}

// Rings the steps that the story marks.
function drawMarks() {
  pen.strokeStyle = colour("bad");
  pen.lineWidth = 2.5;
  for (const { at, who } of [...marks.keys()].map(lineOf)) {
    const row = endpointRows[endpointNames.get(who) ?? localClients];
    pen.beginPath();
    pen.arc(xOf(at), row.top + 9, 7, 0, 2 * Math.PI);
    pen.stroke();
  }
  pen.lineWidth = 1;
}

function drawFaults() {
  for (const row of faultRows.keys()) {
    // Labels can be longer than their faults, so they may use the space up to the next fault.
    const inRow = faults.filter((fault) => fault.row === row);
    inRow.forEach((fault, i) => {
      const x = xOf(fault.begin);
      const end = Math.max(xOf(fault.end), x + 4);
      const y = AXIS + 6 + row * 20;
      const next = i + 1 < inRow.length ? xOf(inRow[i + 1].begin) : width;
      fault.labelEnd = undefined; // a click on the label selects the fault, too
      if (end < left || x > width) return;
      pen.globalAlpha = 0.3;
      box(x, y, end - x, 16, colour("fault"));
      pen.globalAlpha = 1;
      box(x, y, 3, 16, colour("fault"), null, 1);
      if (next - Math.max(x, left) < 30) return; // there is no room for a label
      const words = fault.text.split(" ");
      const texts = words.map(
        (_, i) => `${words.slice(0, words.length - i).join(" ")}${i ? " ..." : ""}`,
      );
      fault.labelEnd = label(texts, x, next, y + 8, colour("ink"));
    });
  }
}

// Calls `use(state, x, end)` for each visible state of a node. If several states begin within one
// pixel, only the last of them is used. The final state reaches to the edge of the picture, because
// it would otherwise be invisible if it began in the last event of the run.
function forVisibleStates(states, use) {
  let i = Math.max(firstWhere(states, (state) => state.at > view.from) - 1, 0);
  while (i < states.length) {
    const x = xOf(states[i].at);
    if (x > width) return;
    const nextPixel = timeAt(x + 1);
    let next = i + 1;
    if (states[next]?.at < nextPixel) next = firstWhere(states, (state) => state.at >= nextPixel);
    const end = next < states.length ? xOf(states[next].at) : width;
    use(states[next - 1], Math.max(x, left), Math.min(end, width));
    i = next;
  }
}

// A frozen node keeps its role and its log, but they mean nothing any more. So hatching covers both.
function drawFrozen(x, end, y) {
  const tall = BAND + 5 + chart;
  pen.save();
  pen.beginPath();
  pen.rect(x, y, end - x, tall);
  pen.clip();
  pen.globalAlpha = 0.75;
  box(x, y, end - x, tall, colour("frozen"), null, 0);
  pen.globalAlpha = 1;
  box(x, y, end - x, BAND, colour("frozen"), null, 0);
  pen.strokeStyle = colour("frozen-edge");
  pen.beginPath();
  for (let foot = x - tall; foot < end; foot += 9) {
    pen.moveTo(foot, y + tall);
    pen.lineTo(foot + tall, y);
  }
  pen.stroke();
  const text = ["frozen until the end of the run", "frozen"].find(
    (one) => widthOf(one) + 9 <= end - x,
  );
  if (text) {
    box(x + 2, y + 2, widthOf(text) + 8, BAND - 4, colour("frozen"));
    label([text], x, end, y + BAND / 2, colour("ink"));
  }
  pen.restore();
}

function drawRoles(node) {
  const y = endpointRows[node].top;
  let bar = null;
  const finish = () => {
    if (!bar || bar.end <= left) return;
    const { state, x, end } = bar;
    const isUp = state.power === POWER_UP;
    if (state.power === POWER_DOWN) {
      pen.setLineDash([3, 3]);
      box(x + 0.5, y + 0.5, Math.max(end - x - 1, 0), BAND - 1, colour("card"), colour("off"));
      pen.setLineDash([]);
      label(["down"], x, end, y + BAND / 2, colour("soft"));
      return;
    }
    if (state.power === POWER_FROZEN) return drawFrozen(x, end, y);
    const fill = colour(ROLE_COLOURS[state.role]);
    pen.globalAlpha = isUp ? 1 : 0.4;
    box(x, y, Math.max(end - x - 0.5, 0.7), BAND, fill, null, end - x > 6 ? 3 : 0);
    pen.globalAlpha = 1;
    const ink = state.role === 3 && isUp ? colour("leader-ink") : colour("ink");
    const what = isUp ? ROLES[state.role] : `${POWERS[state.power]}, ${ROLES[state.role]}`;
    const term = `term ${state.term}`;
    const texts = run.has_log ? [`${what} · ${term}`, term, `${state.term}`] : [what];
    label(texts, x, end, y + BAND / 2, ink);
  };
  forVisibleStates(statesOf[node], (state, x, end) => {
    if (
      bar &&
      bar.state.power === state.power &&
      bar.state.role === state.role &&
      bar.state.term === state.term
    ) {
      bar.end = end;
      return;
    }
    finish();
    bar = { state, x, end };
  });
  finish();
}

let chartRange = { low: 0, high: 1 }; // the log indexes at the bottom and at the top of the charts

// Draws for each node how long its log is, and how much of it is durable, committed and applied.
// All charts have the same scale, so that they can be compared.
function drawCharts() {
  let low = Infinity;
  let high = 0;
  const points = statesOf.map((states) => {
    const own = [];
    forVisibleStates(states, (state, x, end) => {
      own.push({ state, x, end });
      if (state.power === POWER_DOWN) return;
      low = Math.min(low, state.applied, state.durable, state.committed);
      high = Math.max(high, state.last);
    });
    return own;
  });
  if (low > high) low = high;
  chartRange = { low: Math.max(Math.min(low, high - 3) - 1, 0), high: Math.max(high, 1) };
  const size = chartRange.high - chartRange.low;
  points.forEach((own, node) => {
    const floor = endpointRows[node].bottom + 4 + chart;
    // Returns the horizontal parts of a curve. `y` is null in a part in which the node is down.
    const stepsOf = (field) => {
      const steps = [];
      for (const { state, x, end } of own) {
        const y =
          state.power === POWER_DOWN
            ? null
            : Math.round(floor - ((state[field] - chartRange.low) * chart) / size);
        if (steps.length && steps.at(-1).y === y) steps.at(-1).end = end;
        else steps.push({ x, end, y });
      }
      return steps;
    };
    const fill = (field, ink) => {
      pen.fillStyle = ink;
      for (const { x, end, y } of stepsOf(field)) {
        if (y !== null) pen.fillRect(x, y, end - x, floor - y);
      }
    };
    const line = (field, ink, lineWidth) => {
      pen.strokeStyle = ink;
      pen.lineWidth = lineWidth;
      pen.beginPath();
      let isDown = true;
      for (const { x, end, y } of stepsOf(field)) {
        if (y !== null && isDown) pen.moveTo(x, y);
        if (y !== null) pen.lineTo(x, y);
        if (y !== null) pen.lineTo(end, y);
        isDown = y === null;
      }
      pen.stroke();
    };
    fill("last", colour("log"));
    fill("durable", colour("durable"));
    line("committed", colour("committed"), 2);
    line("applied", colour("applied"), 1);
    pen.fillStyle = colour("line");
    pen.fillRect(left, floor, width, 1);
  });
  pen.lineWidth = 1;
}

// Returns where the arrow of a message begins and ends on the canvas.
function arrowOf(message) {
  const from = endpointRows[message.from];
  const to = endpointRows[message.to];
  const isDown = to.top > from.top;
  const isLost = message.fate >= FIRST_LOST_FATE && message.fate !== FATE_IGNORED;
  const x = xOf(message.sent);
  const y = isDown ? from.bottom : from.top;
  const endX = xOf(isLost ? Math.max(message.at, message.sent + usualTime) : message.at);
  const endY = isDown ? to.top : to.bottom;
  if (!isLost) return { x, y, endX, endY };
  // Arrows of lost messages end in the middle of their way.
  return { x, y, endX: (x + endX) / 2, endY: (y + endY) / 2 };
}

// Calls `use` for each message whose arrow can be visible.
function forVisibleMessages(use) {
  const isHidden = KINDS.map((kind) => view.hidden.has(kind.name));
  const first = firstWhere(messages, (message) => message.at + 2 * usualTime >= view.from);
  for (let i = first; i < messages.length && messages[i].at <= view.to + longestTime; ++i) {
    if (messages[i].sent <= view.to && !isHidden[messages[i].kind]) use(messages[i]);
  }
}

// Returns the horizontal length of the arrow of a typical message, in pixels.
const slant = () => (usualTime * (width - left)) / (view.to - view.from);
// Returns true if the arrows of messages are nearly vertical, so that nobody can tell them apart.
// This happens if the picture shows a long period.
const isSteep = () => slant() < 6;

const isFound = (message) => highlighted !== null && message.isBright;
// Returns true if a message is only drawn as a faint upright line, without a head. A few highlighted
// messages are always drawn as real arrows, because the user is looking for them.
const isFaint = (message) => isSteep() && !(isFound(message) && highlighted.size <= ARROWS_MAX);
const ARROWS_MAX = 500;

function drawMessages() {
  // Nearly vertical arrows tell the user little. So they are drawn faintly, and do not hide the
  // rest.
  const opacity = Math.min(0.12 + slant() / 8, 0.95);
  // If the picture shows a long period, it has far more messages than pixels. So between two
  // endpoints, draw an arrow only if it is far enough from the previous one of the same style. The
  // steeper the arrows are, the more of them are visible, and the larger this distance must be, so
  // that drawing them does not take too long.
  const distance = Math.min(Math.max(60 / slant(), 1.5), 6);
  const styleCount = KINDS.length * 4;
  const latest = new Float64Array(endpointRows.length ** 2 * styleCount).fill(-Infinity);
  const arrows = Array.from({ length: styleCount }, () => []);
  forVisibleMessages((message) => {
    const isLost = message.fate >= FIRST_LOST_FATE;
    // If the picture shows a long period, skip the arrows of requests, except for lost and
    // highlighted ones. The bars in the rows of the clients already show when there were requests.
    if (isSteep() && KINDS[message.kind].name === "requests" && !isLost && !isFound(message))
      return;
    const style = (message.kind * 2 + (isLost ? 1 : 0)) * 2 + (message.isBright ? 1 : 0);
    const place = (message.from * endpointRows.length + message.to) * styleCount + style;
    const x = xOf(message.at);
    if (x - latest[place] < distance) return;
    latest[place] = x;
    arrows[style].push(message);
  });
  for (const bright of [0, 1]) {
    KINDS.forEach((kind, number) => {
      for (const lost of [0, 1]) {
        const least = lost ? (isSteep() ? 0.25 : 0.5) : 0;
        const shown = arrows[(number * 2 + lost) * 2 + bright];
        if (!shown.length) continue;
        const standsOut = isFound(shown[0]) && !isFaint(shown[0]);
        pen.globalAlpha = standsOut ? 0.95 : (bright ? 1 : 0.25) * Math.max(opacity, least);
        pen.lineWidth = bright && highlighted ? 1.8 : 1.1;
        pen.strokeStyle = pen.fillStyle = lost ? colour("bad") : colour(kind.colour);
        drawArrows(shown);
      }
    });
  }
  pen.globalAlpha = 1;
  pen.lineWidth = 1;
}

// The labels of arrows in the current picture, as { text, x, y, width }.
let messageLabels = [];

// Writes what a message says next to its arrow, where that covers neither a row nor another label.
// Highlighted messages come first.
function drawMessageLabels() {
  messageLabels = [];
  if (isSteep()) return;
  const visible = [];
  forVisibleMessages((message) => visible.push(message));
  if (visible.length > 200) return;
  const isFree = (x, y, room) =>
    x > left &&
    x + room < width &&
    endpointRows.every((row) => y + 6 < row.top || y - 6 > row.bottom) &&
    messageLabels.every(
      (one) => Math.abs(one.y - y) > 13 || x > one.x + one.width + 24 || x + room + 24 < one.x,
    );
  for (const message of visible.sort((a, b) => b.isBright - a.isBright)) {
    if (visible.length > 50 && !isFound(message)) return;
    const whole = messageText(message);
    const short = whole.split(/:| \(/)[0].slice(0, 30);
    const texts = visible.length <= 24 && whole.length <= 70 ? [whole, short] : [short];
    const { x, y, endX, endY } = arrowOf(message);
    const parts = [0.5, 0.35, 0.65, 0.2, 0.8];
    const spots = parts.map((part) => ({ x: x + (endX - x) * part + 6, y: y + (endY - y) * part }));
    const place = texts
      .flatMap((text) => spots.map((spot) => ({ ...spot, text, width: widthOf(text) })))
      .find((one) => isFree(one.x, one.y, one.width));
    if (!place) continue;
    messageLabels.push(place);
    pen.globalAlpha = 0.8;
    box(place.x - 2, place.y - 7, place.width + 4, 14, colour("card"));
    pen.globalAlpha = 1;
    pen.fillStyle = colour(message.isBright ? "ink" : "soft");
    pen.fillText(place.text, place.x, place.y);
  }
}

// Draws messages that all have the same style.
function drawArrows(shown) {
  if (isFaint(shown[0])) {
    // Browsers draw upright rectangles much faster than lines.
    for (const message of shown) {
      const { x, y, endY } = arrowOf(message);
      pen.fillRect(x, Math.min(y, endY), 1, Math.abs(endY - y));
    }
    return;
  }
  pen.beginPath();
  for (const message of shown) addArrow(message);
  pen.stroke();
}

// Adds the arrow of a message to the current path of the pen.
function addArrow(message) {
  const arrow = arrowOf(message);
  pen.moveTo(arrow.x, arrow.y);
  pen.lineTo(arrow.endX, arrow.endY);
  addHead(arrow, message.fate);
}

// Adds the head of an arrow. Its shape shows what happened to the message: see legend().
function addHead({ x, y, endX, endY }, fate) {
  const length = Math.hypot(endX - x, endY - y) || 1;
  const dx = (endX - x) / length;
  const dy = (endY - y) / length;
  if (fate === FATE_CORRUPTED) return pen.rect(endX - 4, endY - 4, 8, 8);
  if (fate >= FIRST_LOST_FATE) {
    pen.moveTo(endX - 4, endY - 4);
    pen.lineTo(endX + 4, endY + 4);
    pen.moveTo(endX + 4, endY - 4);
    pen.lineTo(endX - 4, endY + 4);
    return;
  }
  if (fate === FATE_LATE) {
    pen.moveTo(endX - dx * 13 + 4, endY - dy * 13);
    pen.arc(endX - dx * 13, endY - dy * 13, 4, 0, 2 * Math.PI);
  }
  for (const back of fate === FATE_DUPLICATE ? [0, 6] : [0]) {
    const tipX = endX - dx * back;
    const tipY = endY - dy * back;
    pen.moveTo(tipX - dx * 7 - dy * 3.5, tipY - dy * 7 + dx * 3.5);
    pen.lineTo(tipX, tipY);
    pen.lineTo(tipX - dx * 7 + dy * 3.5, tipY - dy * 7 - dx * 3.5);
  }
}

// Returns the operations of a client that are in view, as { one, x, end }, the topmost last.
function barsOf(client) {
  return operationsOf[client]
    .filter((one) => endOfOperation(one) >= view.from && one.begin <= view.to)
    .map((one) => ({ one, x: xOf(one.begin), end: xOf(endOfOperation(one)) }));
}

// Returns the longest part of the bar at `position` that is in view, and that no other bar covers.
function freePartOf(bars, position) {
  const end = Math.min(bars[position].end, width);
  let x = Math.max(bars[position].x, left);
  let best = { x, end: x };
  const covers = bars.filter((bar, i) => i > position && bar.x < end && bar.end > x);
  for (const cover of [...covers.sort((a, b) => a.x - b.x), { x: end, end }]) {
    if (cover.x - x > best.end - best.x) best = { x, end: cover.x };
    x = Math.max(x, cover.end);
  }
  return best;
}

function drawBar({ one, x, end }, y) {
  const fill = colour(one.isCulprit ? "bad" : one.style);
  // The pale edge sets a violation's requests apart where they overlap.
  const edge = colour(one.isCulprit ? (end - x > 6 ? "card" : "bad") : `${one.style}-edge`);
  if (one.style === "maybe" && !one.isCulprit) pen.setLineDash([4, 3]);
  box(x, y, Math.max(end - x, 1), ROW - 4, fill, edge);
  pen.setLineDash([]);
}

const barInk = (one) => colour(one.isCulprit ? "bad-ink" : "ink");

function drawOperations(client) {
  const y = endpointRows[client].top;
  const bars = barsOf(client);
  // If the picture shows a long period, many bars are narrower than a pixel. Bars of the same style
  // without a visible gap between them are drawn as one rectangle. This is the unfinished one.
  let narrow = null;
  const finish = () => {
    if (narrow) box(narrow.x, y, narrow.end - narrow.x, ROW - 4, narrow.ink, null, 0);
    narrow = null;
  };
  bars.forEach((bar, position) => {
    const { one, x, end } = bar;
    if (end - x > 3 || one.isCulprit) {
      finish();
      drawBar(bar, y);
      if (end - x < widthOf(one.label)) return;
      const free = freePartOf(bars, position);
      label([one.label], free.x, free.end, y + (ROW - 4) / 2, barInk(one));
      return;
    }
    const ink = colour(`${one.style}-edge`);
    if (narrow && x - narrow.end < 1) {
      if (narrow.ink === ink) narrow.end = Math.max(narrow.end, end);
      // A bar of another style is left out if less than a pixel of it would be visible.
      if (narrow.ink === ink || end - narrow.end < 1) return;
    }
    finish();
    narrow = { x, end: Math.max(end, x + 1), ink };
  });
  finish();
}

// Draws the operation that the user has selected above all others.
function drawSelectedOperation() {
  const one = thingOf(view.selected)?.operation;
  if (!one) return;
  const [x, end] = [xOf(one.begin), xOf(endOfOperation(one))];
  const y = endpointRows[one.endpoint].top;
  const fill = colour(one.isCulprit ? "bad" : one.style);
  pen.lineWidth = 2;
  box(x, y, Math.max(end - x, 1), ROW - 4, fill, colour("path"));
  pen.lineWidth = 1;
  label([one.label], x, end, y + (ROW - 4) / 2, barInk(one));
}

// The labels beside bars in the current picture, as { text, x, y, width }.
let culpritLabels = [];

// Labels each request that the violation names, if its bar has no room for the text.
function drawCulpritLabels() {
  culpritLabels = [];
  const bars = culprits.slice(0, CULPRITS_MAX).flatMap((one) => {
    const row = barsOf(one.endpoint);
    const position = row.findIndex((bar) => bar.one === one);
    if (position < 0) return [];
    const x = Math.max(row[position].x, left);
    const free = freePartOf(row, position);
    return {
      text: one.label,
      x,
      y: endpointRows[one.endpoint].top,
      width: Math.min(row[position].end, width) - x,
      hasLabel: free.end - free.x >= widthOf(one.label) + 9,
    };
  });
  for (const bar of bars) {
    if (bar.hasLabel) continue;
    const text = bar.text.length > 48 ? `${bar.text.slice(0, 47)}…` : bar.text;
    const room = widthOf(text) + 12;
    const others = [...bars, ...culpritLabels].filter((one) => one.y === bar.y);
    const isFree = (x) =>
      x >= left &&
      x + room <= width &&
      others.every((one) => x > one.x + one.width || x + room < one.x);
    // The nearest free place, which may be beyond other bars and labels.
    const away = (x) => Math.max(bar.x - x - room, x - bar.x - bar.width);
    const [x] = others
      .flatMap((one) => [one.x - 4 - room, one.x + one.width + 5])
      .filter(isFree)
      .sort((a, b) => away(a) - away(b));
    if (x === undefined) continue;
    culpritLabels.push({ text, x, y: bar.y, width: room });
    box(x, bar.y, room, ROW - 4, colour("card"));
    label([text], x, x + room, bar.y + (ROW - 4) / 2, colour("bad"));
  }
}

function verticalLine(at, ink, dash) {
  const x = xOf(at);
  if (x < left || x > width) return;
  pen.strokeStyle = ink;
  pen.lineWidth = 1.5;
  pen.setLineDash(dash);
  pen.beginPath();
  pen.moveTo(x, AXIS);
  pen.lineTo(x, Math.max(contentHeight, height));
  pen.stroke();
  pen.setLineDash([]);
  pen.lineWidth = 1;
}

// Draws the end of the run, the violation, and what the user has selected.
function drawMoments() {
  verticalLine(run.end, colour("off"), []);
  if (!run.violation) label(["end of the run", "end"], xOf(run.end), width, AXIS + 12, colour("soft"));
  if (run.violation) verticalLine(run.violation.at, colour("bad"), []);
  const thing = thingOf(view.selected);
  if (!thing) return;
  verticalLine(thing.at, colour("path"), [5, 4]);
  pen.strokeStyle = colour("path");
  pen.lineWidth = 3;
  pen.beginPath();
  for (const message of thing.messages ?? []) addArrow(message);
  pen.stroke();
  pen.lineWidth = 1;
}

function drawNames() {
  const scroll = byId("picture").scrollTop;
  pen.fillStyle = colour("card");
  pen.fillRect(0, scroll, left, height);
  pen.textAlign = "right";
  const write = (text, y, ink) => {
    pen.fillStyle = ink;
    pen.fillText(text, left - 10, y);
  };
  if (faults.length) write("faults", AXIS + 14, colour("soft"));
  endpointRows.forEach((row, endpoint) => {
    if (row.bottom < row.top) return;
    write(nameOf(endpoint), row.top + (endpoint < run.nodes ? BAND : ROW - 4) / 2, colour("ink"));
    if (endpoint >= run.nodes) return;
    pen.save();
    pen.font = "10px system-ui, 'DejaVu Sans', sans-serif";
    chartKind.label(endpoint, (text, y) => write(text, y, colour("soft")));
    pen.restore();
  });
  pen.textAlign = "left";
}

function labelChart(node, write) {
  const { bottom } = endpointRows[node];
  if (chart < CHART_MIN) {
    write(`${chartRange.low}..${chartRange.high}`, bottom + 2 + chart / 2);
    return;
  }
  write(`${chartRange.high}`, bottom + 6);
  write("log index", bottom + 4 + chart / 2);
  write(`${chartRange.low}`, bottom + chart + 2);
}

function drawAxis() {
  const scroll = byId("picture").scrollTop;
  pen.fillStyle = colour("card");
  pen.fillRect(0, scroll, width, AXIS);
  const room = ((view.to - view.from) * 100) / (width - left); // the time that a label needs
  let step = 1;
  while (step < room) step *= String(step)[0] === "2" ? 2.5 : 2;
  const badge = violationBadge();
  const unit = step >= 1e6 ? { name: "s", size: 1e6 } : { name: "ms", size: 1e3 };
  for (let at = Math.ceil(Math.max(view.from, 0) / step) * step; at <= view.to; at += step) {
    const x = xOf(at);
    pen.fillStyle = colour("line");
    pen.fillRect(x, scroll + AXIS - 5, 1, 5);
    pen.fillStyle = colour("soft");
    const text = (at / unit.size).toLocaleString("en", { maximumFractionDigits: 3 });
    const words = `${text} ${unit.name}`;
    const end = x + 4 + pen.measureText(words).width;
    const isCovered = badge && end > badge.x - 4 && x < badge.x + badge.width;
    if (!isCovered && end < width) pen.fillText(words, x + 4, scroll + AXIS / 2);
  }
  pen.fillStyle = colour("line");
  pen.fillRect(0, scroll + AXIS, width, 1);
  if (!badge) return;
  box(badge.x, scroll + 3, badge.width, AXIS - 6, colour("bad"));
  pen.fillStyle = colour("bad-ink");
  pen.fillText("violation", badge.x + 6, scroll + AXIS / 2);
}

// Returns where the word "violation" stands on the time axis, or null if the violation is not
// visible.
function violationBadge() {
  if (!run.violation) return null;
  const x = xOf(run.violation.at);
  if (x < left || x > width) return null;
  const badgeWidth = pen.measureText("violation").width + 12;
  return { x: Math.min(x - badgeWidth / 2, width - badgeWidth - 2), width: badgeWidth };
}
