# The functions with which a login chooses and starts its agent. `agent_script.rs` sets the
# variables, and joins the lines for csh, so each statement ends with `;`. fish would alter
# backslashes.
# shellcheck shell=sh disable=SC2154,SC2086

# Runs a program. If it can be an agent, sets its version and the flag that it needs.
identify() {
  its_flag=;
  its_version=$("$1" --version </dev/null) || return;
  case $its_version in
    "longhaul-agent "[0-9]*.[0-9]*.[0-9]*) ;;
    "longhaul "[0-9]*.[0-9]*.[0-9]*)
      its_flag=--agent;
      "$1" --agent --version </dev/null >/dev/null 2>&1 ||
        { echo "$1: $its_version serves as the agent only under the name longhaul-agent" >&2; return 1; } ;;
    *) return 1 ;;
  esac;
  its_version=${its_version#* };
};

# Takes a program that runs and is newer than the agent so far. Succeeds if it has our version.
consider() {
  { [ -f "$1" ] && identify "$1"; } || return;
  number=${its_version%%[-+ ]*};
  minor=${number#*.};
  its_rank=$((${number%%.*} * 1000000 + ${minor%.*} * 1000 + ${minor#*.}));
  # shellcheck disable=SC3013
  if [ "$its_version" = "$wanted" ] || [ $its_rank -gt $rank ] ||
    { [ $its_rank = $rank ] && [ "$1" -nt "$agent" ]; }; then
    agent=$1 flag=$its_flag version=$its_version rank=$its_rank;
  fi;
  [ "$version" = "$wanted" ];
};

choose_agent() {
  flag="" version="" rank=0;
  # One that only root can run remains the last resort.
  agent=$(command -v "${named:-longhaul-agent}") || agent=$named;
  if [ -n "$is_fixed" ]; then
    # A session only relays to the keeper, whereas trials need the copy of an upgrade.
    consider "$agent" || [ -z "$needs_trials" ] || consider "$pushed";
    return;
  fi;
  # Rules of sudo name installed programs. `longhaul-agent` may lack the commands of trials.
  set -- "$(command -v longhaul)" ~/.local/bin/longhaul ~/.cargo/bin/longhaul "$pushed" "$agent";
  [ -n "$needs_trials" ] || set -- "$agent" "$@";
  for file in "$@" "${pushed%/*}"/longhaul-agent-*; do
    consider "$file" && return;
  done;
};

rights() {
  if [ "$(id -u)" = 0 ]; then echo root; else "$agent" $flag rights </dev/null 2>/dev/null; fi;
};

# Prints a line each for the fields of `HostFacts`.
print_facts() {
  needs_trials=yes;
  choose_agent 2>/dev/null;
  uname -m;
  id -un 2>/dev/null;
  rights || echo none;
  echo "$version";
  if [ "$agent" = "$pushed" ]; then
    sha256sum <"$agent";
  elif "$agent" $flag files --help </dev/null >/dev/null 2>&1; then
    echo installed;
  fi;
};

require_agent() {
  case $1 in session | panic) needs_trials="" ;; *) needs_trials=yes ;; esac;
  choose_agent 2>/dev/null;
  [ -z "$agent" ] || return;
  # This time, the user sees why the programs were rejected.
  choose_agent;
  if [ "$(uname -m)" = "$machine" ]; then
    echo "the host has no working longhaul; copy it there with --push" >&2;
  else
    echo "the host has no working longhaul; install longhaul for $(uname -m) there" >&2;
  fi;
  exit 127;
};

# Prints the option that chooses the interfaces.
route_option() {
  if [ -n "$by_route" ]; then
    echo --by-route;
    return;
  fi;
  case $SSH_CLIENT in
    127.* | ::* | fe80*) ;;
    [0-9a-f]*) echo --toward "${SSH_CLIENT%% *}" ;;
  esac;
};

start_agent() {
  has=$(rights);
  case $may_sudo:$needed:$has in
    :* | *:root | *:change | *:measure:measure) exec "$agent" $flag "$@" ;;
  esac;
  [ "$1" = session ] || exec sudo -n "$agent" $flag "$@";

  # A session never exits with 1 or 127, so these codes come from sudo.
  sudo -n "$agent" $flag "$@";
  code=$?;
  [ $code = 1 ] || [ $code = 127 ] || exit $code;
  echo "$sudo_failed$agent" >&2;
  [ "$needed" = change ] || exec "$agent" $flag "$@";
  exit 1;
};
