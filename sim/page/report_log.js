// Shows the logs of all nodes at one moment: the panel "Logs" beside the picture.
"use strict";

const LOG_COUNT = 20; // how many entries the panel shows at first
let logCount = LOG_COUNT;

// For each node, the entries that were written to its log, in the order of time. An entry replaces
// the earlier one with the same index, and all entries after that one.
const writtenTo = Array.from({ length: run.nodes }, () => []);
for (const row of run.log) {
  const [event, at, node, index, term] = row;
  writtenTo[node].push({ event, at, index, term, row });
}

// Returns the log entries of the node with the indexes from `first` on, in a Map from the index to
// the entry. `state` is the state of the node at this moment, or undefined if it is down. Entries
// that the node has only in a snapshot are missing.
function entriesOf(node, state, first, isUpTo) {
  const entries = new Map();
  if (!state) return entries;
  const written = writtenTo[node];
  const count = state.last - first + 1;
  for (let i = firstWhere(written, (one) => !isUpTo(one)) - 1; i >= 0; --i) {
    if (entries.size >= count) break;
    const { index } = written[i];
    if (index >= first && index <= state.last && !entries.has(index)) entries.set(index, written[i]);
  }
  return entries;
}

// How far a node has got with an entry. Most of these names are also fields of the node's state, and
// say up to which index the node has got so far.
const PROGRESS = {
  written: "The node has the entry in its log.",
  durable: "The entry is also synced to the node's disk.",
  committed: "The node also knows that a majority has the entry.",
  applied: "The node has also executed the command.",
};
const progressOf = (state, index) =>
  ["applied", "committed", "durable"].find((field) => index <= state[field]) ?? "written";

// Returns the rows of the table for one index. Usually, all nodes have the same entry there, and this
// is a single row. If not, each entry gets its own row.
function rowsOf(index, states, logs) {
  const contentOf = (one) => `${one.term}\t${textIn(one.row, 5)}`;
  const contents = logs.map((entries) => entries.has(index) && contentOf(entries.get(index)));
  const different = [...new Set(contents.filter(Boolean))];
  return different.map((content) => {
    const [term, text] = content.split("\t");
    const cells = states.map((state, node) => {
      // If a node has executed an entry that is not in its log, it has got the entry in a snapshot.
      const isInSnapshot = !contents[node] && different.length === 1 && index <= state?.applied;
      if (contents[node] !== content && !isInSnapshot) return element("td", "");
      const progress = progressOf(state, index);
      const mark = element("i", "", progress);
      mark.title = `${nameOf(node)}: ${progress}${isInSnapshot ? ", in a snapshot" : ""}`;
      return element("td", mark);
    });
    const number = element("button", String(index));
    number.title = `Highlight everything about entry ${index}`;
    number.onclick = () => searchFor(`entry ${index}`);
    const command = element("td", text.replace(/ \((session \d+, seq|key )[^)]*\)/g, ""));
    command.title = text;
    const isWrong = index === run.violation?.entries.at(-1);
    const style = isWrong ? "wrong" : different.length > 1 ? "differs" : "";
    return element("tr", [element("td", number), element("td", term), command, ...cells], style);
  });
}

function noRowsText(states, last) {
  if (!states.some(Boolean)) return "All nodes are down, so their logs are only on their disks.";
  return last ? `The entries up to ${last} are in snapshots.` : "No running node has an entry yet.";
}

// Shows the logs at the moment that the user has selected, or else at the end of the run.
function fillLog() {
  const thing = thingOf(view.selected) ?? { at: run.violation?.at ?? run.end };
  const isUpTo = upTo(thing);
  // The state of each node, or undefined if it is down.
  const states = statesOf.map((own) => {
    const state = own[firstWhere(own, (one) => !isUpTo(one)) - 1];
    return state?.power === POWER_DOWN ? undefined : state;
  });
  const last = Math.max(0, ...states.map((state) => state?.last ?? 0));
  // If the violation is about a log entry, show this entry, too, unless it is very old.
  const wrong = run.violation?.entries.at(-1) ?? last;
  const isOld = wrong < last - 200;
  const first = Math.max(Math.min(last - logCount + 1, isOld ? last : wrong - 1), 1);
  const logs = states.map((state, node) => entriesOf(node, state, first, isUpTo));
  const rows = [];
  for (let index = first; index <= last; ++index) rows.push(...rowsOf(index, states, logs));

  const names = states.map((state, node) => {
    const name = element("th", nameOf(node), state ? "" : "off");
    name.title = state ? "" : `${nameOf(node)} is down`;
    return name;
  });
  const heads = ["entry", "term", "command"].map((name) => element("th", name));
  const keys = Object.entries(PROGRESS).map(([style, meaning]) => {
    const key = element("span", [element("i", "", style), style], "key");
    key.title = meaning;
    return key;
  });
  const more = element("button", "Show earlier entries");
  more.id = "earlier";
  more.hidden = !writtenTo.some((written) => written[0]?.index < first);
  more.onclick = () => {
    logCount *= 5;
    fillLog();
    byId("logs").scrollTop = 0;
  };
  byId("logs").replaceChildren(
    element("p", `The logs of all nodes at ${timeText(thing.at)}.`),
    element("p", keys),
    more,
    rows.length
      ? element("table", [element("tr", [...heads, ...names]), ...rows])
      : element("p", noRowsText(states, last)),
  );
  // Show the newest entries, which are at the end, or the entry that the violation is about.
  const box = byId("logs");
  box.scrollTop = box.scrollHeight;
  const wrongRow = box.querySelector(".wrong");
  const topOf = (one) => one.getBoundingClientRect().top;
  if (wrongRow) box.scrollTop += Math.min(topOf(wrongRow) - topOf(box) - 40, 0);
}
