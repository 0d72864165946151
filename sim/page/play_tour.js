// A guided tour for people who have heard of Raft, but do not know how it works.
"use strict";

// Returns a run of the tour, as a message of type Scenario in JSON. The run has only one client, so
// that few events happen and the picture is easy to read.
function runOf(title, fault, params = {}) {
  const workload = { clients: 1, names: 1, think_us_max: 120000, get_percent: 0 };
  const nodes = params.nodes ?? 3;
  return {
    seed: 3,
    story: title,
    params: { nodes, duration_ms: 1800, steady_ms: 1000, workload, ...params },
    fault,
    healed: Array.from({ length: nodes }, (_, i) => i + 1),
  };
}
const at = (ms) => ({ at_ms: ms });

// Each step has a text. `find` selects an event: each of its patterns must match a line of the
// trace, one after the other, and the last of these lines is shown. The picture then shows `ms`
// milliseconds around this event, or 14 if `ms` is missing. A step with a `task` waits until the
// user has added a fault to the run: with the button `tool`, at n1, from `begin` to `end`.
const STORIES = [
  {
    title: "Three computers choose a leader",
    scenario: runOf("Three computers choose a leader", []),
    steps: [
      {
        text:
          "These three computers, n1, n2 and n3, all store the same counter. If one of them " +
          "breaks, nothing is lost. Each of them has a row, and time runs from left to right.",
      },
      {
        text:
          "At first, there is no leader, and each computer waits for a random time. The timer of " +
          "n1 runs out first, so n1 asks the others whether they would vote for it.",
        find: [/^n1\t.*asks for pre-votes/],
      },
      {
        text:
          "n1 has its own vote and that of another computer. Two of three are a majority, so n1 " +
          "is now the leader, and its row turns violet. Nobody votes twice in the same " +
          "election, so there can never be two winners.",
        find: [/^n1\t.*elected leader/],
      },
      {
        text:
          "A client wants to add 1 to the counter. It may ask any computer, which passes the " +
          "request on to the leader. The leader does not answer yet. It first writes the " +
          "request to a list, its log, and sends it to the others.",
        find: [/increment.*proposes entry/],
      },
      {
        text:
          "Now a majority has the new entry on disk, and the leader answers. The client can rely " +
          "on this answer: even if one computer breaks, another one still has the entry.",
        find: [/increment.*proposes entry/, /committed up to.*increment/],
      },
    ],
  },
  {
    title: "You cut the leader off",
    scenario: runOf("You cut the leader off", []),
    steps: [
      {
        text: "What happens if nobody can reach the leader any more? Find out:",
        task: {
          words:
            "Press “Cut off” above the picture. Then drag over the violet row of n1, from about " +
            "600 ms to 1300 ms.",
          tool: "Cut off",
          begin: 600000,
          end: 1300000,
        },
      },
      {
        text:
          "The leader regularly sends a heartbeat to show that it is alive. The others no longer " +
          "hear it, so one of them starts an election, and becomes the leader of term 2. A term " +
          "is the time from one election to the next. The cluster keeps counting.",
        find: [/^n[23]\t.*elected leader of term 2/],
        ms: 1000,
      },
      {
        text:
          "Were there two leaders at the same time? Perhaps for a moment. But the old one could " +
          "not reach a majority, so it could not confirm any change. When it noticed this, it " +
          "stepped down.",
        find: [/^n1\t.*no longer leader of term 1/],
        ms: 1000,
      },
      {
        text:
          "The network works again. The old leader hears of term 2, follows the new leader, and " +
          "gets all entries that it has missed. Look at the curve below its row: it catches up " +
          "at once.",
        find: [/ends: fault/, /^n1\t.*leader of term 2/, /^n1\t.*appended entr/],
        ms: 200,
      },
    ],
  },
  {
    title: "Half is not a majority",
    scenario: runOf(
      "Half is not a majority",
      [
        {
          id: 1,
          kind: "PARTITION",
          trigger: at(700),
          duration_ms: 600,
          target: [{ node: 1 }, { node: 2 }],
        },
      ],
      { nodes: 4, duration_ms: 2000 },
    ),
    steps: [
      {
        text:
          "This cluster has four computers, and the network splits it into halves. n1 and n2 " +
          "can reach each other, and so can n3 and n4.",
        find: [/^fault\tfault 1/],
        ms: 200,
      },
      {
        text:
          "Three of four would be a majority, but each half has only two. So the leader steps " +
          "down, and neither half can elect a new one. The client has to wait. This is better " +
          "than two halves that disagree about the counter.",
        find: [/no longer leader/],
        ms: 800,
      },
      {
        text:
          "The network works again, and soon there is a new leader. A fourth computer does not " +
          "help: a cluster of four survives the loss of only one computer, just like a cluster " +
          "of three. So most clusters have three or five.",
        find: [/ends: fault/, /elected leader/],
        ms: 800,
      },
    ],
  },
  {
    title: "The power fails everywhere",
    scenario: runOf("The power fails everywhere", [
      { id: 1, kind: "CRASH_ALL", trigger: at(700), duration_ms: 200 },
    ]),
    steps: [
      {
        text: "All three computers lose power at the same moment. Their memory is now empty.",
        find: [/^fault\tfault 1/],
        ms: 400,
      },
      {
        text:
          "The power is back, and each computer reads its log from its disk. Every change that " +
          "was confirmed to a client is there, because the leader had waited for the disks.",
        find: [/ends: fault/, /has read its disk/],
        ms: 600,
      },
      {
        text:
          "They elect a leader, and continue counting where they left off. This is how Raft " +
          "works: one leader, a majority for every decision, and nothing confirmed before it " +
          "is on disk.",
        find: [/ends: fault/, /elected leader/],
        ms: 600,
      },
      {
        text:
          "Now try to break it. Crash two computers at once, or hang the disk of the leader. If " +
          "you ever see the verdict “violation” in a run, you have found a bug in Tally.",
      },
    ],
  },
];

// The tour has several stories, each with several steps. For the page of each run, the browser
// stores which step it shows: [story, step]. So the tour also follows when the user goes back to an
// earlier page.
const keepPlace = (address, place) => sessionStorage.setItem(address, JSON.stringify(place));
function tourPlace() {
  const place = JSON.parse(sessionStorage.getItem(location.pathname));
  // After a restart of the debugger, the same address can belong to another run. So use the stored
  // step only if its story is about this run.
  return place && STORIES[place[0]].title === run.title ? place : null;
}

async function openStory(story) {
  const address = await addRun(RUNS, STORIES[story].scenario);
  if (!address) return;
  keepPlace(address, [story, 0]);
  location.href = address;
}

// Returns the number of the event that the patterns find, or undefined.
function findEvent(patterns) {
  let i = 0;
  for (const row of run.lines) {
    if (patterns[i].test(textIn(row, 2)) && ++i === patterns.length) return row[0];
  }
  return undefined;
}

function goToStep(story, step) {
  keepPlace(location.pathname, [story, step]);
  const { find, ms = 14 } = STORIES[story].steps[step];
  const event = find && findEvent(find);
  select(event === undefined ? "" : `e${event}`);
  const half = ms * 500;
  if (event === undefined) showAll();
  else show(thingOf(view.selected).at - half, thingOf(view.selected).at + half);
  fillTour();
}

const taskOf = (place) => place && STORIES[place[0]].steps[place[1]].task;

// Shows where the user should drag the mouse, as soon as the right button is pressed.
function drawTask() {
  const task = taskOf(tourPlace());
  if (!task || tool.name !== task.tool) return;
  const { top, bottom } = endpointRows[0];
  const [x, end] = [xOf(task.begin), xOf(task.end)];
  pen.setLineDash([6, 4]);
  pen.lineWidth = 2;
  box(x, top - 4, end - x, bottom - top + 8, "transparent", colour("fault"));
  pen.lineWidth = 1;
  pen.setLineDash([]);
  label(["drag from here to the right", "drag here"], x, end, bottom + 16, colour("ink"));
}
document.addEventListener("draw", drawTask);

const card = element("div", "", "tour");
card.setAttribute("aria-live", "polite");

function fillTour() {
  const place = tourPlace();
  card.hidden = !place;
  document.body.classList.toggle("touring", Boolean(place));
  for (const one of TOOLS) one.button.classList.toggle("wanted", one.name === taskOf(place)?.tool);
  draw();
  if (!place) return;
  showTab("show-logs");
  const [story, step] = place;
  const { title, steps } = STORIES[story];
  const { text, task, find } = steps[step];
  // A story is told only if all of it has happened.
  const isMissing = find && steps.some((one) => one.find && findEvent(one.find) === undefined);
  const words = isMissing
    ? "Your run took another course than this story. Perhaps the fault was too short or too " +
      "long, or hit another computer. Go back, and try again."
    : text;
  const back = button("Back", "The previous step", () => {
    // In the previous step, the user had to change the run. So that step belongs to another run
    // than this one. Start the story again from its first step.
    if (isMissing || steps[step - 1].task) openStory(story);
    else goToStep(story, step - 1);
  });
  back.id = "tour-back";
  back.hidden = step === 0 && !isMissing;
  const doIt = button("Do it for me", "Add this fault without the mouse", () =>
    addFault(TOOLS.find((one) => one.name === task.tool).kind, [0], task.begin, task.end),
  );
  doIt.hidden = !task;
  const isLast = step + 1 === steps.length;
  const isEnd = isLast && story + 1 === STORIES.length;
  const next = button(isLast && !isEnd ? `Next: ${STORIES[story + 1].title}` : "Next", "", () =>
    isLast ? openStory(story + 1) : goToStep(story, step + 1),
  );
  next.id = "tour-next";
  next.hidden = Boolean(task || isMissing) || isEnd;
  const end = button("End the tour", "You can keep exploring this run", () => {
    keepPlace(location.pathname, null);
    showTab("outline");
    fillTour();
  });
  card.replaceChildren(
    element("h2", `${story + 1}. ${title}`),
    element("p", words),
    ...(task ? [element("p", task.words, "task")] : []),
    element("div", [back, next, doIt, end], "buttons"),
  );
  // So the key Enter alone leads through the whole tour.
  [next, doIt, isMissing ? back : end].find((one) => !one.hidden).focus({ preventScroll: true });
}

document.querySelector("aside").prepend(card);
document.addEventListener("rerun", ({ detail }) => {
  const place = tourPlace();
  if (!place) return;
  const [story, step] = place;
  // Any other change ends the tour, whose texts are about the unchanged run.
  if (taskOf(place)) keepPlace(detail, [story, step + 1]);
});
const tourButton = button("Tour", "How Raft works, in four short stories", () => openStory(0));
tourButton.id = "tour";
bar.append(tourButton);

// If the user has not named a run, the tour begins by itself. It does so only once, so that people
// can go back to the first run.
if (play.tour && !sessionStorage.getItem("tour")) {
  sessionStorage.setItem("tour", "begun");
  openStory(0);
} else if (tourPlace()) {
  goToStep(...tourPlace());
} else {
  fillTour();
}
