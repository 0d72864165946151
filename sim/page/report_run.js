// Draws a run of the simulator: a row for each node and each client, with time from left to right.
//
// The page contains the run as JSON; sim/report/report.cpp describes its fields. All times are in
// microseconds of simulated time. Nodes and clients are called endpoints here. The nodes have the
// first numbers, beginning with 0, and the clients have the numbers after them.
//
// Names in a run can come from strangers. So this script adds text to the page only as text, and
// never as HTML.
"use strict";

const byId = (id) => document.getElementById(id);
const canvas = byId("canvas");
const pen = canvas.getContext("2d");

// Reads the JSON of a run. Each row begins with the number of an event and a time. To keep the page
// small, both are stored as differences from the previous row. This function calculates the real
// numbers.
function readRun(json) {
  const data = JSON.parse(json);
  const details = ["members", "followers", "sessions", "unsynced"];
  for (const name of ["messages", "states", ...details, "log", "lines", "outline"]) {
    const rows = data[name];
    for (let i = 1; i < rows.length; ++i) {
      rows[i][0] += rows[i - 1][0];
      rows[i][1] += rows[i - 1][1];
    }
  }
  data.patterns = data.patterns.map((pattern) => pattern.split("\u0001"));
  return data;
}
const run = readRun(byId("run").textContent);

// The time of the first event on the page. If a run is very long, its first events are missing.
const pageBegin = run.first > 1 ? run.lines[0][1] : 0;

// Returns the text that is stored in a row, from the position `start` on. The row has the number of
// the text's pattern, and then the numbers that belong between the parts of the pattern.
function textIn(row, start, data = run) {
  const parts = data.patterns[row[start]];
  let text = parts[0];
  for (let i = 1; i < parts.length; ++i) text += row[start + i] + parts[i];
  return text;
}

// The kinds of messages that can be shown or hidden. `types` are values of MessageType in
// sim/plan/scenario.proto.
const KINDS = [
  { name: "votes", types: [1, 2, 3, 4, 12] },
  { name: "entries", types: [5, 13] },
  { name: "answers", types: [7] },
  { name: "heartbeats", types: [6] },
  { name: "snapshots", types: [8, 9] },
  { name: "requests", types: [10, 11] },
].map((kind) => ({ ...kind, colour: kind.name }));
// Each name of a foreign system's messages is a kind of its own. The URL separates names by spaces.
run.names.forEach(([name], number) => {
  const types = [100 + number];
  KINDS.push({ name: name.replaceAll(" ", "_"), types, colour: `named-${number % 8}` });
});
const kindOfType = [];
KINDS.forEach((kind, number) => kind.types.forEach((type) => (kindOfType[type] = number)));

// What happened to a message: the values of MessageFate in sim/world/sim_network.h.
const FATES = [
  "",
  "arrived late",
  "duplicated: the second copy",
  "lost",
  "corrupted",
  "lost: the link was cut or reset",
  "lost: the node was down",
  "ignored by the receiver",
];
const FATE_LATE = 1;
const FATE_DUPLICATE = 2;
const FIRST_LOST_FATE = 3;
const FATE_CORRUPTED = 4;
const FATE_IGNORED = 7;

// All messages, in the order in which they arrived or were lost.
const messages = run.messages.map((row) => ({
  event: row[0],
  at: row[1],
  sent: row[1] - row[2],
  from: row[3],
  to: row[4],
  kind: kindOfType[row[5]],
  fate: row[6],
  isBright: true, // see chooseHighlights()
  row,
}));
const messageText = (message) => textIn(message.row, 7);

const lineOf = (row) => {
  const [who, ...parts] = textIn(row, 2).split("\t");
  return { event: row[0], at: row[1], who, parts, text: parts.join(" -> ") };
};
// A lane is one of the concurrent sequences of operations of a client. The local clients share the
// lanes after those of the last client.
const LANES_PER_CLIENT = 16; // see client_of_lane() in sim/world/client_schedule.h
// After a violation, a run may go on to see whether the nodes recover. The page ends before that.
const operations = run.operations
  .filter((row) => row[1] <= run.end)
  .filter((row) => row[2] < 0 || row[2] >= pageBegin)
  .map((row) => {
    const [style, label, name] = textIn(row, 4).split("\t");
    const isCulprit = row[3] === 1;
    const endpoint = run.nodes + Math.floor((row[0] - 1) / LANES_PER_CLIENT);
    return { endpoint, begin: row[1], end: row[2], isCulprit, style, label, name };
  });
// The requests that a violation names, in the order of time.
const culprits = operations.filter((one) => one.isCulprit).sort((a, b) => a.begin - b.begin);
const CULPRITS_MAX = 50; // how many of them are listed and labelled
const faults = run.faults
  .filter((row) => row[0] <= run.end)
  .filter((row) => row[1] < 0 || row[1] >= pageBegin)
  .map((row) => ({
    begin: row[0],
    end: row[1] < 0 ? run.end : row[1],
    hosts: row[2],
    id: row[3],
    text: textIn(row, 4),
    row: 0,
  }));
// The longest times without service, the longest first.
const outages = run.outages.map(([begin, end, length, text]) => ({ begin, end, length, text }));
// The lines of the story in which the violation shows, with words such as "wrong answer".
const marks = new Map(run.marks.map(([position, mark]) => [run.outline[position], mark]));

const POWERS = ["down", "running", "paused", "frozen"];
const ROLES = [
  run.has_log ? "follower" : "running",
  "asks for pre-votes",
  "candidate",
  "leader",
  "learner",
  "repairs its log",
  "not a member",
];
const ROLE_COLOURS = ["follower", "asks", "candidate", "leader", "learner", "repairs", "page"];
const POWER_DOWN = 0;
const POWER_UP = 1;
const POWER_FROZEN = 3; // the node is left out of the last phase, and never runs again

// The states of each node, in the order of time. A state says, for example, which role and which
// term the node had.
function statesIn(data) {
  const states = Array.from({ length: data.nodes }, () => []);
  for (const row of data.states) {
    states[row[2]].push({
      event: row[0],
      at: row[1],
      power: row[3],
      role: row[4],
      term: row[5],
      vote: row[6],
      leader: row[7],
      last: row[8],
      durable: row[9],
      committed: row[10],
      applied: row[11],
      sessions: row[12],
      unsynced: row[13],
    });
  }
  return states;
}
const statesOf = statesIn(run);

// Returns the position of the first item for which `isAfter` returns true.
// REQUIRES: isAfter() returns true for all items after this one.
function firstWhere(items, isAfter) {
  let low = 0;
  let high = items.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (isAfter(items[middle])) high = middle;
    else low = middle + 1;
  }
  return low;
}

// The endpoint after the last client stands for the local clients. Each of them runs on the host of
// a node and reads there, so it sends no messages through the network.
const localClients = run.nodes + run.clients;
function nameOf(endpoint) {
  if (endpoint === localClients) return "local reads";
  return endpoint < run.nodes ? `n${endpoint + 1}` : `client ${endpoint - run.nodes}`;
}
const endpointNames = new Map();
for (let i = 0; i <= localClients; ++i) endpointNames.set(nameOf(i), i);

function timeText(us) {
  return `${(us / 1000).toLocaleString("en", { minimumFractionDigits: 3 })} ms`;
}

// The time that a message usually takes. The arrow of a lost message is drawn as if the message had
// taken at least this time.
const usualTime = (() => {
  const times = messages.filter((one) => one.fate === 0).map((one) => one.at - one.sent);
  return times.sort((a, b) => a - b)[times.length >> 1] || 1000;
})();
const longestTime = messages.reduce((most, one) => Math.max(most, one.at - one.sent), usualTime);
