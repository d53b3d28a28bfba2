# shellcheck shell=bash
# Functions of tests/run: installing, building, running steps side by side, and counting results.

logs=$(realpath -m "${CARGO_TARGET_DIR:-target}")/test-logs
mkdir -p "$logs" || exit 2
# Steps in the background are other processes, so results are collected in files.
state=$(mktemp -d) || exit 2
touch "$state"/{counts,durations,failed,inconclusive,reused,skips}
background=() scratch=''
trap 'kill "${background[@]}" 2> /dev/null; remove_service_policy; rm -rf "$state" ${scratch:+"$scratch"}' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

is_root() { [ "$(id -u)" = 0 ]; }
has() { if [[ $1 = /* ]]; then [ -e "$1" ]; else command -v "$1" > /dev/null; fi; }
minutes() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }
skip() { echo "$*" >> "$state/skips"; echo 0 0 1 >> "$state/counts"; }

# Prints the packages of these groups of tests/scripts/packages.txt that are not installed.
missing_packages() { # GROUP...
  local group package files file
  while read -r group package files; do
    [[ " $* " = *" $group "* ]] || continue
    for file in $files; do has "$file" || { echo "$package"; break; }; done
  done < tests/scripts/packages.txt
  # Without micromamba, a cluster's programs are built from Debian's source.
  if [[ " $* " = *" cluster "* ]] && ! has micromamba; then
    has go || echo golang-go
    has dpkg-source || echo dpkg-dev
  fi
}

# Keeps the services of the packages that `apt_install` installs, such as containerd, from starting.
# It has no effect on other installations, in case it is left behind by `kill -9`.
service_policy=/usr/sbin/policy-rc.d
add_service_policy() {
  # shellcheck disable=SC2016
  [ -e $service_policy ] || install /dev/stdin $service_policy <<< $'#!/bin/sh\n[ -z "$LONGHAUL_TESTS_INSTALL" ] || exit 101'
}
remove_service_policy() { ! is_root || ! grep -q -s LONGHAUL_TESTS_INSTALL $service_policy || rm $service_policy; }

# Installs missing packages, or else names them. Tests that need one then fail or report a skip.
install_packages() { # GROUP...
  local missing
  mapfile -t missing < <(missing_packages "$@")
  [ ${#missing[@]} != 0 ] || return 0
  if ! is_root || ! has apt-get; then
    echo "missing packages; on Debian or Ubuntu run: sudo apt-get install ${missing[*]}"
    return 0
  fi
  echo "installing ${missing[*]}"
  add_service_policy
  {
    apt-get update -qq
    # One package that this release lacks must not keep the others out.
    apt_install "${missing[@]}" || for package in "${missing[@]}"; do apt_install "$package"; done
  } > "$logs/install.log" 2>&1 < /dev/null
  remove_service_policy
  mapfile -t missing < <(missing_packages "$@")
  [ ${#missing[@]} = 0 ] || echo "cannot install ${missing[*]}; see $logs/install.log"
}

apt_install() { LONGHAUL_TESTS_INSTALL=1 DEBIAN_FRONTEND=noninteractive apt-get install -y -qq "$@"; }

# Prints how to allow user namespaces here.
namespace_cure() {
  if [ -e /.dockerenv ] || [ -e /run/.containerenv ]; then
    echo "start the container with --privileged"
  elif [ "$(cat /proc/sys/kernel/apparmor_restrict_unprivileged_userns 2> /dev/null)" = 1 ]; then
    echo "run \`sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0\`"
  else
    echo "follow the advice of \`cargo run -- doctor\`, run without root"
  fi
}

# Exits before the long build if no lab could start. Only the default tier can do without.
require_namespaces() {
  local error
  error=$(unshare --user --map-root-user --net ip link set lo up 2>&1) && return
  echo "tests/run: these tests need user namespaces ($error); $(namespace_cure)" >&2
  exit 2
}

# Exits if a test could not reach its own program from inside a user namespace.
require_reachable_folder() {
  unshare --user --map-root-user true 2> /dev/null || return 0
  unshare --user --map-root-user test -x "$logs" && return
  echo "tests/run: inside a user namespace, root cannot enter another user's folder above $logs; allow it with \`chmod o+x\`, or run without sudo" >&2
  exit 2
}

# Prints the commit, or fails if the tree differs from it.
clean_commit() {
  local changes
  changes=$(git status --porcelain --untracked-files=normal 2> /dev/null) && [ -z "$changes" ] && git rev-parse HEAD
}

# Keeps the log of each step that passes, and reuses those of an earlier run with the same commit,
# user, compiler and settings.
enable_resuming() {
  local settings
  if ! commit=$(clean_commit); then
    echo "this run neither reuses nor records steps, as the tree is not a clean checkout"
    return
  fi
  settings=$({ id -u; rustc --version; env | grep -E '^(LONGHAUL_|PROPTEST_|CARGO_PROFILE_|RUSTFLAGS)' | sort; } | sha256sum)
  passed_logs=${logs%/*}/test-passed/${commit:0:12}-${settings:0:8}
  mkdir -p "$passed_logs" || exit 2
}
commit='' passed_logs=''

# Prints where the log of a passed step is kept. Fails if this run cannot resume, or the tree has
# changed since its start.
passed_log() { # NAME
  [ -n "$passed_logs" ] && [ "$(clean_commit)" = "$commit" ] && echo "$passed_logs/${tier:-}-$1.log"
}

# Runs a command with its output in a log, unless it has passed before. Collects the skips that it
# reports. Sets `kept` and `verdict` for `record`.
logged() { # NAME COMMAND...
  local name=$1 log=$logs/$1.log code=0
  shift
  if kept=$(passed_log "$name") && cp "$kept" "$log" 2> /dev/null; then
    verdict=reused
    echo "$name" >> "$state/reused"
  else
    # A script's background jobs ignore Ctrl-C, and so would the programs that tests interrupt.
    env --default-signal=INT,QUIT "$@" > "$log" 2>&1 < /dev/null || code=$?
  fi
  skips_in "$name" >> "$state/skips"
  sed -n 's/^INCONCLUSIVE: //p' "$log" >> "$state/inconclusive"
  return $code
}

# Prints the skips of a step as lines of `TEST: REASON`.
skips_in() { sed -n 's/^SKIP: //p' "$logs/$1.log" | sort -u; }

# Succeeds if one of the skips on standard input has another reason than the lack of root.
has_avoidable_skip() { grep -v ': needs root$' > /dev/null; }

record() { # NAME STARTED PASSED FAILED [SKIPPED]
  local verdict=${verdict:-ok} skipped=${5:-0} remark=''
  echo "$3 $4 $skipped" >> "$state/counts"
  if [ "$4" != 0 ]; then
    verdict=FAILED
    echo "$1" >> "$state/failed"
  elif [ -n "${kept:-}" ] && passed_log "$1" > /dev/null && ! skips_in "$1" | has_avoidable_skip; then
    cp "$logs/$1.log" "$kept.new" && mv "$kept.new" "$kept"
  fi
  [ "$verdict $3" != 'ok 0' ] || verdict=skipped
  [ "$skipped" = 0 ] || remark="  $skipped skipped"
  printf '%-7s %-24s %5d passed  %6s%s\n' "$verdict" "$1" "$3" "$(minutes $((SECONDS - $2)))" "$remark"
  [ "$4" = 0 ]
}

# Runs a command that passes or fails as a whole.
step() { # NAME COMMAND...
  local started=$SECONDS kept verdict failed=0 skipped
  logged "$@" || failed=1
  skipped=$(skips_in "$1" | wc -l)
  record "$1" $started $((failed + skipped == 0)) $failed "$skipped"
}

# Runs a step whose files later steps need, so a resumed run repeats it.
prepare() { passed_logs='' step "$@"; }

# Runs tests of Rust's test runner, and counts them by its closing lines.
tests() { # NAME COMMAND...
  local started=$SECONDS kept verdict code=0 passed failed ignored skipped
  rm -f "$logs/$1.times"
  logged "$@" || code=$?
  read -r passed failed ignored < <(awk '/^test result:/ {p += $4; f += $6; i += $8} END {print p + 0, f + 0, i + 0}' "$logs/$1.log")
  # A suite that crashed, or whose filter selected nothing, has failed.
  if [ "$failed" = 0 ] && { [ $code != 0 ] || [ "$passed" = 0 ]; }; then failed=1; fi
  [ "$ignored" = 0 ] || skip "$1: $ignored ignored tests"
  [ ! -e "$logs/$1.times" ] || sed "s/ / $1 /" "$logs/$1.times" >> "$state/durations"

  # The test runner counts a test that has skipped its checks as passed.
  skipped=$(skips_in "$1" | sed 's/: .*//' | sort -u | wc -l)
  record "$1" $started $((passed > skipped ? passed - skipped : 0)) "$failed" "$skipped"
}

# Lists all suites as lines of name, package and kind, without building them.
list_suites() {
  cargo metadata --no-deps --format-version 1 | python3 -c '
import json, sys
for package in json.load(sys.stdin)["packages"]:
    for target in package["targets"]:
        if target["kind"][0] in ("lib", "test"):
            print(target["name"], package["name"], target["kind"][0], sep="\t")' | sort
}

# Builds the suites that these arguments of `cargo test` select. Adds them to a list with lines of
# name, folder and executable. `label` names the step.
build() { # ARGUMENT...
  local started=$SECONDS name=${label:-build} examples
  require_reachable_folder
  echo "building the tests"
  if ! cargo test --locked --no-run --message-format=json-render-diagnostics "$@" > "$state/$name"; then
    echo "see the compiler's errors above" > "$logs/$name.log"
    record "$name" $started 0 1
    return
  fi
  sed -n '/"kind":\["\(lib\|test\)"\]/s/.*"manifest_path":"\([^"]*\)\/Cargo.toml".*"name":"\([^"]*\)","src_path".*"executable":"\([^"]*\)".*/\2\t\1\t\3/p' \
    "$state/$name" >> "$state/suites"
  examples=$(sed -n 's/.*"executable":"\([^"]*\/examples\)\/[^"]*".*/\1/p' "$state/$name" | head -n 1)
  [ -z "$examples" ] || export LONGHAUL_BUILT_EXAMPLES=$examples
  record "$name" $started 1 0
}

suites_except() { cut -f 1 "$state/suites" | sort -u | grep -v -x -F "${@/#/-e}"; }
suite_field() { awk -F '\t' -v name="$1" -v field="$2" '$1 == name {found = $field} END {print found}' "$state/suites"; }
executable() { suite_field "$1" 3; }

# Runs a suite in the folder of its crate, as Cargo does. `label` names its log.
suite() { # SUITE ARGUMENT...
  local folder
  folder=$(suite_field "$1" 2)
  tests "${label:-$1}" env --chdir="$folder" CARGO_MANIFEST_DIR="$folder" \
    "$PWD/tests/scripts/watchdog" "$logs/${label:-$1}.times" -- "$(executable "$1")" "${@:2}"
}

# Starts a function beside the caller. They can share their work with `claim`.
alongside() { # FUNCTION ARGUMENT...
  "$@" &
  background+=($!)
}

# Starts a function on the processor time that nothing else wants. It leaves one processor out, as
# some hypervisors pause a guest whose processors are all busy, which would disturb the other tests.
in_background() {
  (
    export CARGO_BUILD_JOBS=${CARGO_BUILD_JOBS:-$(nproc)}
    others=$(python3 -c 'import os; print(*sorted(os.sched_getaffinity(0))[1:], sep=",")')
    [ -z "$others" ] || taskset --pid --cpu-list "$others" $BASHPID > /dev/null
    chrt --idle --pid 0 $BASHPID 2> /dev/null
    "$@"
  ) &
  background+=($!)
}

# Lets these processes and their descendants use all processors again. Some may have just ended.
use_all_processors() { # PID...
  local process children all
  all=$(taskset --pid --cpu-list $$ | sed 's/.*: //')
  for process in "$@"; do
    taskset --all-tasks --pid --cpu-list "$all" "$process" > /dev/null 2>&1
    read -r -d '' -a children < <(cat /proc/"$process"/task/*/children 2> /dev/null)
    use_all_processors "${children[@]}"
  done
}

# Succeeds for the first caller with this name.
claim() { mkdir "$state/claimed-$1" 2> /dev/null; }

join() {
  [ ${#background[@]} = 0 ] || wait "${background[@]}"
  background=()
}

# Prints a line for each reason of skips, the most frequent last.
summarise_skips() {
  local count reason
  sort "$state/skips" > "$logs/skipped.txt"
  [ -s "$state/skips" ] || return 0
  echo
  awk '{print substr($0, index($0, ": ") + 2)}' "$state/skips" | sort | uniq -c | sort -n |
    while read -r count reason; do
      echo "SKIPPED $count: $reason"
      [[ $reason != 'needs user namespaces'* ]] || echo "  labs and real delays were NOT tested; to run these tests, $(namespace_cure)"
    done
  echo "their names are in $logs/skipped.txt"
}

# Prints the slowest tests, the failures, the skips, the tiers that did not run, and the counts. Sets
# the exit code.
summarise() { # LEFT_OUT...
  local name passed failed skipped others
  LC_ALL=C sort -r -n "$state/durations" |
    awk 'NR == 1 {print "\nslowest tests:"} NR <= 10 {time = $1; $1 = ""; printf "%7s s %s\n", time, $0}'
  while read -r name; do
    printf '\n== %s failed (%s)\n' "$name" "$logs/$name.log"
    if grep -q -a '^failures:' "$logs/$name.log"; then
      sed -n '/^failures:/,$p' "$logs/$name.log" | head -n 200
    else
      tail -n 60 "$logs/$name.log"
    fi | cut -c 1-1000
  done < "$state/failed"
  echo
  sed 's/^/inconclusive: /' "$state/inconclusive"
  if [ -s "$state/reused" ]; then
    echo "reused from an earlier run of this commit: $(xargs < "$state/reused")" | fold --spaces --width=100
    echo "to repeat these steps, delete $passed_logs"
  fi
  if [ $# != 0 ]; then
    others=$(printf '%s, ' "$@")
    echo "tiers left out: ${others%, }; \`tests/run TIER\` runs one, \`tests/run all\` every one"
  fi
  summarise_skips
  read -r passed failed skipped < <(awk '{p += $1; f += $2; s += $3} END {print p + 0, f + 0, s + 0}' "$state/counts")
  if [ -n "${CI:-}" ] && has_avoidable_skip < "$state/skips"; then
    echo "with CI set, a skip is a failure unless it only needs root"
    failed=$((failed + 1))
  fi
  echo "$passed passed, $failed failed, $skipped skipped"
  [ "$failed" = 0 ]
}
