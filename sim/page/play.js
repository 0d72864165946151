// The debugger `tallysim play`: people change the run that the page shows, and the server repeats
// it at once. Each changed run has a page of its own, so the "back" button of the browser undoes
// the last change. sim/cli/commands/play.cpp describes the server.
"use strict";

const play = JSON.parse(byId("play").textContent);
const planOfRun = () =>
  structuredClone(play.faults).map(([isOn, text, fault]) => ({ isOn, text, fault }));
let plan = planOfRun();
// The times of faults count from here. Real programs have booted before.
const testBegin = play.test_begin_us;
// Faults can begin only before this time. Afterwards, the simulator checks that the nodes recover.
const faultsEnd = testBegin + play.scenario.params.duration_ms * 1000;

// After a click on "back", the browser may show this page as the user left it, with a changed plan.
addEventListener("pageshow", (event) => event.persisted && location.reload());

// ---- Asking the server --------------------------------------------------------------------------

// The addresses of all runs begin with this. Its first part is the server's token.
const RUNS = `/${location.pathname.split("/")[1]}/run`;

// Sends JSON to the server, and returns its answer. If something goes wrong, the answer has the
// field `error`.
async function ask(path, body) {
  try {
    const headers = { "Content-Type": "application/json" };
    const answer = await fetch(path, { method: "POST", headers, body: JSON.stringify(body) });
    return answer.status === 403 ? { error: await answer.text() } : await answer.json();
  } catch {
    return { error: "The debugger does not answer. Start it again in the terminal." };
  }
}

// Adds a run to the server's list, and returns its address, or null if the run is not possible.
// `scenario` is a message of type Scenario (sim/plan/scenario.proto) in JSON.
async function addRun(path, scenario) {
  document.body.classList.add("busy");
  const answer = await ask(path, scenario);
  document.body.classList.remove("busy");
  if (!answer.error) return `${RUNS}/${answer.run}`;
  tell("wrong", answer.error);
  return null;
}

// Repeats the run with the changed plan (the list of faults), and opens the page of the new run.
// That page shows the same period of time as this one. If the server refuses the change, this
// function restores the plan.
async function repeat(scenario = play.scenario) {
  const fault = plan.filter((one) => one.isOn).map((one) => one.fault);
  const address = await addRun(`${RUNS}/${play.run}`, { ...scenario, fault });
  if (!address) {
    plan = planOfRun();
    byId("faults").replaceChildren(...faultList());
    return;
  }
  document.dispatchEvent(new CustomEvent("rerun", { detail: address })); // the tour waits for this
  location.href = address + urlOfView().replace(/&s=[^&]*/, "");
}

// Shows a message above the picture. `content` is a text, or a list of texts and elements.
function tell(style, content) {
  const news = element("p", content, `news ${style}`);
  news.setAttribute("role", "status");
  bar.querySelector(".news")?.remove();
  bar.append(news);
}

function button(text, title, onclick) {
  const made = element("button", text);
  Object.assign(made, { title, onclick });
  return made;
}

// ---- Adding and moving faults with the mouse ----------------------------------------------------

const TOOLS = [
  { name: "Look", title: "Drag to move the picture" },
  { name: "Crash", kind: "CRASH", title: "The node loses power and any unsynced data" },
  {
    name: "Cut off",
    kind: "PARTITION",
    title: "The network between this node and the others fails",
  },
  { name: "Pause", kind: "PAUSE", title: "The node's process freezes" },
  { name: "Hang disk", kind: "DISK_STALL", title: "The node's disk stops responding" },
];
let tool = TOOLS[0];

function choose(chosen) {
  tool = chosen;
  TOOLS.forEach((one) => one.button.setAttribute("aria-pressed", one === tool));
  byId("picture").classList.toggle("drawing", Boolean(tool.kind));
  draw();
}

const bar = element("div", "", "play");
for (const one of TOOLS) one.button = button(one.name, one.title, () => choose(one));
bar.append(
  "Break something: choose a fault, then drag over a node's row",
  ...TOOLS.map((one) => one.button),
);
document.querySelector("main").before(bar);
choose(tool);

const msOf = (at) => Math.max(Math.round(at / 1000), 0);

// Shades the part of the picture in which no fault can begin, while the user adds or moves a fault.
function drawFaultsEnd() {
  const x = Math.max(xOf(faultsEnd), left);
  if (x > width || (!tool.kind && !drag)) return;
  const top = byId("picture").scrollTop;
  pen.globalAlpha = 0.75;
  box(x, top, width - x, height, colour("line"), null, 0);
  pen.globalAlpha = 1;
  const texts = ["No fault can begin here. Raise the parameter duration_ms.", "no faults here"];
  label(texts, x, width, top + AXIS + 14, colour("ink"));
}
document.addEventListener("draw", drawFaultsEnd);

// Returns the fault of the plan that is drawn at this point of the canvas, or undefined.
function faultAt(event) {
  const thing = thingAt(event.offsetX, event.offsetY);
  return thing?.id[0] === "f" ? plannedAs(faults[thing.id.slice(1)]) : undefined;
}
const plannedAs = (drawn) => plan.find((one) => Number(one.fault.id) === drawn.id);

// What the user is drawing or moving: where the pointer was pressed, and where it is now.
let drag = null;

function startDrag(event) {
  if (event.target !== canvas || event.button !== 0 || event.offsetX < left) return;
  const moved = tool.kind ? undefined : faultAt(event);
  if (!tool.kind && !moved) return;
  // Do not pass this press on to the canvas, because the canvas would then move the picture.
  event.stopPropagation();
  const thing = moved && thingAt(event.offsetX, event.offsetY).id;
  const bounds = canvas.getBoundingClientRect();
  drag = { moved, thing, bounds, x: event.clientX, y: event.clientY, endX: event.clientX };
  drag.endY = event.clientY;
  byId("picture").setPointerCapture(event.pointerId);
  draw();
}

function continueDrag(event) {
  if (!drag) {
    const isMovable = event.target === canvas && !tool.kind && event.offsetX >= left;
    byId("picture").classList.toggle("moving", Boolean(isMovable && faultAt(event)));
    return;
  }
  event.stopPropagation();
  [drag.endX, drag.endY] = [event.clientX, event.clientY];
  const nodes = drawnNodes();
  const shift = drag.endX - drag.x;
  const span = drag.moved && faults[drag.thing.slice(1)];
  const top = drag.moved ? drag.y - 9 : drag.bounds.top + rowOf(nodes[0]).top;
  const bottom = drag.moved ? drag.y + 9 : drag.bounds.top + rowOf(nodes.at(-1)).bottom;
  const begin = span ? drag.bounds.left + xOf(span.begin) + shift : Math.min(drag.x, drag.endX);
  const width = span ? xOf(span.end) - xOf(span.begin) : Math.abs(shift);
  byId("draft")?.remove();
  if (!drag.moved && !nodes.length) return;
  const draft = element("div", "");
  draft.id = "draft";
  Object.assign(draft.style, {
    left: `${begin}px`,
    width: `${Math.max(width, 4)}px`,
    top: `${top}px`,
    height: `${bottom - top}px`,
  });
  document.body.append(draft);
}

// Returns the top and the bottom of a node's row in the picture. Both are
// measured from the top of the canvas.
function rowOf(node) {
  const scroll = byId("picture").scrollTop;
  const row = endpointRows[node] ?? { top: 0, bottom: 0 };
  return { top: row.top - scroll - 4, bottom: row.bottom - scroll + chart + 8 };
}

// The user adds a fault by dragging the mouse over the rows of nodes. Returns these nodes.
function drawnNodes() {
  const [top, bottom] = [drag.y, drag.endY].sort((a, b) => a - b).map((y) => y - drag.bounds.top);
  return statesOf
    .map((_, node) => node)
    .filter((node) => rowOf(node).top <= bottom && rowOf(node).bottom >= top);
}

function endDrag(event) {
  if (!drag) return;
  event.stopPropagation();
  const { moved, thing, bounds, x, endX } = drag;
  const nodes = drawnNodes();
  drag = null;
  draw();
  byId("draft")?.remove();
  if (event.type === "pointercancel") return;
  const isClick = Math.abs(endX - x) < 5;
  if (moved && isClick) return select(thing);
  if (moved) {
    const begin = faults[thing.slice(1)].begin + timeAt(endX) - timeAt(x);
    moved.fault.trigger = { at_ms: msOf(begin - testBegin) };
    return repeat();
  }
  if (!nodes.length)
    return tell("wrong", `${tool.name}: drag over the row of a node, such as n1.`);
  const [begin, end] = [x, endX].sort((a, b) => a - b).map((at) => timeAt(at - bounds.left));
  const usual = (view.to - view.from) / 8; // the length of a fault if the user only clicks
  addFault(tool.kind, nodes, begin, isClick ? begin + usual : end);
}

function addFault(kind, nodes, begin, end) {
  const fault = {
    id: Math.max(0, ...plan.map((one) => Number(one.fault.id))) + 1,
    kind,
    trigger: { at_ms: msOf(begin - testBegin) },
    duration_ms: Math.max(msOf(end - begin), 1),
    target: nodes.map((node) => ({ node: node + 1 })),
  };
  plan.push({ isOn: true, fault });
  repeat();
}

// With the argument `true`, the browser calls these functions before those of the canvas. So they
// can prevent the canvas from moving the picture while the user draws or moves a fault.
byId("picture").addEventListener("pointerdown", startDrag, true);
byId("picture").addEventListener("pointermove", continueDrag, true);
byId("picture").addEventListener("pointerup", endDrag, true);
byId("picture").addEventListener("pointercancel", endDrag, true);
document.addEventListener("keydown", (event) => event.key === "Escape" && choose(TOOLS[0]));

// If a fault is selected, its details have a button that switches it off.
document.addEventListener("details", ({ detail }) => {
  const one = detail?.fault && plannedAs(detail.fault);
  if (!one) return;
  const off = button("Switch this fault off", "Repeat the run without this fault", () => {
    one.isOn = false;
    repeat();
  });
  off.id = "off";
  byId("details").querySelector("h2").before(off, " ");
});

// ---- The tab "Change it" ------------------------------------------------------------------------

// Returns the parameters of the run as pairs of a path and a value. A path is a text such as
// "network.loss_ppm".
function paramsIn(message, path = "") {
  return Object.entries(message).flatMap(([name, value]) =>
    typeof value === "object" ? paramsIn(value, `${path}${name}.`) : [[path + name, value]],
  );
}

function faultList() {
  if (!plan.length) return [element("p", "There are none yet.")];
  return plan.map((one) => {
    const box = element("input", "");
    Object.assign(box, { type: "checkbox", checked: one.isOn, autocomplete: "off" });
    box.onchange = () => {
      one.isOn = box.checked;
      repeat();
    };
    return element("label", [box, one.text], one.isOn ? "" : "off");
  });
}

function paramForm() {
  const params = new Map(paramsIn(play.scenario.params));
  const [name, value] = [element("input", ""), element("input", "")];
  Object.assign(name, { id: "param", placeholder: "network.loss_ppm", autocomplete: "off" });
  name.setAttribute("list", "params");
  name.setAttribute("aria-label", "Name of the parameter");
  value.id = "value";
  value.setAttribute("aria-label", "Value of the parameter");
  name.oninput = () => (value.value = params.get(name.value) ?? "");
  const names = element("datalist", "");
  names.id = "params";
  names.append(
    ...[...params.keys()].map((one) => Object.assign(element("option", ""), { value: one })),
  );
  const form = element("form", [name, value, element("button", "Set")]);
  form.onsubmit = (event) => {
    event.preventDefault();
    if (!params.has(name.value)) return tell("wrong", `There is no parameter '${name.value}'.`);
    const text = value.value.trim();
    const old = params.get(name.value);
    const isSwitch = typeof old === "boolean";
    if (isSwitch && !/^(true|false)$/.test(text)) {
      return tell("wrong", `${name.value} must be true or false, not '${text}'.`);
    }
    if (/^-?\d+$/.test(old) && !/^-?\d+$/.test(text)) {
      return tell("wrong", `${name.value} must be a whole number, not '${text}'.`);
    }
    const scenario = structuredClone(play.scenario);
    const path = name.value.split(".");
    const field = path.pop();
    const message = path.reduce((outer, part) => outer[part], scenario.params);
    message[field] = isSwitch ? text === "true" : text;
    // The scenario lists the nodes that are healed at the end of the run. This list does not fit
    // another number of nodes. So delete it, and the server chooses these nodes again.
    if (field === "nodes") delete scenario.healed;
    repeat(scenario);
  };
  return [form, names];
}

function saveLinks() {
  const link = (text, ending) => {
    const made = element("a", text);
    made.href = `${RUNS}/${play.run}.${ending}`;
    made.className = ending;
    return made;
  };
  const scenario = link("Scenario", "txtpb");
  return run.verdict === "ok" ? [scenario] : [scenario, " or ", link("capsule", "capsule")];
}

// A changed run exists only in the debugger, so there is no command for it until it is saved.
if (!run.replay) byId("facts").append(" To repeat it, save it first: ", ...saveLinks());

const panel = element(
  "div",
  [
    element("h2", "Faults"),
    element("p", "Switch them off or on. In the picture, you can drag them to another time."),
    Object.assign(element("div", faultList()), { id: "faults" }),
    element("h2", "Parameters"),
    ...paramForm(),
    element("h2", "Save this run as a file"),
    ...saveLinks(),
  ],
  "change",
);
panel.id = "plan";
panel.hidden = true;
const tab = button("Change it", "Faults and parameters", () => showTab("change"));
tab.id = "change";
tab.dataset.panel = "plan";
document.querySelector(".tabs").append(tab);
document.querySelector("aside").append(panel);
if (firstTab === tab.id) showTab(tab.id);

// ---- Comparing this run with the one before the change ------------------------------------------

// The run before the user's change, with which the page compares this run. `parted` says when each
// node and each client, given by its name, did something different for the first time. Null if
// there is no earlier run, or if it is not loaded yet.
let earlier = null;

// Returns a map that contains, for the name of each node and each client, a list of texts that say
// what it did.
function linesByName(data) {
  const lines = new Map([...endpointNames.keys()].map((name) => [name, []]));
  for (const row of data.lines) {
    const text = textIn(row, 2, data);
    lines.get(text.slice(0, text.indexOf("\t")))?.push({ at: row[1], text });
  }
  return lines;
}

function verdictsText(old, now) {
  if (old === now) return `The verdict is still "${now}".`;
  const isJudged = now !== "undecided" && now !== "unsupported";
  const gone = old === "violation" && isJudged ? "The violation is gone. " : "";
  const meaning = now === "vacuous" ? ": no rule was broken, but the run tested too little" : "";
  return `${gone}The verdict was "${old}", and is now "${now}"${meaning}.`;
}

async function compare() {
  if (play.before === null) return;
  const page = await (await fetch(`${RUNS}/${play.before}`)).text();
  const json = new DOMParser().parseFromString(page, "text/html").getElementById("run");
  if (!json) return;
  const data = readRun(json.textContent);
  const parted = new Map();
  const before = linesByName(data);
  for (const [name, now] of linesByName(run)) {
    const old = before.get(name) ?? [];
    const isSame = (i) => old[i]?.at === now[i]?.at && old[i]?.text === now[i]?.text;
    let i = 0;
    while (i < Math.max(old.length, now.length) && isSame(i)) ++i;
    if (i < Math.max(old.length, now.length)) {
      parted.set(name, Math.min(old[i]?.at ?? Infinity, now[i]?.at ?? Infinity));
    }
  }
  const at = Math.min(...parted.values());
  earlier = { at, parted, states: statesIn(data) };
  const undo = element("a", "Undo");
  undo.href = `${RUNS}/${play.before}${location.hash}`;
  const verdicts = verdictsText(data.verdict, run.verdict);
  if (at === Infinity) {
    tell("", [`${verdicts} The change had no effect on any node or client.`, undo]);
  } else {
    const show = button(timeText(at), "Show this moment", () => showMoment(at));
    const bars = ". After that, thin bars above the rows show the run before the change.";
    tell("", [`${verdicts} Both runs are the same until`, show, bars, undo]);
  }
  draw();
}

// Draws a thin bar above the row of each node. The bar shows the role that the node had
// before the user changed the run. It begins when the node did something different for the first
// time, because until then, both runs are the same for this node.
function drawEarlier() {
  if (!earlier || earlier.at === Infinity || document.body.classList.contains("touring")) return;
  earlier.states.slice(0, run.nodes).forEach((states, node) => {
    const parted = earlier.parted.get(nameOf(node));
    if (parted === undefined) return;
    forVisibleStates(states, (state, x, end) => {
      const begin = Math.floor(Math.max(x, xOf(parted)));
      if (end <= begin) return;
      pen.fillStyle = state.power === POWER_DOWN ? colour("off") : colour(ROLE_COLOURS[state.role]);
      pen.fillRect(begin, endpointRows[node].top - 6, Math.ceil(end) - begin, 4);
    });
  });
  verticalLine(earlier.at, colour("soft"), [2, 3]);
}
document.addEventListener("draw", drawEarlier);

fillDetails(thingOf(view.selected));
resize(); // the new elements have made the picture smaller
compare();
