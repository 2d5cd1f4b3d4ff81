#!/usr/bin/env python3
"""commands.py OURS THEIRS OUTCOMES PAGE     each command and flag of etcdctl and etcdutl beside ours, as a page.

OURS and THEIRS are folders with programs `etcdctl` and `etcdutl`; what they have is read off their help. OUTCOMES is what compare.sh,
utl.sh and long.sh recorded: a line for each command line that they gave to both, with `same`, or `better` where ours was held against what
is right.

Fails when a command or a flag of etcd's is missing here, when nothing compares a command, when a difference has no reason in REASONS or a
reason no difference, and when PAGE is not what comes out. QUORATE_WRITE=1 writes PAGE.
"""
import os
import re
import shlex
import subprocess
import sys

# What ours does otherwise, and why.
REASONS = {
    "etcdctl completion": "Prints Quorate's own scripts.",
    "etcdctl endpoint health": "Exits with code 7 if authentication fails, instead of reporting an unhealthy member.",
    "etcdctl get": "As in all commands, a flag overrides its environment variable. Prompts go to stderr.",
    "etcdctl lock": "Reports a lost lock immediately and exits with an error. `--stop-on-loss` also stops the program that runs under the lock.",
    "etcdctl options": "Prints Quorate's own text.",
    "etcdctl txn": "Prompts go to stderr.",
    "etcdctl user add": "Prompts go to stderr.",
    "etcdutl completion": "Prints Quorate's own scripts.",
    "etcdutl defrag": "Works on Quorate's data only. Use etcd's etcdutl for etcd's data.",
    "etcdutl hashkv": "Also reads the data directory of a stopped Quorate or etcd member. Diagnoses a corrupt file.",
    "etcdutl migrate": "Changes nothing, because Quorate's data needs no migration. Use etcd's etcdutl for etcd's data.",
    "etcdutl snapshot restore": "Creates a Quorate member. Verifies the file before it writes anything.",
    "etcdutl snapshot status": "Also reads Quorate's snapshot format. Diagnoses a corrupt file.",
}
SECTION = re.compile(r"^(\S.*):$|^([A-Z][\w-]+(?: [\w-]+)* commands)$")
CHILD = re.compile(r"^  ([a-z][\w-]*)\s+\S")
FLAG = re.compile(r"^\s+(?:(-\w), )?(--[\w-]+)(?: (\w+))?   .*?(?:\(default (.*)\))?$")


def read(program, path):
    """The children and the flags in a command's help. Of a flag it is told by what it is called, what it takes and what it is without."""
    text = subprocess.run([program, *path], capture_output=True, text=True, timeout=20, check=True).stdout
    children, flags, section = [], {}, ""
    for line in text.splitlines():
        if found := SECTION.match(line):
            section = found[1] or found[2]
        elif found := FLAG.match(line):
            flags[found[2]] = (found[1], found[3], found[4])
        elif (found := CHILD.match(line)) and "ommands" in section:
            children.append(found[1])
    flags.pop("--help", None)
    return children, flags


def tree(program):
    """Each command's flags, without those that all take; these are under the empty path."""
    children, everywhere = read(program, ["--help"])
    if "options" in children:
        everywhere |= read(program, ["options"])[1]
    found = {(): everywhere}

    def walk(path):
        below, flags = read(program, [*path, "--help"])
        if not below:
            found[tuple(path)] = {name: told for name, told in flags.items() if name not in everywhere}
        for child in below:
            walk([*path, child])

    for child in children:
        if child != "help":
            walk([child])
    return found


def command_of(words, known):
    """The command that a command line calls; None when it calls none."""
    path = ()
    for word in words:
        longer = (*path, word)
        if any(command[:len(longer)] == longer for command in known):
            path = longer
        if path in known and path:
            return path
    return None


def outcomes(file, known):
    """What was seen of each command."""
    seen = {}
    for line in open(file, encoding="utf-8"):
        outcome, _, words = line.rstrip("\n").partition("\t")
        program, *words = shlex.split(words)
        if command := command_of(words, known[program]):
            seen.setdefault((program, command), set()).add(outcome)
    return seen


def names(flags):
    return ", ".join(f"`{flag}`" for flag in sorted(flags))


def rows(program, ours, theirs, seen, faults):
    """Yields a table of the commands that differ from etcd's, then the added commands."""
    yield "| Command | Added flags | Difference | Apart from that |"
    yield "|---|---|---|---|"
    for path, flags in sorted(theirs.items()):
        name = " ".join((program, *path))
        if path not in ours:
            faults.append(f"{name} is missing")
            continue
        if missing := flags.keys() - ours[path].keys():
            faults.append(f"{name} lacks {names(missing)}")
        for flag in flags.keys() & ours[path].keys():
            if flags[flag] != ours[path][flag]:
                faults.append(f"{name} {flag}: letter, kind and default are {ours[path][flag]}, not {flags[flag]}")
        more = ours[path].keys() - flags.keys()
        if not path:
            if more:
                yield f"| All commands | {names(more)} | | |"
            continue
        found = seen.get((program, path), set())
        if not found:
            faults.append(f"nothing compares {name}")
        reason = REASONS.get(name)
        if ("better" in found) != bool(reason):
            faults.append(f"{name}: " + ("REASONS says a difference that no test shows" if reason else "a difference without a reason in REASONS"))
        if found == {"same"} and not more:
            continue
        cells = [f"`{' '.join(path)}`", names(more), reason, "Identical" if "same" in found else "Differs"]
        yield "|" + "".join(f" {cell} |" if cell else " |" for cell in cells)
    yield "\nAll other commands are identical, apart from the details in [COMPAT.md](../COMPAT.md)."
    only = sorted(" ".join(path) for path in ours.keys() - theirs.keys())
    if only:
        yield f"\nAdded commands: {names(only)}."


def main():
    if len(sys.argv) != 5:
        sys.exit(__doc__)
    folders, recorded, page = {"ours": sys.argv[1], "theirs": sys.argv[2]}, sys.argv[3], sys.argv[4]
    trees = {who: {name: tree(os.path.join(folder, name)) for name in ("etcdctl", "etcdutl")} for who, folder in folders.items()}
    seen, faults = outcomes(recorded, trees["theirs"]), []
    lines = [
        "# etcdctl and etcdutl",
        "",
        "`quoratectl` has every command and flag of etcdctl 3.7.3, and `quorate etcdutl` has those of etcdutl 3.7.3. To keep existing "
        "scripts, create a symbolic link named `etcdctl` to `quoratectl`, and one named `etcdutl` to either binary. Offline commands such as "
        "`snapshot restore` need `quorate` in the same directory or on the `PATH`.",
        "",
        "`scripts/ctl-compare.sh` generates this page by running the same command lines with both tools. \"Identical\" means that exit codes, "
        "output and the `Error:` line match byte for byte. See also the [general differences](../COMPAT.md#command-line-tools) and the "
        "[command reference](reference/quoratectl.md).",
    ]
    for program in ("etcdctl", "etcdutl"):
        lines += ["", f"## {program}", "", *rows(program, trees["ours"][program], trees["theirs"][program], seen, faults)]
    text = "\n".join(lines) + "\n"
    if os.environ.get("QUORATE_WRITE") == "1" and not faults:
        with open(page, "w", encoding="utf-8") as file:
            file.write(text)
    elif not os.path.exists(page) or open(page, encoding="utf-8").read() != text:
        faults.append(f"{page} is not what comes out: QUORATE_WRITE=1 writes it")
    for fault in faults:
        print(f"WRONG: {fault}")
    print(f"{sum(len(tree) - 1 for tree in trees['theirs'].values())} commands beside etcd's, {len(faults)} faults")
    sys.exit(1 if faults else 0)


main()
