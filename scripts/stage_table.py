"""Parses tests/stages.ini and selects stages from it. That file describes its keys."""

import configparser
import difflib
import shlex
from dataclasses import dataclass

# Each tier includes those before it.
TIERS = ("quick", "ci", "system", "full")
KEYS = {"tier", "needs", "packages", "run", "full", "tests", "ignored", "threads", "files", "export", "alone"}


class StageError(Exception):
    """The table or the selection is invalid."""


@dataclass(frozen=True)
class Stage:
    name: str
    tier: str
    needs: list[str]
    packages: list[str]
    run: str
    full: str
    tests: str
    ignored: bool
    threads: int
    files: list[str]
    export: str
    alone: bool

    @property
    def suite(self) -> str:
        return self.name.split("-")[0]

    def command(self, full: bool) -> str:
        """Returns the stage's Bash script. `full` selects the long variant, if there is one."""
        if self.tests:
            ignored = "only" if self.ignored else "default"
            options = f"--no-tests=fail --run-ignored={ignored} --test-threads={self.threads}"
            return f"scripts/nextest.sh run {options} --filterset {shlex.quote(self.tests)}"
        return self.full if full and self.full else self.run


def parse_stage(name: str, section: configparser.SectionProxy) -> Stage:
    if unknown := set(section) - KEYS:
        raise StageError(f"stage {name} has unknown keys: {', '.join(sorted(unknown))}")
    stage = Stage(
        name=name,
        tier=section.get("tier", ""),
        needs=section.get("needs", "").split(),
        packages=section.get("packages", "").split(),
        run=section.get("run", "").strip(),
        full=section.get("full", "").strip(),
        tests=" ".join(section.get("tests", "").split()),
        ignored=section.getboolean("ignored", False),
        threads=section.getint("threads", 2),
        files=section.get("files", "").split(),
        export=section.get("export", ""),
        alone=section.getboolean("alone", False),
    )
    if stage.tier not in (*TIERS, "named", "prerequisite"):
        raise StageError(f"stage {name} has the unknown tier '{stage.tier}'")
    if bool(stage.run) == bool(stage.tests):
        raise StageError(f"stage {name} needs exactly one of 'run' and 'tests'")
    return stage


def load(text: str) -> dict[str, Stage]:
    """Returns the stages by name. A stage must follow its prerequisites, which rules out cycles."""
    parser = configparser.ConfigParser(interpolation=None)
    try:
        parser.read_string(text)
    except configparser.Error as error:
        raise StageError(str(error)) from error
    table: dict[str, Stage] = {}
    for name in parser.sections():
        stage = parse_stage(name, parser[name])
        if missing := [need for need in stage.needs if need not in table]:
            raise StageError(f"stage {name} needs {', '.join(missing)}, which no earlier section defines")
        table[name] = stage
    return table


def select(table: dict[str, Stage], tier: str, only: list[str]) -> list[Stage]:
    """Returns the stages named in `only`, whatever their tier, or else the stages up to `tier`."""
    for name in only:
        if name not in table:
            similar = "".join(f" Did you mean {match}?" for match in difflib.get_close_matches(name, table, n=1))
            raise StageError(f"unknown stage '{name}'.{similar} 'make stages' lists the stages.")
    if only:
        return [stage for stage in table.values() if stage.name in only]
    return [stage for stage in table.values() if stage.tier in TIERS[: TIERS.index(tier) + 1]]


def with_prerequisites(table: dict[str, Stage], selected: list[Stage]) -> list[Stage]:
    """Returns `selected` and all that they need. Each prerequisite precedes its first user."""
    found: dict[str, Stage] = {}
    for stage in selected:
        for need in with_prerequisites(table, [table[name] for name in stage.needs]):
            found.setdefault(need.name, need)
        found.setdefault(stage.name, stage)
    return list(found.values())


def markdown(table: dict[str, Stage]) -> str:
    """Returns the page that lists the stages by suite and tier."""
    tiers = (*TIERS, "named")
    stages = [stage for stage in table.values() if stage.tier in tiers]
    rows = [["Suite", *(f"`{tier}`" for tier in tiers)], ["---"] * (len(tiers) + 1)]
    for suite in sorted({stage.suite for stage in stages}):
        own = [stage for stage in stages if stage.suite == suite]
        rows.append([suite, *(", ".join(f"`{stage.name}`" for stage in own if stage.tier == tier) for tier in tiers)])
    head = "# Stages\n\nThis page is generated from [`stages.ini`](stages.ini). [Test suites](README.md) says what each suite checks.\n\n"
    return head + "".join(f"| {' | '.join(row)} |\n" for row in rows)
