"""Tests that the README's headline figures are those of the performance page."""

import sys
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "bench"))

import readme


class Headlines(unittest.TestCase):
    def test_headlines_are_current(self):
        text, page = (ROOT / "README.md").read_text(), (ROOT / "docs/performance.md").read_text()
        self.assertEqual(text, readme.updated(text, page), "run python3 bench/readme.py docs/performance.md README.md")

    def test_readme_has_at_most_700_words(self):
        self.assertLessEqual(len((ROOT / "README.md").read_text().split()), 700)
