#!/usr/bin/env python3
"""Measures how long a browser needs to open the page about a run, and to draw it while the user
zooms.

Each run ends with a violation as soon as it has the given number of events, so the page opens on
the last of them. The frames are measured in three places: where the page opens, in the whole run,
and halfway between the two. Every figure is the median of several measurements.
"""

import argparse
import pathlib
import statistics
import tempfile

import harness  # noqa: F401
from report_test import Browser, tallysim

# JavaScript that measures how smoothly the page zooms. It zooms in and out for 40 frames, and
# returns each frame's duration in milliseconds.
ZOOM = """
    const done = arguments[0], times = [];
    let before = 0;
    const frame = (now) => {
        if (before) times.push(now - before);
        before = now;
        if (times.length === 40) return done(times);
        zoom(times.length < 20 ? 0.97 : 1 / 0.97);
        requestAnimationFrame(frame);
    };
    requestAnimationFrame(frame);"""


def frame_ms(browser):
    return statistics.median(browser.call("POST", "/execute/async", {"script": ZOOM, "args": []}))


def measure(browser, page, rounds):
    """Returns the time to open the page, and the times per frame in the three places, all in
    milliseconds.
    """
    opened, frames = [], []
    for _ in range(rounds):
        browser.open(page)
        opened.append(browser.evaluate(
            "performance.getEntriesByType('navigation')[0].loadEventEnd"))
        here = frame_ms(browser)
        browser.evaluate("(zoom(Math.sqrt((run.end - pageBegin) / (view.to - view.from))), 0)")
        between = frame_ms(browser)
        browser.evaluate("(showAll(), 0)")
        frames.append([here, between, frame_ms(browser)])
    return statistics.median(opened), [statistics.median(place) for place in zip(*frames)]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--events", type=int, nargs="+", default=[10_000, 100_000, 1_000_000])
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    browser = Browser()
    try:
        with tempfile.TemporaryDirectory() as directory:
            for count in options.events:
                page = pathlib.Path(directory) / "run.html"
                done = tallysim("report", "--seed", "4", "--set", "duration_ms=10000000",
                                "--set", f"event_count_max={count}", "--out", page)
                if done.returncode != 0:
                    raise SystemExit(done.stderr)
                opened, frames = measure(browser, page, options.rounds)
                print(f"{count:>9,} events: {page.stat().st_size / 1e6:5.1f} MB, opened in "
                      f"{opened:5.0f} ms; ms per frame: {frames[0]:.0f} where it opens, "
                      f"{frames[1]:.0f} between, {frames[2]:.0f} in the whole run", flush=True)
    finally:
        browser.close()


if __name__ == "__main__":
    main()
