# `./dev VERB --bug NAME`, which runs a command of tallysim with a planted bug. ./dev reads this
# file, and its functions and lists of packages are used here.
# shellcheck shell=bash disable=SC2154

planted() { python3 -B tools/dev/planted.py "$@"; }

# Replaces this process with the program TARGET that has the bug.
exec_with_bug() {  # NAME TARGET ARGUMENT...
  local program
  program=$(planted build "$1" "$2") || exit
  cd "$caller_directory" || exit
  TALLY_CALLED_AS="${TALLY_CALLED_AS:-$(printf '%q --bug %s' "$0" "$1")}" exec "$program" "${@:3}"
}

run_with_bug() {  # NAME COMMAND ARGUMENT...
  local name=$1 command=${2/#sim/run} description facts at targets=(tallysim)
  [[ " run sweep play replay explain shrink report list diverge " == *" $command "* ]] ||
    fail 2 "--bug works with sim, sweep, play, replay, explain, shrink and report"
  shift 2
  need "plant a bug" "${packages_build[@]}" "${packages_bugs[@]}"
  description=$(planted describe "$name") || exit
  mapfile -t facts <<<"$description"
  local needed=("${facts[@]:1}")
  [[ -n ${TALLY_BUG_HANDED_OVER:-} ]] || say "-- the bug $name: ${facts[0]}"
  if [[ $command == sweep ]]; then
    # Some bugs show only at one level, in one scenario, or with certain parameters.
    if [[ ${#needed[@]} -gt 0 && ! " $* " =~ \ --(level|scenario|cluster)[\ =] ]]; then
      say "-- it is looked for with: ${needed[*]}"
      for at in "${!needed[@]}"; do
        [[ ! -f ${needed[at]} || $caller_directory == "$top" ]] || needed[at]=$top/${needed[at]}
      done
      set -- "${needed[@]}" "$@"
    fi
    [[ " $*" == *" --seeds"* ]] || set -- --seeds 1..1000 "$@"
    [[ " $*" == *" --jobs"* ]] || set -- --jobs "$jobs" "$@"
  elif [[ ${#needed[@]} -gt 0 && -z ${TALLY_BUG_HANDED_OVER:-} ]]; then
    say "-- a run may need these flags to show it: ${needed[*]}"
  fi
  [[ " ${needed[*]} " != *" --cluster "* ]] || targets+=(tallyd)
  if [[ $command == run && -z ${TALLY_BUG_HANDED_OVER:-} ]] && ! has_whole_tallysim; then
    # As in run_tallysim(), the small program does the run if it can, or else calls ./dev again.
    build release tallysim_run
    export TALLY_BUG_HANDED_OVER=$name
    exec_with_bug "$name" tallysim_run "$top/dev" run "$@"
  fi
  build release "${targets[@]}"
  exec_with_bug "$name" tallysim "$command" "$@"
}
