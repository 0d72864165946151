// Reacts to the mouse, to fingers and to the keyboard, and starts the page.
"use strict";

// ---- Mouse, touch and keyboard ------------------------------------------------------------------

function listen() {
  const fingers = new Map(); // the pressed pointers, and where they are
  let travelled = 0; // how far the pointer has moved since it was pressed
  canvas.addEventListener("pointerdown", (event) => {
    if (!fingers.size) travelled = 0;
    fingers.set(event.pointerId, event);
    canvas.setPointerCapture(event.pointerId);
  });
  canvas.addEventListener("pointermove", (event) => {
    const before = fingers.get(event.pointerId);
    if (!before) return point(event);
    const others = [...fingers.values()].filter((one) => one !== before);
    const moved = event.offsetX - before.offsetX;
    travelled += Math.abs(moved) + Math.abs(event.offsetY - before.offsetY);
    if (others.length) {
      // If one of two fingers moves, zoom in or out. The time under the other finger stays in its
      // place.
      const fixed = others[0].offsetX;
      const factor =
        Math.abs(before.offsetX - fixed) / Math.max(Math.abs(event.offsetX - fixed), 1);
      zoom(Math.min(Math.max(factor, 0.5), 2), fixed);
    } else if (travelled > 4) {
      byId("tip").hidden = true;
      pan(-moved);
      if (event.pointerType === "mouse") {
        byId("picture").scrollTop -= event.offsetY - before.offsetY;
      }
    }
    fingers.set(event.pointerId, event);
  });
  const release = (event) => fingers.delete(event.pointerId);
  canvas.addEventListener("pointerup", (event) => {
    if (travelled <= 4) select(thingAt(event.offsetX, event.offsetY)?.id ?? "");
    release(event);
  });
  canvas.addEventListener("pointercancel", release);
  canvas.addEventListener("pointerleave", () => (byId("tip").hidden = true));
  canvas.addEventListener(
    "wheel",
    (event) => {
      if (event.offsetX < left) return; // over the names, the wheel scrolls up and down
      event.preventDefault();
      const sideways = event.shiftKey && !event.deltaX ? event.deltaY : event.deltaX;
      if (Math.abs(sideways) > Math.abs(event.deltaY) || event.shiftKey) return pan(sideways);
      zoom(Math.exp(Math.min(Math.max(event.deltaY, -100), 100) / 400), event.offsetX);
    },
    { passive: false },
  );
  byId("picture").addEventListener("scroll", () => requestAnimationFrame(draw));

  byId("all").onclick = showAll;
  byId("violation").onclick = showViolation;
  byId("in").onclick = () => zoom(0.6);
  byId("out").onclick = () => zoom(1 / 0.6);
  byId("back").onclick = () => step(-1);
  byId("next").onclick = () => step(1);
  for (const tab of document.querySelectorAll(".tabs button")) {
    tab.onclick = () => showTab(tab.id);
  }
  let searchTimer = 0;
  byId("search").addEventListener("input", () => {
    clearTimeout(searchTimer);
    searchTimer = setTimeout(() => searchFor(byId("search").value), 150);
  });
  byId("search").addEventListener("keydown", (event) => {
    if (event.key === "Enter") {
      clearTimeout(searchTimer);
      searchFor(byId("search").value);
      stepFound(event.shiftKey ? -1 : 1);
    }
    if (event.key === "Escape") canvas.focus();
  });
  document.addEventListener("keydown", (event) => {
    if (/INPUT|SELECT/.test(event.target.tagName) || event.ctrlKey || event.metaKey || event.altKey)
      return;
    const actions = {
      ArrowLeft: () => (event.shiftKey ? pan(-width / 5) : step(-1)),
      ArrowRight: () => (event.shiftKey ? pan(width / 5) : step(1)),
      "+": () => zoom(0.6),
      "=": () => zoom(0.6),
      "-": () => zoom(1 / 0.6),
      0: showAll,
      v: () => run.violation && showViolation(),
      "/": () => byId("search").focus(),
      n: () => stepFound(1),
      N: () => stepFound(-1),
      Escape: () => select(""),
    };
    if (!actions[event.key]) return;
    event.preventDefault();
    actions[event.key]();
  });
  addEventListener("hashchange", readUrl);
  document.addEventListener("click", followLink);
  new ResizeObserver(resize).observe(byId("picture"));
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => {
    colours = {};
    draw();
  });
}

// Highlights everything that matches the query.
function searchFor(query) {
  byId("search").value = query;
  if (view.query === query) return;
  view.query = query;
  chooseHighlights();
  changed();
}

// Shows a short text about the message, fault, operation or node under the mouse pointer.
function point(event) {
  const thing = thingAt(event.offsetX, event.offsetY);
  canvas.classList.toggle("thing", thing !== null);
  const tip = byId("tip");
  tip.hidden = !thing;
  if (!thing) return;
  tip.textContent = thing.text;
  const x = Math.min(event.clientX + 14, innerWidth - tip.offsetWidth - 8);
  const y =
    event.clientY + 18 + tip.offsetHeight > innerHeight
      ? event.clientY - tip.offsetHeight - 10
      : event.clientY + 18;
  tip.style.left = `${Math.max(x, 4)}px`;
  tip.style.top = `${y}px`;
}

// ---- Start --------------------------------------------------------------------------------------

function fillHead() {
  document.body.classList.add(run.verdict);
  byId("verdict").textContent = run.verdict;
  byId("title").textContent = run.title;
  const count = run.events.toLocaleString("en");
  const nodes = run.nodes === 1 ? "1 node" : `${run.nodes} nodes`;
  const digest = Object.assign(element("code", run.digest), { id: "digest" });
  byId("facts").append(`${nodes}, ${count} events in ${timeText(run.end)}, digest `, digest, ".");
  if (outages.length) {
    const { begin, end, length, text } = outages[0];
    const outage = Object.assign(element("button", length), { id: "outage", title: text });
    outage.onclick = () => show(begin - (end - begin) / 4, end + (end - begin) / 4);
    byId("facts").append(" Longest time without service: ", outage);
  }
  if (run.replay) byId("facts").append(" To repeat it: ", element("code", run.replay));
  if (run.first > 1 || run.last < run.events) {
    const [first, last] = [run.first, run.last].map((event) => event.toLocaleString("en"));
    byId("facts").append(
      ` The run is long, so the picture shows only events ${first} to ${last}.`,
    );
  }
  byId("reason").hidden = !run.violation && !run.reason;
  byId("reason").append(
    ...(run.violation
      ? [element("b", `This rule was broken: ${run.violation.promise}`), run.violation.message]
      : [run.reason]),
  );
  if (run.violation?.entries.length) {
    const button = element("button", `Show entry ${run.violation.entries.at(-1)} in the logs`);
    button.onclick = () => {
      select(""); // so that the logs are shown as they are at the time of the violation
      showTab("show-logs");
    };
    byId("reason").append(button);
  }
  byId("violation").hidden = !run.violation;
  byId("show-logs").hidden = !run.has_log;
  byId("picture").style.setProperty("--content", `${contentHeight + 2}px`);
  byId("details").style.setProperty("--nodes", run.nodes);
  byId("outline").textContent = run.violation ? "What led to it" : "Main events";
  const used = new Set(messages.map((message) => KINDS[message.kind]));
  for (const kind of KINDS) {
    if ((run.names.length || !run.has_log) && !used.has(kind)) continue;
    const button = element("button", kind.name);
    button.style.setProperty("--kind", `var(--${kind.colour})`);
    const mark = () => button.setAttribute("aria-pressed", !view.hidden.has(kind.name));
    button.onclick = () => {
      if (!view.hidden.delete(kind.name)) view.hidden.add(kind.name);
      mark();
      changed();
    };
    mark();
    byId("kinds").append(button);
  }
}

const hasView = location.hash.includes("t=");
const firstTab = new URLSearchParams(location.hash.slice(1)).get("tab");
chooseHighlights();
readUrl();
fillHead();
fillCulprits();
showTab(byId(firstTab)?.dataset.panel ? firstTab : shownTab);
resize();
listen();
if (!hasView && !view.selected) {
  if (!run.violation) showAll();
  else if (!messages.length) showFailure();
  else if (!run.violation.is_stall && !run.violation.is_hang) showDecisiveStep();
  else if (run.events <= SMALL_EVENT_COUNT) showStory();
  else showViolation();
  if (!messages.length) scrollToFailure();
}
