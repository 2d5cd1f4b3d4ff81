#!/usr/bin/env bash
# lint.sh [CHECK...]     runs the linters and installs those that are missing.
#
# CHECK is rustfmt, shellcheck, python, dependencies, clippy or advisories. The default is all of them.
# Findings in the files that scripts/lint-exempt.txt lists are ignored. Every other file is checked,
# including untracked files that git does not ignore. All checks run even if one fails.
# The exit status is 77 if every requested check was skipped.
set -uo pipefail
cd "$(dirname "$0")/.." || exit 1

ALL_CHECKS=(rustfmt shellcheck python dependencies clippy advisories)
EXEMPT_LIST=scripts/lint-exempt.txt
ADVISORY_FETCH_SECONDS=60

# Prints the files to check that match the extension pattern $1 or, without an extension, the
# interpreter pattern $2.
select_files() {
  local file
  for file in "${files[@]}"; do
    if [[ $file =~ \.($1)$ ]]; then
      echo "$file"
    elif [[ $# -eq 2 && ${file##*/} != *.* ]] && head -n 1 "$file" | grep -qaE "^#!.*[/ ]($2)( |\$)"; then
      echo "$file"
    fi
  done
}

check_rustfmt() {
  local file edition status=0
  edition=$(sed -n 's/^edition = "\(.*\)"$/\1/p' Cargo.toml)
  while IFS= read -r file; do
    # Given a path, rustfmt would also check the file's submodules, which may be exempt.
    diff -u --label "$file" --label "$file (formatted)" "$file" <(rustfmt --edition "$edition" <"$file") || status=1
  done < <(select_files rs)
  return $status
}

check_shellcheck() {
  local scripts
  mapfile -t scripts < <(select_files 'sh|bash' 'sh|bash|dash')
  [ ${#scripts[@]} -gt 0 ] || return 0
  scripts/setup.sh shellcheck && shellcheck --external-sources --source-path=SCRIPTDIR -- "${scripts[@]}"
}

# Runs ruff on all Python files and mypy on those outside tests.
check_python() {
  local sources file ruff mypy status=0
  mapfile -t sources < <(select_files py 'python[0-9.]*')
  [ ${#sources[@]} -gt 0 ] || return 0
  ruff=$(scripts/lint-tool.sh ruff) && "$ruff" check --no-cache -- "${sources[@]}" || status=1
  for file in "${sources[@]}"; do
    [[ /$file != */tests/* ]] || continue
    # One file at a time, because scripts in different directories may have the same module name.
    mypy=$(scripts/lint-tool.sh mypy) &&
      "$mypy" --check-untyped-defs --follow-imports=silent --ignore-missing-imports --cache-dir=/dev/null -- "$file" || status=1
  done
  return $status
}

check_dependencies() {
  local cargo_deny
  cargo_deny=$(scripts/lint-tool.sh cargo-deny) && "$cargo_deny" --log-level error check licenses bans sources
}

# Clippy checks whole crates, so this filters its findings by file. A finding in a macro expansion
# belongs to the file that calls the macro. --cap-lints keeps a denied lint in an exempt file from
# stopping the build; code that does not compile fails the check in any file.
check_clippy() {
  local messages findings status=0
  scripts/setup.sh jq && scripts/libraries.sh --configure || return 1
  messages=$(cargo clippy --quiet --workspace --all-targets --message-format=json -- --cap-lints warn) || status=1
  findings=$(jq --raw-output --slurp --rawfile files <(printf '%s\n' "${files[@]}") '
    def call_site: if .expansion then .expansion.span | call_site else . end;
    # A module with a #[path] attribute has a name such as "tests/../src/file.rs".
    def normalize: reduce (split("/")[] | select(. != ".")) as $part ([]; if $part == ".." then .[:-1] else . + [$part] end) | join("/");
    ($files | split("\n")) as $checked
    | map(select(.reason == "compiler-message").message
      | select(.level == "error" or any(.spans[] | select(.is_primary) | call_site.file_name | normalize; IN($checked[])))
      | .rendered)
    | unique[]' <<<"$messages") || return 1
  [ -z "$findings" ] || { echo "$findings"; status=1; }
  return $status
}

# Sets skip_reason if the advisory database is unreachable.
check_advisories() {
  local cargo_deny
  cargo_deny=$(scripts/lint-tool.sh cargo-deny) || return 1
  if GIT_TERMINAL_PROMPT=0 timeout --kill-after=5 "$ADVISORY_FETCH_SECONDS" "$cargo_deny" fetch db </dev/null; then
    "$cargo_deny" check --disable-fetch advisories
  else
    skip_reason="cannot fetch the RustSec database; run 'scripts/lint.sh advisories' on a machine with internet access"
  fi
}

checks=("$@")
[ $# -gt 0 ] || checks=("${ALL_CHECKS[@]}")
for check in "${checks[@]}"; do
  if ! declare -F "check_$check" >/dev/null; then
    echo "lint: unknown check '$check'; choose from: ${ALL_CHECKS[*]}" >&2
    exit 2
  fi
done

if ! all_files=$(git -c core.quotePath=false ls-files --cached --others --exclude-standard) || [ ! -s "$EXEMPT_LIST" ]; then
  echo "lint: cannot list the files to check; run this in a git clone that has $EXEMPT_LIST" >&2
  exit 1
fi
files=()
while IFS= read -r file; do
  [ ! -f "$file" ] || files+=("$file")
done < <(grep -vxFf "$EXEMPT_LIST" <<<"$all_files")

results=()
exit_status=0
skipped=0
for check in "${checks[@]}"; do
  skip_reason=
  case $check in
    rustfmt) check_rustfmt ;;
    shellcheck) check_shellcheck ;;
    python) check_python ;;
    dependencies) check_dependencies ;;
    clippy) check_clippy ;;
    advisories) check_advisories ;;
  esac || { results+=("$check FAILED"); exit_status=1; continue; }
  if [ -n "$skip_reason" ]; then results+=("$check SKIPPED: $skip_reason"); skipped=$((skipped + 1)); else results+=("$check passed"); fi
done
printf 'lint: %s\n' "${results[@]}"
[ $skipped -lt ${#checks[@]} ] || exit 77
exit $exit_status
