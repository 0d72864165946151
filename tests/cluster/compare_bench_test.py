"""Tests the statistics of `./dev bench against COMMIT`."""

import pathlib
import random
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tools/bench"))
from compare_bench import median_interval  # noqa: E402


class MedianInterval(unittest.TestCase):
    def test_outliers_barely_affect_the_median_interval(self):
        quiet = [1 + number / 1000 for number in range(-20, 21)]
        disturbed = [0.1, 0.1, 9, 9] + quiet
        self.assertAlmostEqual(median_interval(disturbed)[0], 1)
        self.assertGreater(median_interval(disturbed)[1], 0.97)
        self.assertLess(median_interval(disturbed)[2], 1.03)

    def test_the_interval_has_about_95_percent_coverage(self):
        random.seed(1)
        hits = 0
        for _ in range(2000):
            _, low, high = median_interval([random.gauss(1, 0.1) for _ in range(40)])
            hits += low <= 1 <= high
        self.assertGreater(hits / 2000, 0.94)
        self.assertLess(hits / 2000, 0.99)

    def test_a_single_value_gives_an_interval_of_zero_width(self):
        self.assertEqual(median_interval([2.0]), (2.0, 2.0, 2.0))
