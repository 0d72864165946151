// Shows when the failure of a run became inevitable. For each of several moments, the server
// repeats the run many times. Each repetition is the same until this moment, and then has other
// random delays, losses and election timeouts. The curve over the picture shows how many of these
// runs still fail.
// Where the curve rises, something has happened that the failure needs.
"use strict";

const POINTS_MAX = 24;
const RUNS_MAX = 300; // for each moment

// How often the run still fails if it has other random numbers from a certain moment on. Each
// element has the fields `at` (this moment), `runs` (how many such runs there were) and `failed`
// (how many of them failed). The elements are sorted by time.
let odds = [];
let isCounting = false;

const shareOf = (point) => point.failed / Math.max(point.runs, 1);

// Returns Wilson's interval for the true share. It has three standard deviations, because many
// moments are compared, and again after each batch of runs.
function rangeOf({ runs, failed }) {
  const z = 3;
  const middle = failed + (z * z) / 2;
  const half = z * Math.sqrt((failed * (runs - failed)) / Math.max(runs, 1) + (z * z) / 4);
  return { low: (middle - half) / (runs + z * z), high: (middle + half) / (runs + z * z) };
}

// Returns the two moments between which the share of failing runs has certainly risen fastest, or
// null if chance can explain all differences. They need not be neighbours.
function certainRise() {
  let best = null;
  let bestSlope = 0;
  odds.forEach((before, i) => {
    for (const after of odds.slice(i + 1)) {
      const rise = rangeOf(after).low - rangeOf(before).high;
      const slope = rise / Math.sqrt(after.at - before.at);
      if (slope > bestSlope) [best, bestSlope] = [[before, after], slope];
    }
  });
  return best;
}

// Returns the moment for which more runs are needed, or undefined if there are enough. First, each
// moment gets a few runs. Then new moments are added where the curve has certainly risen, so
// that the cause can be found more precisely.
function nextPoint() {
  const rough = odds.find((point) => point.runs < 10);
  if (rough) return rough;
  const [before, after] = certainRise() ?? [];
  const areNeighbours = before && odds.indexOf(after) === odds.indexOf(before) + 1;
  if (odds.length < POINTS_MAX && areNeighbours && after.at - before.at > run.end / 500) {
    const point = { at: Math.round((before.at + after.at) / 2), runs: 0, failed: 0 };
    odds.splice(odds.indexOf(after), 0, point);
    return point;
  }
  const fewest = odds.reduce((a, b) => (b.runs < a.runs ? b : a));
  return fewest.runs < RUNS_MAX ? fewest : undefined;
}

async function count() {
  if (isCounting) {
    isCounting = false; // the loop below stops after the current request
    return;
  }
  isCounting = true;
  showAll(); // the curve covers the whole run
  const steps = 8;
  if (!odds.length) {
    for (let i = 0; i <= steps; ++i) {
      odds.push({ at: Math.round((run.violation.at * i) / steps), runs: 0, failed: 0 });
    }
  }
  for (let point = nextPoint(); point && isCounting; point = nextPoint()) {
    const answer = await ask(`${RUNS}/${play.run}/odds`, { at_us: point.at, first: point.runs });
    if (answer.error) {
      isCounting = false;
      return tell("wrong", answer.error);
    }
    point.runs += answer.runs;
    point.failed += answer.failed;
    tellOdds();
    draw();
  }
  isCounting = false;
  tellOdds();
}

function tellOdds() {
  const total = odds.reduce((sum, point) => sum + point.runs, 0);
  const percent = (point) => {
    const { low, high } = rangeOf(point);
    return `${Math.max(Math.floor(100 * low), 0)} to ${Math.min(Math.ceil(100 * high), 100)} %`;
  };
  const [before, after] = certainRise() ?? [];
  let words = ["No moment stands out yet: chance can explain all differences."];
  if (before) {
    const margin = (after.at - before.at) / 2;
    words = [
      `If all delays, losses and election timeouts change from ${timeText(before.at)} on, ` +
        `${percent(before)} of the runs fail. If they change only from ` +
        `${timeText(after.at)} on, ${percent(after)} fail.`,
      button("What happened there?", "Show this part of the run", () =>
        show(before.at - margin, after.at + margin),
      ),
    ];
  } else if (rangeOf(odds[0]).low > 0.5) {
    words = [
      `${percent(odds[0])} of the runs fail even if all delays, losses and election timeouts ` +
        "are different from the very start. So look for the cause in the faults, the " +
        "client requests and the parameters, which stay the same.",
    ];
  }
  const state = odds.some((point) => point.runs < RUNS_MAX) ? " so far; more may move this" : "";
  tell("", [...words, ` (${total} runs${state})`]);
  oddsButton.textContent = isCounting ? "Stop" : "When was it too late?";
}

function drawOdds() {
  const known = odds.filter((point) => point.runs);
  if (!known.length) return;
  const scroll = byId("picture").scrollTop;
  const yAt = (share) => scroll + height - 14 - share * (height - AXIS - 60);
  const yOf = (point) => yAt(shareOf(point));
  // The band shows where the true share lies.
  pen.fillStyle = pen.strokeStyle = colour("bad");
  pen.globalAlpha = 0.15;
  pen.beginPath();
  for (const point of known) pen.lineTo(xOf(point.at), yAt(rangeOf(point).low));
  for (const point of known.toReversed()) pen.lineTo(xOf(point.at), yAt(rangeOf(point).high));
  pen.fill();
  pen.globalAlpha = 1;
  pen.lineWidth = 2.5;
  pen.beginPath();
  for (const point of known) pen.lineTo(xOf(point.at), yOf(point));
  pen.stroke();
  pen.lineWidth = 1;
  let end = -Infinity; // where the previous label ends
  for (const point of known) {
    const text = `${Math.round(100 * shareOf(point))} %`;
    const size = pen.measureText(text).width + 8;
    // Keep the label inside the picture, because "50 %" would otherwise be cut to "0 %".
    const x = Math.min(Math.max(xOf(point.at) - size / 2, left), width - size);
    if (x < end || xOf(point.at) < left || xOf(point.at) > width) continue;
    end = x + size;
    box(x, yOf(point) - 8, size, 16, colour("bad"));
    pen.fillStyle = colour("bad-ink");
    pen.fillText(text, x + 4, yOf(point));
  }
}
document.addEventListener("draw", drawOdds);

const oddsButton = button(
  "When was it too late?",
  "Repeat the run with different random numbers to see when the failure became inevitable",
  count,
);
oddsButton.id = "odds";
oddsButton.className = "right";
if (run.violation) bar.append(oddsButton);
