# Runs the functions `stage_NAME` of the script that sources this file, and ends with a table of their results.
# shellcheck shell=bash

# The stages that the user has asked to skip.
SKIPPED=()
# Whether a failed stage ends the run.
STOPS_AT_FAILURE=true
# The directory that remembers which stages have passed, if the run resumes.
PASSES=
# The stages that get only the processor time that others leave.
LOW_PRIORITY=()
# The name under which a run prints its time if every stage has passed in it.
FIGURE_OF_WHOLE_RUN=

is_skipped() { [[ " ${SKIPPED[*]} " == *" $1 "* ]]; }

# Prints the variables that select the programs under test, and the hashes of the files at their paths.
describe_programs() {
  local name
  for name in "${!MAINT_TEST_@}"; do
    echo "$name=${!name}"
    [[ ! -e ${!name} ]] || find -L "${!name}" -maxdepth 1 -type f -exec sha256sum {} + | LC_ALL=C sort
  done
}

# Prints a hash of what a result depends on: the files, and the programs under test. The pages with figures are left out,
# so that publishing a run's figures does not void its passes. Of the README, only the commands count, which the cases paste.
tree_hash() {
  local files
  files=$(git ls-files --cached --others --exclude-standard -- . \
    ':!README.md' ':!runbooks/development' ':!runbooks/guide/performance.md') || return
  {
    echo "$files"
    while IFS= read -r file; do [[ ! -f $file ]] || printf '%s\0' "$file"; done <<<"$files" | xargs -0 sha256sum
    # shellcheck disable=SC2016
    [[ ! -f README.md ]] || sed -n '/^ *```/,/^ *```/p' README.md
    describe_programs
  } | sha256sum | cut -c1-16
}

# resume_in DIRECTORY: continues after a failure, and does not repeat a stage that has passed for the same tree.
resume_in() {
  local hash
  STOPS_AT_FAILURE=false
  hash=$(tree_hash) || { echo "this is no Git checkout, so an interrupted run cannot resume" >&2 && return; }
  PASSES=$1/$hash
  mkdir -p "$PASSES"
}

# counted COMMAND...: runs Rust tests, and fails if none has passed. Cargo succeeds if its filter matches nothing.
counted() {
  local log status=0
  log=$(mktemp)
  "$@" | tee "$log" || status=$?
  if ((status == 0)) && ! grep -Eq '^test result: .*ok.*\. [1-9][0-9]* passed' "$log"; then
    echo "no test has run: $*" >&2
    status=1
  fi
  rm "$log"
  return "$status"
}

# record STAGE RESULT [SECONDS]: a stage that runs other stages shares the file of results with them.
record() { printf '%s\t%s\t%s\n' "$1" "$2" "${3:-}" >>"$MAINT_CI_RESULTS"; }

print_table() {
  local name result seconds
  printf '\n%-20s %-16s %8s\n' STAGE RESULT TIME
  while IFS=$'\t' read -r name result seconds; do
    printf '%-20s %-16s %8s\n' "$name" "$result" "${seconds:+$((seconds / 60))m$(printf %02d $((seconds % 60)))s}"
  done <"$MAINT_CI_RESULTS"
}

# run_stage NAME: sets `result`. Bash ignores `set -e` in a function whose status is tested, so call this on a line of its own.
run_stage() {
  local name=$1 status
  echo "=== $name"
  stage_started=$SECONDS

  set +e
  (
    set -e
    # With a trap, Bash waits until the stage's command has cleaned up.
    trap 'exit 143' TERM
    [[ " ${LOW_PRIORITY[*]} " != *" $name "* ]] || renice --priority 19 --pid "$BASHPID" >/dev/null
    "stage_${name//-/_}"
  )
  status=$?
  set -e

  if $is_interrupted; then
    result=interrupted
  elif ((status != 0)); then
    result=failed
  else
    result=passed
    echo "figure ci.seconds.$name $((SECONDS - stage_started)) s"
  fi
  record "$name" "$result" $((SECONDS - stage_started))
}

is_tree_unchanged() { [[ -n $PASSES && $(tree_hash) == "${PASSES##*/}" ]]; }

# remember NAME SKIPPED_BEFORE: a pass does not count for a tree that was edited meanwhile, nor for a stage that skipped a part.
remember() {
  if is_tree_unchanged && [[ $(skipped_so_far) == "$2" ]]; then touch "$PASSES/$1"; fi
}
has_passed() { [[ -n $PASSES && -f $PASSES/$1 ]]; }

skipped_so_far() { grep -c $'\tskipped\t' "$MAINT_CI_RESULTS" || true; }

# run_stages NAME...: exits with 0 if each has passed or was skipped on request, 130 after an interruption, and otherwise 1.
run_stages() {
  local name result skipped_before is_outermost=false is_interrupted=false has_failed=false
  if [[ -z ${MAINT_CI_RESULTS:-} ]]; then
    MAINT_CI_RESULTS=$(mktemp) is_outermost=true
    export MAINT_CI_RESULTS
  fi
  trap 'is_interrupted=true' INT TERM

  SECONDS=0
  for name in "$@"; do
    if is_skipped "$name"; then
      record "$name" skipped
    elif has_passed "$name"; then
      record "$name" "passed earlier"
    elif $is_interrupted || { $has_failed && $STOPS_AT_FAILURE; }; then
      record "$name" "not run"
    else
      skipped_before=$(skipped_so_far)
      run_stage "$name"
      if [[ $result == passed ]]; then remember "$name" "$skipped_before"; else has_failed=true; fi
    fi
  done

  if $is_outermost; then
    (($# == 1)) || echo "figure ci.seconds $SECONDS s"
    if [[ -n $PASSES ]] && ! is_tree_unchanged; then
      echo "files have changed during this run, so its results do not hold for them" >&2
      has_failed=true
    elif [[ -n $FIGURE_OF_WHOLE_RUN ]] && ! grep -qv $'\tpassed\t' "$MAINT_CI_RESULTS"; then
      echo "figure $FIGURE_OF_WHOLE_RUN $SECONDS s"
    fi
    print_table
    rm "$MAINT_CI_RESULTS"
  fi
  if $is_interrupted; then exit 130; elif $has_failed; then exit 1; fi
}

# run_in_parallel LIST...: for a stage that consists of others. Each list has the names of stages that run one after another.
run_in_parallel() {
  local list pid status=0
  local -a names pids=()
  for list in "$@"; do
    read -ra names <<<"$list"
    run_stages "${names[@]}" &
    pids+=($!)
  done

  # After an interruption, the stages still have to stop their clusters.
  trap : INT TERM
  for pid in "${pids[@]}"; do wait "$pid" || status=$?; done
  wait
  return "$status"
}
