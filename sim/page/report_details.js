// Finds out what the user points at, and shows it in words: the details below the picture, and the
// list of events beside it.
"use strict";

// ---- Selecting things ---------------------------------------------------------------------------

let latestThing = { id: null, thing: null }; // the latest result of thingOf()
// Returns what has this id in the picture, such as an event, an operation or a fault (see
// `view.selected`). Returns null if nothing has this id.
function thingOf(id) {
  if (latestThing.id !== id) latestThing = { id, thing: findThing(id) };
  return latestThing.thing;
}

function findThing(id) {
  const number = Number(id.slice(1));
  if (id[0] === "o" && operations[number]) {
    return { at: operations[number].begin, operation: operations[number] };
  }
  if (id[0] === "f" && faults[number]) return { at: faults[number].begin, fault: faults[number] };
  const moment = /^n(\d+)@(\d+)$/.exec(id);
  if (moment && statesOf[moment[1] - 1]) {
    return { at: Number(moment[2]), nodes: [moment[1] - 1] };
  }
  if (id[0] !== "e") return null;
  const first = firstWhere(run.lines, (row) => row[0] >= number);
  const lines = [];
  for (let i = first; i < run.lines.length && run.lines[i][0] === number; ++i) {
    lines.push(lineOf(run.lines[i]));
  }
  // The story has a few lines that the trace lacks, such as the removal of a file.
  if (!lines.length && number >= run.first) {
    lines.push(...run.outline.filter((row) => row[0] === number).map(lineOf));
  }
  const own = messages.filter((message) => message.event === number);
  if (!lines.length && !own.length) return null;
  // The nodes that the event is about. If no line and no message of the event names a node, these
  // are the nodes whose state has changed. For example, this is so when a fault begins.
  const nodes = new Set(
    [
      ...lines.map((line) => endpointNames.get(line.who)),
      ...own.map((message) => (message.fate < FIRST_LOST_FATE ? message.to : message.from)),
    ].filter((endpoint) => endpoint < run.nodes),
  );
  if (!nodes.size) {
    statesOf.forEach((states, node) => {
      if (states.some((state) => state.event === number)) nodes.add(node);
    });
  }
  return {
    at: lines.length ? lines[0].at : own[0].at,
    event: number,
    lines,
    messages: own,
    nodes: [...nodes].slice(0, 3),
  };
}

// Selects a thing in the picture, such as a message or a fault, and shows its details. Returns the
// time at which it happened, or null if there is no such thing.
function select(id) {
  const thing = thingOf(id);
  view.selected = thing ? id : "";
  byId("tip").hidden = true;
  fillDetails(thing);
  if (thing) scrollToRow(thing);
  if (shownTab === "show-logs") fillLog();
  markStory();
  changed();
  return thing ? thing.at : null;
}

// Scrolls the picture up or down if the row of the selected thing is not visible.
function scrollToRow({ operation, nodes, lines }) {
  const endpoint = operation?.endpoint ?? nodes?.[0] ?? endpointNames.get(lines?.[0]?.who);
  const top = endpointRows[endpoint]?.top;
  const box = byId("picture");
  if (top === undefined) return;
  if (top - AXIS < box.scrollTop) box.scrollTop = top - AXIS - 10;
  if (top + BAND > box.scrollTop + height) box.scrollTop = top + BAND + 10 - height;
}

// Creates an element of the page. `content` is a text, or a list of texts and elements.
function element(tag, content, style = "") {
  const made = document.createElement(tag);
  made.className = style;
  made.append(...[content].flat());
  return made;
}

function fillDetails(thing) {
  const parts = thing
    ? [element("div", wordsAbout(thing), "words"), stateTable(thing), ...notesOn(thing)]
    : [legend()];
  byId("details").replaceChildren(...parts);
  byId("details").classList.toggle("legend", !thing);
  // Tell the debugger (play.js) that the page shows other details now, so that it can add its own
  // buttons to them.
  document.dispatchEvent(new CustomEvent("details", { detail: thing }));
}

// Returns links to the operations that overlap `one` in its row. It may hide them completely.
function overlapsOf(one) {
  const OPEN_MAX = 16;
  const links = operations.flatMap((other, position) => {
    if (other === one || other.endpoint !== one.endpoint) return [];
    if (other.begin >= endOfOperation(one) || endOfOperation(other) <= one.begin) return [];
    const link = element("a", other.label, "key");
    link.href = `#s=o${position}`;
    return link;
  });
  if (!links.length) return [];
  const summary = element("summary", `${links.length} more at the same time`);
  const list = element("details", [summary, ...links]);
  list.open = links.length <= OPEN_MAX;
  return [list];
}

function wordsAbout(thing) {
  if (thing.operation) {
    const one = thing.operation;
    const answer = {
      add: "answered",
      get: "answered",
      maybe: "outcome unknown",
      refused: "refused",
      failed: "not applied",
    }[one.style];
    return [
      element("h2", one.name),
      element("p", `${one.label} (${answer})`),
      element(
        "p",
        one.end < 0
          ? `from ${timeText(one.begin)} on, without an answer`
          : `from ${timeText(one.begin)} to ${timeText(one.end)}`,
      ),
      ...overlapsOf(one),
    ];
  }
  if (thing.fault) {
    return [
      element("h2", `fault ${thing.fault.id}: ${thing.fault.text}`),
      element("p", `from ${timeText(thing.fault.begin)} to ${timeText(thing.fault.end)}`),
    ];
  }
  const told = [element("h2", timeText(thing.at))];
  for (const message of thing.messages ?? []) {
    const fate = FATES[message.fate];
    told.push(
      element("p", [
        element("b", `${nameOf(message.from)} → ${nameOf(message.to)} `),
        messageText(message),
        ` (sent at ${timeText(message.sent)}${fate ? `, ${fate}` : ""})`,
      ]),
    );
  }
  for (const line of thing.lines ?? []) {
    told.push(element("p", [element("b", `${line.who} `), line.text.replaceAll(" -> ", " → ")]));
  }
  return told;
}

// Returns a function that tells whether something with the fields `event` and `at` had happened when
// the selected event was over, or at the selected time.
function upTo(thing) {
  return thing.event === undefined
    ? (one) => one.at <= thing.at
    : (one) => one.event <= thing.event;
}

// Returns a table with the states of all nodes at the time of `thing`, which is what the user has
// selected. If it is an event, the table also shows what this event has changed.
function stateTable(thing) {
  const someNode = (id) => (id ? `n${id}` : "nobody");
  const ifUp = (read) => (state) => (state && state.power !== POWER_DOWN ? read(state) : "-");
  const fields = {
    role: (state) => (state?.power === POWER_UP ? ROLES[state.role] : POWERS[state?.power ?? 0]),
    term: ifUp((state) => state.term),
    "voted for": ifUp((state) => someNode(state.vote)),
    leader: ifUp((state) => someNode(state.leader)),
    "log ends at": ifUp((state) => state.last),
    durable: ifUp((state) => state.durable),
    committed: ifUp((state) => state.committed),
    applied: ifUp((state) => state.applied),
    sessions: ifUp((state) => state.sessions),
    "bytes not synced": (state) => (state?.unsynced ?? 0).toLocaleString("en"),
  };
  if (!run.has_log) for (const name of Object.keys(fields).slice(1, -1)) delete fields[name];
  const cell = (tag, text, style) => element(tag, String(text), style);
  const head = ["node", ...Object.keys(fields)].map((name) => cell("th", name));
  const isUpTo = upTo(thing);
  const rows = statesOf.map((states, node) => {
    const next = firstWhere(states, (state) => !isUpTo(state));
    const after = states[next - 1];
    const isChanged = thing.event !== undefined && after?.event === thing.event;
    const before = isChanged ? states[next - 2] : after;
    const values = Object.values(fields).map((read) => {
      const [old, now] = [read(before), read(after)];
      return old === now ? cell("td", now) : cell("td", `${old} → ${now}`, "changed");
    });
    return element("tr", [cell("th", nameOf(node)), ...values]);
  });
  return element("table", [element("tr", head), ...rows]);
}

// Returns what the node knew at the time of `thing`. `rows` is a list such as run.members.
function knownBy(node, rows, thing) {
  const isUpTo = upTo(thing);
  const row = rows.findLast(([event, at, host]) => host === node && isUpTo({ event, at }));
  return row ? textIn(row, 3) : "";
}

// Returns the paragraphs below the table of states. They say what the nodes know about their
// followers and about the members of the group, which sessions are open, and what is not synced yet.
function notesOn(thing) {
  const paragraphs = [];
  const add = (head, text) => paragraphs.push(element("p", [element("b", `${head}: `), text]));
  // Adds one paragraph for all running nodes for which `textOf` returns the same text.
  const addAll = (head, textOf) => {
    const namesByText = new Map();
    statesOf.forEach((states, node) => {
      const state = states.findLast(upTo(thing));
      const text = state && state.power !== POWER_DOWN && textOf(node, state);
      if (text) namesByText.set(text, [...(namesByText.get(text) ?? []), nameOf(node)]);
    });
    for (const [text, names] of namesByText) add(`${head} ${names.join(", ")}`, text);
  };
  addAll("Followers of", (node) => knownBy(node, run.followers, thing));
  if (run.has_log) {
    addAll("Members according to", (node) => knownBy(node, run.members, thing) || "not known yet");
  }
  addAll("Open sessions on", (node) => knownBy(node, run.sessions, thing));
  addAll("Not synced on", (node, { durable, last }) => {
    const files = knownBy(node, run.unsynced, thing);
    const entries = last === durable + 1 ? `entry ${last}` : `entries ${durable + 1} to ${last}`;
    return [last > durable && entries, files && `writes to ${files}`].filter(Boolean).join("; ");
  });
  if (!run.has_log) return paragraphs;
  const note =
    "Even an idle node can have bytes that are not synced: Tally fills its next log file with " +
    "zeros in advance.";
  return [...paragraphs, element("p", note, "counts")];
}

// Returns what the details show if nothing is selected: the meaning of the colours, and the keys.
function legend() {
  const key = (colour, text, style = "") => {
    const sample = element("i", "", style);
    sample.style.setProperty("--kind", `var(--${colour})`);
    sample.style.setProperty("--edge", `var(--${colour}-edge)`);
    return element("span", [sample, text], "key");
  };
  const keys = {
    "← →": "step",
    "+ −": "zoom",
    "Shift ← →": "move",
    0: "whole run",
    v: "violation",
    "/": "search",
    Esc: "deselect",
  };
  if (!run.violation) delete keys.v;
  return element("details", [
    element("summary", "Legend. Click anything to see its details, drag to move, scroll to zoom."),
    element("p", [
      "Nodes: ",
      key("leader", "leader"),
      key("candidate", "candidate"),
      key("asks", "asks for pre-votes"),
      key("follower", "follower"),
      key("learner", "learner"),
      key("repairs", "repairs its log"),
      key("page", "not a member"),
      key("card", "down", "down"),
      key("frozen", "frozen: the others must recover without it", "frozen"),
      key("fault", "fault"),
    ]),
    element("p", chartKind.legend(key)),
    element("p", [
      "Clients: ",
      key("add", "change", "bar"),
      key("get", "read", "bar"),
      key("maybe", "outcome unknown", "bar"),
      key("refused", "refused", "bar"),
      key("failed", "not applied", "bar"),
      key("unsure", "the longest time without service"),
    ]),
    element(
      "p",
      "Messages: a red cross marks a lost or ignored message, a red square a corrupted one, a " +
        "ring a late one, and a double arrowhead a duplicate.",
    ),
    element(
      "p",
      Object.entries(keys).flatMap(([name, text]) => [
        element("span", [element("kbd", name), text], "key"),
      ]),
    ),
  ]);
}

// Like thingAt(), for the operations at or beside the time `at`, the topmost first.
function thingAmong(stack, at) {
  const LISTED_MAX = 8;
  const isBeside = (one) => !one.isCulprit && (at < one.begin || at > endOfOperation(one));
  const [one, ...others] = stack.sort((a, b) => isBeside(a) - isBeside(b));
  const lines = [one.name, one.label];
  if (others.length) lines.push("", `${others.length} more here:`);
  lines.push(...others.slice(0, LISTED_MAX).map((other) => other.label));
  return { id: `o${operations.indexOf(one)}`, text: lines.join("\n") };
}

// Returns the id of what is drawn at a point of the canvas, such as a message or a fault, and a
// text about it. Returns null if nothing is drawn there.
function thingAt(x, y) {
  if (x < left || y < AXIS) return null;
  y += byId("picture").scrollTop;
  const at = timeAt(x);
  const slack = timeAt(x + 3) - at;
  const isDuring = (begin, end) => at >= begin - slack && at <= end + slack;
  const fault = faults.findLastIndex(
    (one) =>
      (isDuring(one.begin, one.end) || (at > one.begin && x < one.labelEnd)) &&
      Math.abs(y - (AXIS + 14 + one.row * 20)) < 9,
  );
  if (fault >= 0) return { id: `f${fault}`, text: faults[fault].text };
  const client = endpointRows.findIndex((row, i) => i >= run.nodes && y >= row.top && y < row.bottom);
  const here = operationsOf[client]?.filter((one) => isDuring(one.begin, endOfOperation(one)));
  if (here?.length) return thingAmong(here.reverse(), at);
  const node = endpointRows.findIndex((row, i) => i < run.nodes && y >= row.top && y <= row.bottom);
  let nearest = null;
  let distance = 6;
  if (node < 0) {
    forVisibleMessages((message) => {
      if (isFaint(message)) return;
      const arrow = arrowOf(message);
      const dx = arrow.endX - arrow.x;
      const dy = arrow.endY - arrow.y;
      const part = ((x - arrow.x) * dx + (y - arrow.y) * dy) / (dx * dx + dy * dy || 1);
      if (part < 0 || part > 1) return;
      const away = Math.hypot(x - arrow.x - part * dx, y - arrow.y - part * dy);
      if (away < distance) {
        nearest = message;
        distance = away;
      }
    });
  }
  if (nearest) {
    const fate = FATES[nearest.fate];
    return {
      id: `e${nearest.event}`,
      text:
        `${nameOf(nearest.from)} → ${nameOf(nearest.to)}` +
        `${fate ? ` (${fate})` : ""}\n${messageText(nearest)}`,
    };
  }
  const index = endpointRows.findIndex(
    (one, i) => i < run.nodes && y >= one.top && y <= one.bottom + chart + 4,
  );
  if (index < 0) return null;
  const inStrip = chartKind.thingAt(index, x, y);
  if (inStrip) return inStrip;
  const state = statesOf[index][firstWhere(statesOf[index], (one) => one.at > at) - 1];
  if (!state) return null;
  return {
    id: `n${index + 1}@${Math.max(Math.round(at), 0)}`,
    text:
      state.power === POWER_DOWN || state.power === POWER_FROZEN || !run.has_log
        ? `${nameOf(index)} is ${POWERS[state.power]}`
        : `${nameOf(index)}: ${ROLES[state.role]}, term ${state.term}\nlog ends at ${state.last}, ` +
          `durable ${state.durable}, committed ${state.committed}, applied ${state.applied}`,
  };
}

// ---- The list of events -------------------------------------------------------------------------

const STORY_COUNT_MAX = 300;
// The id of the chosen tab beside the picture. The tabs "outline" and "everything" both show the
// list of events: the first one shows the most important lines of the run, and the second one all
// lines of the visible time.
let shownTab = "outline";

function showTab(id) {
  shownTab = id;
  keepUrl();
  const tabs = [...document.querySelectorAll(".tabs button")];
  for (const tab of tabs) {
    tab.setAttribute("aria-pressed", tab.id === id);
    byId(tab.dataset.panel).hidden = true;
  }
  byId(byId(id).dataset.panel).hidden = false;
  if (id === "show-logs") fillLog();
  else fillStory();
}

function storyItem(row) {
  const { event, at, who, parts, text } = lineOf(row);
  if (!who) return element("li", text, "gap");
  const [cause, effects] = parts;
  const mark = marks.has(row) ? [element("b", marks.get(row), "mark")] : [];
  const link = element("a", [
    element("div", [timeText(at), element("b", who), ...mark], "what"),
    element("div", effects ? [element("span", `${cause} → `, "cause"), effects] : cause),
  ]);
  link.href = `#s=e${event}`;
  const item = element("li", link, marks.has(row) ? "marked" : who === "fault" ? "fault" : "");
  item.dataset.event = event;
  return item;
}

function fillCulprits() {
  // If the verdict names no requests, the marked steps stand for them.
  if (culprits.length < marks.size) {
    byId("culprits").hidden = marks.size < 2;
    byId("culprits").append(...[...marks.keys()].map((row) => storyItem(row).firstChild));
    return;
  }
  byId("culprits").hidden = !culprits.length;
  for (const one of culprits.slice(0, CULPRITS_MAX)) {
    const link = element("a", [
      element("div", [timeText(one.begin), element("b", one.name)], "what"),
      element("b", one.label),
    ]);
    link.href = `#s=o${operations.indexOf(one)}`;
    byId("culprits").append(link);
  }
  const leftOut = culprits.length - CULPRITS_MAX;
  if (leftOut > 0) byId("culprits").append(element("a", `... and ${leftOut} more`));
}

// Scrolls the list of events to the first request that the violation names, or else to its end.
function scrollToFailure() {
  if (!run.violation || shownTab !== "outline") return;
  const list = byId("story");
  const first = run.outline.findIndex((row) => row[0] > 0 && row[1] >= culprits[0]?.begin);
  const item = list.children[first] ?? list.lastChild;
  list.scrollTop += item.getBoundingClientRect().top - list.getBoundingClientRect().top;
}

function fillStory() {
  const isEverything = shownTab === "everything";
  let rows = run.outline;
  let leftOut = 0;
  if (isEverything) {
    const first = firstWhere(run.lines, (row) => row[1] >= view.from);
    const end = firstWhere(run.lines, (row) => row[1] > view.to);
    rows = run.lines.slice(first, Math.min(end, first + STORY_COUNT_MAX));
    leftOut = end - first - rows.length;
  }
  const items = rows.map(storyItem);
  if (leftOut) items.push(element("li", `... and ${leftOut} more. Zoom in to see them.`, "gap"));
  if (run.violation && !isEverything) items.push(element("li", run.violation.message, "end"));
  byId("story").replaceChildren(...items);
  markStory();
}

function markStory() {
  for (const item of byId("story").children) {
    const isHere = `e${item.dataset.event}` === view.selected;
    if (isHere && !item.classList.contains("here")) item.scrollIntoView({ block: "nearest" });
    item.classList.toggle("here", isHere);
  }
}

// Returns the position in `rows` of the first row after the thing that the user has selected. If
// `direction` is -1, returns the position of the last row before it. Each row begins with the
// number and the time of an event.
function positionBeside(rows, direction) {
  const thing = thingOf(view.selected);
  const isEvent = thing?.event !== undefined;
  const column = isEvent ? 0 : 1;
  const here = isEvent ? thing.event : (thing?.at ?? view.from);
  return direction > 0
    ? firstWhere(rows, (row) => row[column] > here)
    : firstWhere(rows, (row) => row[column] >= here) - 1;
}

// What the user can step through, as rows that begin with the number and the time of an event.
const STEPS = {
  event: () => run.lines,
  message: () =>
    messages
      .filter((message) => !view.hidden.has(KINDS[message.kind].name))
      .map((message) => [message.event, message.at])
      .sort((a, b) => a[0] - b[0]),
  // A node asks for votes, or is elected.
  election: () =>
    statesOf
      .flatMap((states) =>
        states.filter((state, i) => state.role > (states[i - 1]?.role ?? 0) && isElecting(state)),
      )
      .map((state) => [state.event, state.at])
      .sort((a, b) => a[0] - b[0]),
};
const isElecting = (state) => ROLES[state.role] === "candidate" || ROLES[state.role] === "leader";

// Selects the next (1) or the previous (-1) event, message or election. The user has chosen which
// of these to step through.
function step(direction) {
  const rows = STEPS[byId("unit").value]();
  const row = rows[positionBeside(rows, direction)];
  if (row) goTo(row[0]);
}

function goTo(event) {
  const moment = select(`e${event}`);
  if (moment !== null) showMoment(moment);
}

// Selects the next (1) or the previous (-1) event that matches the search. After the last match, it
// continues with the first one.
function stepFound(direction) {
  if (!found.length) return;
  const position = (positionBeside(found, direction) + found.length) % found.length;
  goTo(found[position][0]);
  byId("found").textContent = `${position + 1} of ${found.length}`;
}
