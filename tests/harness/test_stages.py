"""Tests the stage runner, the check for unstaged tests, and the setup scripts."""

import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "scripts"))

import stage_table
import unstaged_tests

TABLE = """
[tool]
tier = prerequisite
run = touch "$LOGS/tool-built"; echo /path/to/tool
export = TOOL
[absent]
tier = prerequisite
run = echo "needs a device"; exit 77
[broken]
tier = prerequisite
run = false
[plain]
tier = quick
run = true
[after-exclusive]
tier = named
run = test -e "$LOGS/exclusive-done"
[exclusive]
tier = named
alone = yes
run = sleep 1; touch "$LOGS/exclusive-done"
[skips]
tier = quick
needs = absent
run = true
[rocksdb]
tier = ci
run = echo "${ROCKSDB:-any}"
[uses-tool]
tier = system
needs = tool
run = test "$TOOL" = /path/to/tool
full = echo long variant
[fails-early]
tier = full
run =
  false | cat
  true
[uses-broken]
tier = full
needs = absent broken
run = true
[by-name]
tier = named
run = false
[etcd-suite]
tier = named
run = echo "failed: TestAlarm"; seq 9; false
"""


class TemporaryDirectoryTest(unittest.TestCase):
    def setUp(self):
        self.directory = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.directory)


class Runner(TemporaryDirectoryTest):
    def check(self, tier, variables, status, *texts):
        table = self.directory / "stages.ini"
        table.write_text(TABLE)
        environment = {"PATH": os.environ["PATH"], "CARGO_TARGET_DIR": str(self.directory), **variables}
        command = [sys.executable, "-B", ROOT / "scripts/stages.py", tier, f"--table={table}"]
        result = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120, check=False)
        output = result.stdout + result.stderr
        self.assertEqual(result.returncode, status, output)
        for text in texts:
            self.assertIn(text, output)
        return output

    def test_unknown_name_fails(self):
        self.check("quick", {"ONLY": "plain plian"}, 2, "unknown stage 'plian'. Did you mean plain?")

    def test_skip_is_counted_and_named(self):
        self.check("quick", {}, 0, "skipped skips: needs a device", "stages: 1 passed, 0 failed, 1 skipped")

    def test_skip_fails_in_ci(self):
        self.check("quick", {"CI": "true"}, 1, "stages: 1 passed, 0 failed, 1 skipped")

    def test_skip_of_a_named_stage_fails(self):
        self.check("quick", {"ONLY": "plain skips"}, 1, "stages: 1 passed, 0 failed, 1 skipped")

    def test_only_builds_just_the_prerequisites_of_its_stages(self):
        built = self.directory / "test-logs/tool-built"
        self.check("full", {"ONLY": "plain"}, 0, "stages: 1 passed, 0 failed, 0 skipped")
        self.assertFalse(built.exists())
        self.check("quick", {"ONLY": "uses-tool"}, 0, "stages: 1 passed, 0 failed, 0 skipped")
        self.assertTrue(built.exists())

    def test_other_stages_wait_for_a_stage_that_runs_alone(self):
        self.check("quick", {"ONLY": "after-exclusive exclusive"}, 0, "stages: 2 passed, 0 failed, 0 skipped")

    def test_summary_has_the_failed_test_and_the_last_lines(self):
        self.check("quick", {"ONLY": "etcd-suite"}, 1, "exit status 1\n  failed: TestAlarm\n  6\n  7\n  8\n  9\n")

    def test_tier_includes_the_tiers_before_it(self):
        self.check("ci", {}, 0, "stages: 2 passed, 0 failed, 1 skipped")
        self.check("system", {}, 0, "stages: 3 passed, 0 failed, 1 skipped")

    def test_only_the_tiers_after_ci_require_rocksdbs_source_build(self):
        log = self.directory / "test-logs/rocksdb.log"
        self.check("ci", {}, 0)
        self.assertEqual(log.read_text(), "any\n")
        self.check("quick", {"ONLY": "rocksdb uses-tool"}, 0)
        self.assertEqual(log.read_text(), "source\n")

    def test_run_ends_with_its_slowest_stages_and_its_total(self):
        output = self.check("quick", {"ONLY": "plain exclusive by-name"}, 1)
        times = re.findall(r"(\d+) min (\d\d) s  (\S+)\n", output)
        seconds = {name: 60 * int(minutes) + int(rest) for minutes, rest, name in times}
        self.assertEqual(set(seconds), {"plain", "exclusive", "by-name", "total"})
        self.assertTrue(output.endswith(" s  total\n"), output)
        self.assertGreaterEqual(seconds["exclusive"], 1)
        self.assertGreaterEqual(seconds.pop("total"), max(seconds.values()))
        self.assertEqual(list(seconds.values()), sorted(seconds.values(), reverse=True))

    def test_full_tier_continues_after_failures_and_omits_named_stages(self):
        failures = "failed fails-early: exit status 1", "failed uses-broken: its prerequisite broken failed"
        self.check("full", {}, 1, *failures, "stages: 3 passed, 2 failed, 1 skipped")
        self.assertEqual((self.directory / "test-logs/uses-tool.log").read_text(), "long variant\n")


class Table(unittest.TestCase):
    table = stage_table.load((ROOT / "tests/stages.ini").read_text())

    def test_each_stage_is_named_after_its_suite(self):
        suites = {path.name for path in (ROOT / "tests").iterdir() if path.is_dir()} | {"unit", "server", "lint"}
        self.assertEqual([stage.name for stage in self.table.values() if stage.tier != "prerequisite" and stage.suite not in suites], [])

    def test_list_of_stages_is_current(self):
        page = ROOT / "tests/STAGES.md"
        if os.environ.get("QUORATE_WRITE"):
            page.write_text(stage_table.markdown(self.table))
        self.assertEqual(page.read_text(), stage_table.markdown(self.table), "run this test with QUORATE_WRITE=1")

    def test_quick_tier_needs_only_the_rust_build(self):
        stages = stage_table.with_prerequisites(self.table, stage_table.select(self.table, "quick", []))
        self.assertEqual([stage.name for stage in stages if stage.tier != "quick"], ["quick-build"])

    def test_invalid_stages_are_rejected(self):
        for body in ("tier = quik\nrun = x", "tier = quick", "tier = quick\nrun = x\nneed = b", "tier = quick\nrun = x\nneeds = a"):
            with self.subTest(body), self.assertRaises(stage_table.StageError):
                stage_table.load(f"[a]\n{body}")

    def test_files_that_no_stage_reaches_are_reported(self):
        stages = stage_table.load("[a]\ntier = quick\nrun = tests/a/run.sh\nfiles = tests/a/*_test.go").values()
        sources = {
            "tests/a/run.sh": '# tests/b/run.sh\n. "$here/steps.sh"',
            "tests/a/steps.sh": "",
            "tests/a/one_test.go": "",
            "tests/b/run.sh": "",
            "tests/b/steps.sh": "",
            "tests/b/two_test.go": "",
        }
        expected = ["tests/b/run.sh", "tests/b/steps.sh", "tests/b/two_test.go"]
        self.assertEqual(unstaged_tests.unstaged_files(list(stages), sources), expected)


class SetupWithoutDpkg(TemporaryDirectoryTest):
    def run_setup(self, *packages):
        for tool in ("bash", "sed", "dirname", "cut", "sort", "head", "clang", "cmake", "make", "g++", "cargo", "rustc"):
            (self.directory / tool).symlink_to(shutil.which(tool))
        environment = {**os.environ, "PATH": str(self.directory)}
        command = [ROOT / "scripts/setup.sh", *packages]
        return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)

    def test_present_tools_are_accepted(self):
        result = self.run_setup()
        self.assertEqual(result.returncode, 0, result.stderr)

    def test_missing_tool_is_named(self):
        result = self.run_setup("no-such-tool")
        self.assertEqual(result.returncode, 1)
        self.assertIn("missing: no-such-tool.", result.stderr)


class LibraryChoice(TemporaryDirectoryTest):
    """Runs libraries.sh with stubs of the three scripts that provide the libraries."""

    def configure(self, built=False, published=True, **variables):
        scripts = self.directory / "scripts"
        scripts.mkdir()
        (self.directory / ".cargo").mkdir()
        shutil.copy(ROOT / "scripts/libraries.sh", scripts)
        stubs = {
            "cargo": "true",
            "jemalloc.sh": """echo '/a "b"/libjemalloc.a'""",
            "rocksdb.sh": f'[ "$1" != --built ] || exit {int(not built)}; echo /source',
            "rocksdb-prebuilt.sh": "echo /published" if published else "exit 1",
        }
        for name, script in stubs.items():
            (scripts / name).write_text(f"#!/bin/sh\n{script}\n")
            (scripts / name).chmod(0o755)
        environment = {"PATH": f"{scripts}:{os.environ['PATH']}", **variables}
        subprocess.run([scripts / "libraries.sh", "--configure"], env=environment, check=True)
        return (self.directory / ".cargo/libraries.toml").read_text()

    def test_published_build_is_preferred_to_compiling(self):
        config = self.configure()
        self.assertIn('ROCKSDB_LIB_DIR = "/published"\nROCKSDB_PUBLISHED = "1"\n', config)
        self.assertIn(r'JEMALLOC_OVERRIDE = "/a \"b\"/libjemalloc.a"', config)

    def test_source_build_is_used_without_a_published_build(self):
        self.assertIn('"/source"\nROCKSDB_STATIC = "1"\n', self.configure(published=False))

    def test_source_build_is_used_once_it_exists(self):
        self.assertIn('"/source"\nROCKSDB_STATIC = "1"\n', self.configure(built=True))

    def test_source_build_is_used_on_request(self):
        self.assertIn('"/source"\nROCKSDB_STATIC = "1"\n', self.configure(ROCKSDB="source"))
