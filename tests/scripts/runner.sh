# shellcheck shell=bash
# Functions of tests/run: installing, building, running steps side by side, and counting results.

logs=$(realpath -m "${CARGO_TARGET_DIR:-target}")/test-logs
mkdir -p "$logs" || exit 2
# Steps in the background are other processes, so results are collected in files.
state=$(mktemp -d) || exit 2
touch "$state"/{counts,durations,failed,inconclusive,skips}
background=()
trap 'kill "${background[@]}" 2> /dev/null; remove_service_policy; rm -rf "$state"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

is_root() { [ "$(id -u)" = 0 ]; }
has() { if [[ $1 = /* ]]; then [ -e "$1" ]; else command -v "$1" > /dev/null; fi; }
minutes() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }
skip() { echo "$*" >> "$state/skips"; }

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

# Exits before the long build if no lab could start.
require_namespaces() {
  local error
  if error=$(unshare --user --map-root-user --net ip link set lo up 2>&1); then
    unshare --user --map-root-user test -x "$logs" && return
    echo "tests/run: inside a user namespace, root cannot enter another user's folder above $logs; allow it with \`chmod o+x\`, or run without sudo" >&2
    exit 2
  fi
  echo "tests/run: cannot set up a network in a user namespace: $error" >&2
  if [ "$(cat /proc/sys/kernel/apparmor_restrict_unprivileged_userns 2> /dev/null)" = 1 ]; then
    echo "AppArmor restricts them; run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0" >&2
  elif has ip && has unshare; then
    echo "\`cargo run -- doctor\` names the cause and the command that cures it" >&2
  fi
  exit 2
}

# Runs a command with its output in a log, and collects the skips that it reports.
logged() { # NAME COMMAND...
  local log=$logs/$1.log code
  shift
  # A script's background jobs ignore Ctrl-C, and so would the programs that tests interrupt.
  env --default-signal=INT,QUIT "$@" > "$log" 2>&1 < /dev/null
  code=$?
  sed -n 's/^SKIP: //p' "$log" | sort -u >> "$state/skips"
  sed -n 's/^INCONCLUSIVE: //p' "$log" >> "$state/inconclusive"
  return $code
}

record() { # NAME STARTED PASSED FAILED
  local verdict=ok
  echo "$3 $4" >> "$state/counts"
  [ "$4" = 0 ] || { verdict=FAILED; echo "$1" >> "$state/failed"; }
  printf '%-6s  %-24s %5d passed  %6s\n' $verdict "$1" "$3" "$(minutes $((SECONDS - $2)))"
  [ "$4" = 0 ]
}

# Runs a command that passes or fails as a whole.
step() { # NAME COMMAND...
  local started=$SECONDS
  if logged "$@"; then record "$1" $started 1 0; else record "$1" $started 0 1; fi
}

# Runs tests of Rust's test runner, and counts them by its closing lines.
tests() { # NAME COMMAND...
  local started=$SECONDS code=0 passed failed ignored
  rm -f "$logs/$1.times"
  logged "$@" || code=$?
  read -r passed failed ignored < <(awk '/^test result:/ {p += $4; f += $6; i += $8} END {print p + 0, f + 0, i + 0}' "$logs/$1.log")
  # A suite that crashed, or whose filter selected nothing, has failed.
  if [ "$failed" = 0 ] && { [ $code != 0 ] || [ "$passed" = 0 ]; }; then failed=1; fi
  [ "$ignored" = 0 ] || skip "$1: $ignored ignored tests"
  [ ! -e "$logs/$1.times" ] || sed "s/ / $1 /" "$logs/$1.times" >> "$state/durations"
  record "$1" $started "$passed" "$failed"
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
  require_namespaces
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

# Runs a function twice at once. Both calls share their work with `claim`.
twice() { # FUNCTION ARGUMENT...
  "$@" &
  background+=($!)
  "$@"
  wait "${background[-1]}"
  unset 'background[-1]'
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

# Prints the slowest tests, the failures, the skips, the tiers that did not run, and the counts. Sets
# the exit code.
summarise() { # LEFT_OUT...
  local name passed failed others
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
  sed 's/^/skipped: /' "$state/skips"
  if [ $# != 0 ]; then
    others=$(printf '%s, ' "$@")
    echo "tiers left out: ${others%, }; \`tests/run TIER\` runs one, \`tests/run all\` every one"
  fi
  read -r passed failed < <(awk '{p += $1; f += $2} END {print p + 0, f + 0}' "$state/counts")
  if [ -n "${CI:-}" ] && grep -q -v ': needs root$' "$state/skips"; then
    echo "a skip fails in CI"
    failed=$((failed + 1))
  fi
  echo "$passed passed, $failed failed, $(wc -l < "$state/skips") skipped"
  [ "$failed" = 0 ]
}
