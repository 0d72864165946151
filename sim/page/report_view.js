// Stores what the user looks at (the visible times, the selection and the search), and keeps it in
// the URL of the page. This script also calculates where in the picture each thing is.
"use strict";

// ---- The view -----------------------------------------------------------------------------------

// What the user looks at. The URL of the page stores all of it.
const view = {
  from: pageBegin, // the time at the left edge of the picture
  to: run.end,
  // The id of the thing whose details are shown, or "" if nothing is selected. For example, "e12"
  // is the event 12, "o3" is the operation at position 3, "f0" is the fault at position 0, and
  // "n1@500" is the state of the node n1 at the time 500.
  selected: "",
  query: "",
  hidden: new Set(), // the names of the kinds of messages that are not shown
};

// The events that are highlighted: either those that match the search, or those that led to the
// violation. This is null if there is neither a search nor a violation.
let highlighted = null;
let found = []; // the events that match the search, as [event, time], in the order of time

const outlineEvents = new Set(run.outline.map((row) => row[0]));

function chooseHighlights() {
  found = [];
  highlighted = run.violation ? outlineEvents : null;
  const matches = matcherOf(view.query);
  if (matches) {
    const times = new Map();
    for (const { event, at, who, text } of run.lines.map(lineOf)) {
      if (matches(`${who}\t${text}`)) times.set(event, at);
    }
    for (const message of messages) {
      const names = `${nameOf(message.from)} ${nameOf(message.to)}`;
      if (matches(`${names} ${messageText(message)} ${FATES[message.fate]}`)) {
        times.set(message.event, message.at);
      }
    }
    found = [...times].sort((a, b) => a[0] - b[0]);
    highlighted = new Set(times.keys());
  }
  for (const message of messages) {
    message.isBright = !highlighted || highlighted.has(message.event);
  }
  byId("found").textContent = !matches
    ? ""
    : found.length
      ? `${found.length} found`
      : "nothing found; separate search terms with commas, as in: n2, term 3";
}

// Returns a function that tells whether a text matches the query, or null if the query is empty.
// If the query has several parts with commas between them, the text must match all parts.
function matcherOf(query) {
  const parts = query.split(",").map((part) => part.trim().toLowerCase().replace(/^node (?=\d)/, "n"));
  const matchers = parts.filter(Boolean).map(matcherOfPart);
  return matchers.length ? (text) => matchers.every((matches) => matches(text)) : null;
}

// The part "n1" does not match "n10", and "late" does not match "isolate". The part "entry 6" also
// matches "entries 5..7".
function matcherOfPart(wanted) {
  const escaped = wanted.replace(/[.*+?^${}()|[\]\\]/g, "\\$&");
  const begin = /^\d/.test(wanted) ? "(?<!\\d)" : /^[a-z]/.test(wanted) ? "(?<![a-z])" : "";
  const plain = new RegExp(begin + escaped + (/\d$/.test(wanted) ? "(?!\\d)" : ""), "i");
  const entry = /^(?:entry|index) (\d+)$/.exec(wanted);
  if (!entry) return (text) => plain.test(text);
  const index = Number(entry[1]);
  return (text) => {
    for (const range of text.matchAll(/(?:entry|entries|up to) (\d+)(?:(?:\.\.| to )(\d+))?/g)) {
      if (Number(range[1]) <= index && index <= Number(range[2] ?? range[1])) return true;
    }
    return false;
  };
}

function clampView() {
  const shortest = 20;
  const longest = (run.end - pageBegin) * 1.1 + shortest;
  const width = Math.min(Math.max(view.to - view.from, shortest), longest);
  const margin = width / 10;
  const least = pageBegin - margin;
  view.from = Math.min(Math.max(view.from, least), Math.max(run.end + margin - width, least));
  view.to = view.from + width;
}

// Each call of show(), zoom() and pan() increases this number. If the picture is still moving
// because of an earlier call, that motion notices the new number, and stops.
let motion = 0;

// Moves the picture until it shows the time from `from` to `to`. The motion takes a fifth of a
// second, or no time if the user prefers pages without motion.
function show(from, to) {
  const number = ++motion;
  const start = { from: view.from, to: view.to };
  const begin = performance.now();
  const length = matchMedia("(prefers-reduced-motion: reduce)").matches ? 0 : 200;
  const step = () => {
    if (number !== motion) return;
    const passed = length ? Math.min((performance.now() - begin) / length, 1) : 1;
    const part = passed * (2 - passed);
    view.from = start.from + (from - start.from) * part;
    view.to = start.to + (to - start.to) * part;
    changed();
    if (passed < 1) requestAnimationFrame(step);
  };
  step();
}

function zoom(factor, x = (left + width) / 2) {
  ++motion;
  const middle = timeAt(x);
  view.from = middle - (middle - view.from) * factor;
  view.to = middle + (view.to - middle) * factor;
  changed();
}

function pan(pixels) {
  ++motion;
  const time = (pixels * (view.to - view.from)) / (width - left);
  view.from += time;
  view.to += time;
  changed();
}

function showAll() {
  const margin = (run.end - pageBegin) / 100;
  show(pageBegin - margin, run.end + 2 * margin);
}

// Moves the picture so that `at` is visible. Zooms in if the picture is so wide that single
// messages cannot be seen.
function showMoment(at) {
  const next = firstWhere(messages, (message) => message.at >= at);
  const before = messages[Math.max(next - 25, 0)]?.at ?? 0;
  const after = messages[Math.min(next + 25, messages.length - 1)]?.at ?? run.end;
  const close = Math.max(after - before, 8 * usualTime);
  const size = Math.min(view.to - view.from, 4 * close);
  const isInside = at > view.from + size / 8 && at < view.to - size / 8;
  if (isInside && size === view.to - view.from) return changed();
  show(at - size / 2, at + size / 2);
}

// If a run with at most this many events got stuck, no single step is to blame, and its page opens
// with showStory().
const SMALL_EVENT_COUNT = 3000;

// Shows the time from the first fault to the violation. If there was no fault, the picture begins
// with the first step that led to the violation.
function showStory() {
  const end = run.violation.at;
  const begin = Math.min(faults[0]?.begin ?? run.outline[0]?.[1] ?? 0, end - 40 * usualTime);
  show(begin - (end - begin) / 50, end + (end - begin) / 12);
}

// For a run without messages, such as one of real programs: shows the requests that break the rule,
// or else the time since the last fault. The boot often takes most of such a run.
function showFailure() {
  const end = run.violation.at;
  const lastFault = faults.findLast((fault) => fault.begin <= end);
  // Without a fault or a request, the boot itself has failed.
  const lastRequests = operations.filter((one) => one.begin <= end).slice(-20);
  const cause = culprits.length > 1 ? culprits[0] : lastFault ?? lastRequests[0];
  const begin = Math.min(cause?.begin ?? pageBegin, culprits[0]?.begin ?? end, end - 10 * usualTime);
  const margin = (end - begin) / 6;
  show(Math.max(begin - margin, pageBegin), end + margin);
}

// Shows the last steps that led to the violation: as many as fit into a picture in which arrows can
// still be told apart.
function showViolation() {
  if (!messages.length) {
    showFailure();
    scrollToFailure();
    return;
  }
  const end = run.violation.at;
  const steps = run.outline.map((row) => row[1]);
  const first = steps.find((at) => at >= end - 40 * usualTime) ?? end;
  // If the nodes got stuck after the faults had ended, show the whole time in which they were stuck.
  const phase = run.outline.map(lineOf).find((line) => line.who === "phase");
  const begin = Math.min(first, end - 10 * usualTime, run.violation.is_stall ? phase?.at ?? end : end);
  const margin = (end - begin) / 12;
  show(begin - margin, end + margin);
  if (shownTab === "outline") byId("story").scrollTop = byId("story").scrollHeight;
}

// Selects the step at which the violation showed, and shows the last steps before it.
function showDecisiveStep() {
  const step =
    [...marks.keys()].at(-1) ??
    run.outline.findLast((row) => row[0] > 0 && row[1] <= run.violation.at);
  if (step) select(`e${step[0]}`);
  showViolation();
}

// ---- The URL ------------------------------------------------------------------------------------

function urlOfView() {
  const fields = new URLSearchParams();
  fields.set("t", `${Math.round(view.from)}..${Math.round(view.to)}`);
  if (view.selected) fields.set("s", view.selected);
  if (view.query) fields.set("q", view.query);
  if (view.hidden.size) fields.set("hide", [...view.hidden].join(" "));
  if (shownTab !== "outline") fields.set("tab", shownTab);
  return `#${fields}`;
}

// A link within the page adds no step to the browser's history. That would drop the steps ahead,
// which in the debugger are changes of the run.
function followLink(event) {
  const target = event.target.closest("a[href^='#']")?.hash;
  if (!target || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  history.replaceState(null, "", target);
  readUrl();
}

// Restores what the user looks at (the view) from the URL of the page. A link in the list of events
// contains only what to select, and leaves the rest of the view as it is.
function readUrl() {
  const fields = new URLSearchParams(location.hash.slice(1));
  const times = /^(-?\d+)\.\.(-?\d+)$/.exec(fields.get("t") ?? "");
  if (times || !location.hash) {
    view.query = fields.get("q") ?? "";
    view.hidden = new Set((fields.get("hide") ?? "").split(" ").filter(Boolean));
    byId("search").value = view.query;
    chooseHighlights();
  }
  const moment = select(fields.get("s") ?? "");
  if (times) {
    view.from = Number(times[1]);
    view.to = Number(times[2]);
    changed();
  } else if (moment !== null) {
    showMoment(moment);
  }
}

let urlTimer = 0; // 0 if the URL is up to date
// Stores what the user looks at (the view) in the URL, but only when the view has not changed for a
// moment. The reason is that browsers limit how often a page may change its URL.
function keepUrl() {
  clearTimeout(urlTimer);
  urlTimer = setTimeout(() => {
    urlTimer = 0;
    history.replaceState(null, "", urlOfView());
    if (shownTab === "everything") fillStory();
  }, 250);
}

// ---- Where things are ---------------------------------------------------------------------------

// All sizes are in pixels.
const AXIS = 26; // the height of the time axis
const BAND = 20; // the height of the bar that shows the role of a node
const ROW = 22; // the height of a client's row
const OUTAGE = 14; // the room for the label of the outage, above the clients
const left = 76; // where the picture begins; the names are on the left of it
const CHART_MIN = 34;
// Each thread that the story names has a row below all others.
const threadTops = new Map(run.threads.map(([, , name]) => [name, 0]));
// What is shown below each node: its log, unless report_programs.js replaces this.
let chartKind = {
  squeezedHeight: 12, // if the rows would not fit into the window otherwise
  draw: () => run.has_log && drawCharts(),
  label: (node, write) => run.has_log && labelChart(node, write),
  legend: (key) => [
    "Log below each node: ",
    key("log", "written"),
    key("durable", "durable"),
    key("committed", "committed", "line"),
    key("applied", "applied", "line"),
  ],
  thingAt: () => null,
};
let gap = 24; // between a node's chart and the next row
let chart = CHART_MIN; // the height of the chart of a node's log; it grows with the window
let width = 0;
let height = 0;

const xOf = (at) => left + ((at - view.from) * (width - left)) / (view.to - view.from);
const timeAt = (x) => view.from + ((x - left) * (view.to - view.from)) / (width - left);

// Chooses the row in which each fault is drawn. Faults that overlap in time get different rows, so
// that they do not cover each other. But too many rows would push the nodes out of the picture. So
// if all rows are in use, a fault is drawn into the row that becomes free first.
const FAULT_ROWS_MAX = 4;
const faultRows = []; // for each row: when its last fault ends
for (const fault of faults) {
  fault.row = faultRows.findIndex((end) => end < fault.begin);
  if (fault.row < 0) fault.row = faultRows.length;
  if (fault.row === FAULT_ROWS_MAX) fault.row = faultRows.indexOf(Math.min(...faultRows));
  faultRows[fault.row] = Math.max(fault.end, faultRows[fault.row] ?? 0);
}

// The operations of each endpoint. They share one row, where each covers those before it in this
// list: later ones cover earlier ones, and those of a violation cover all others.
const operationsOf = Array.from({ length: localClients + 1 }, () => []);
for (const one of operations) operationsOf[one.endpoint].push(one);
const endOfOperation = (one) => (one.end < 0 ? run.end : one.end);
for (const own of operationsOf) {
  own.sort(
    (a, b) =>
      a.isCulprit - b.isCulprit || a.begin - b.begin || endOfOperation(b) - endOfOperation(a),
  );
}
const silent = new Set(endpointNames.values()); // the endpoints without any message
for (const message of messages) {
  silent.delete(message.from);
  silent.delete(message.to);
}

// The place of each endpoint (node or client) in the picture. The arrows of messages begin and end
// at its top or bottom.
let endpointRows = [];

// Places all rows of nodes and clients below each other, and returns the height that
// they need.
function placeRows() {
  endpointRows = [];
  let y = AXIS + (faultRows.length ? faultRows.length * 20 + 10 : 0) + 10;
  for (let node = 0; node < run.nodes; ++node) {
    endpointRows.push({ top: y, bottom: y + BAND });
    y += BAND + chart + gap;
  }
  for (let client = run.nodes; client <= localClients; ++client) {
    const top = y;
    if (operationsOf[client].length || !silent.has(client)) y += ROW;
    endpointRows.push({ top, bottom: y - 4 });
  }
  for (const name of threadTops.keys()) {
    threadTops.set(name, y);
    y += ROW;
  }
  return y + 6;
}
let contentHeight = placeRows();
