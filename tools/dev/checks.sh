# The verbs `test` and `check` of ./dev, which reads this file. Its functions and lists of packages
# are used here.
# shellcheck shell=bash disable=SC2154

# The function check_NAME is the step NAME. Each installs and builds what it needs, so that it can
# run alone. CI runs the first list, and --full both.
steps_of_ci=(format lint tests asan digests bugs seeds chaos)
steps_of_full=(
  asan_full update debian13 archive guest frameworks alerts packages clang tsan oracle mutants
  seeds_full small_worlds slurm libraft servers fuzz bugs_full chaos_full bench
)

# Runs a command in a subshell, and prints its time. If it fails, says ADVICE and exits as it did.
timed() {  # NAME ADVICE COMMAND...
  local began=$SECONDS code
  step "$1"
  # Within a condition, bash would ignore -e, and go on after a failed command.
  set +e
  (
    set -e
    "${@:3}"
  )
  code=$?
  set -e
  ((code == 0)) || fail "$code" "$1 has failed after $(clock $((SECONDS - began)))${2:+; $2}"
  step "$1 took $(clock $((SECONDS - began)))"
}

# ---- ./dev test ---------------------------------------------------------------------------------

# `./dev test` runs the tests of the first layers. Those of the others, and all scripts, are in the
# step `tests`.
quick_layers=(core storage checker sim)
other_layers=(net server programs)
# So are these C++ tests, which fuzz, or simulate thousands of clusters.
long_tests=(RecoveryFuzz.Mutations EveryDiskCall)
# With sanitizers, only these are quick enough for every change. The two whole scripts send bad data
# to real nodes, and the functions simulate cluster files, commands and compose projects. The step
# `seeds` runs most of the code that the tests of the other layers would.
asan_tests=(
  core storage net EveryDiskCall strangers tls
  commands.test_a_capsule_needs_no_flag_in_another_folder
  own_tests.test_loopback_traffic_is_late own_tests.test_the_real_files_stay_and_results_are_hidden
  compose.test_a_model_checks_the_service_that_has_its_port
  compose.test_what_a_kill_and_a_power_loss_leave releases.test_a_test_node_keeps_its_failure
)

# Prints a regular expression for the names that ctest has for the tests that NAME selects.
pattern_of_test() {  # NAME
  local IFS='|'
  case $1 in
    unit) echo "^(${quick_layers[*]})/" ;;
    [[:upper:]]*) echo "/${1//./[.]}([./]|$)" ;;
    *)
      echo "^${1%_tests}/"
      files_of_test "$1" | sed -nE 's|.*/(.*)_test\.py$|^scripts/\1$|p'
      ;;
  esac
}

# Without a terminal, ctest prints two lines for each test. This keeps scripts and failures.
without_passed_tests() {
  sed -uE '/^ +Start +[0-9]+: /d; /: scripts\//!{/^ *[0-9/]+ Test +#.* Passed /d}; s/ \.{3,}/ /'
}

run_tests() {  # PRESET [NAME...] [--without NAME...]
  local name flag=-R keywords=() job_count=$jobs code=0
  local -A patterns=([-R]='' [-E]='^$')
  local ctest=(ctest --test-dir "build/$1" --output-on-failure --no-label-summary)
  for name in "${@:2}"; do
    [[ $name != --without ]] || flag=-E
    [[ $name != --without && ! ($flag == -E && $name == *.test_*) ]] || continue
    patterns[$flag]+=${patterns[$flag]:+|}$(pattern_of_test "$name" | paste -sd'|')
    [[ $flag == -R && $name =~ (^|\.)(test_.+)$ ]] && keywords+=("${BASH_REMATCH[2]}" or)
    [[ $flag == -E || $name == *test_* ]] || keywords+=("${name}_test.py" or)
  done
  [[ " ${keywords[*]}" != *" test_"* ]] || local -x PYTEST_ADDOPTS="-k '${keywords[*]} no_test'"
  ctest+=(-R "${patterns[-R]:-.}" -E "${patterns[-E]}")
  case $("${ctest[@]}" --show-only) in
    *'Total Tests: 0') fail 2 "no C++ test, script or function of a script is called '${2:-}'" ;;
    # The scripts that need real time take turns, and mostly wait. So they get a job of their own.
    *scripts/*) job_count=$((jobs + 1)) ;;
  esac
  if [[ -t 1 ]]; then
    "${ctest[@]}" -j "$job_count" --progress
  else
    "${ctest[@]}" -j "$job_count" 2>&1 | without_passed_tests | with_progress "running tests"
  fi </dev/null || code=1
  # ctest shows neither what a script that has passed has skipped, nor causes at its end.
  grep -sE '^(SKIPPED|FAILED|ERROR) ' "build/$1/Testing/Temporary/LastTest.log" | cut -c-300 || :
  return $code
}

need_suite() {
  need "run all test scripts" "${packages_scripts[@]}" "${packages_browser[@]}"
  need_node_clients
  if command -v micromamba >/dev/null; then need_conda docker-compose docker-compose; fi
  need_servers "compare with other servers, and simulate them" "${packages_servers[@]}"
}

run_suite() {  # like run_tests, for any scripts
  need_suite
  run_tests "$@"
}

# Prints the source files of the tests that NAME may select.
files_of_test() {  # NAME
  local stem=${1%%.*}
  case $1 in
    *.py) find tests/ -name "${1##*/}" ;;
    # The name of a C++ test is Suite.Test, or with parameters Instance/Suite.Test/Parameter.
    [[:upper:]]*) grep -rlE --include='*.cpp' "^\w*TEST\w*\((${stem//[^[:alnum:]_]/|})," tests ;;
    test_*) grep -rlF --include='*_test.py' "def $1(" tests ;;
    *) find tests/ -name "${stem}_test.py" ;;
  esac || true
}

# Prints the targets that the tests in FILE need.
targets_of_file() {  # FILE
  case ${1#tests/} in
    programs/unit/*) echo programs_tests ;;
    sim/server_level/*) echo server_tests ;;
    *.cpp) echo "$(basename "${1%/*}")_tests" ;;
    tools/build_* | cli/messages_* | tools/mutants_* | tools/structure_* | tools/subproject_* | \
      tools/testing_* | tools/variants_*) ;;
    cli/cli_test.py) echo tallysim{,_disturbed,_unrelated} tallyd tallyctl tallyproxy ;;
    tools/dev_test.py) echo all ;;
    tools/first_run_test.py | tools/planted_test.py) echo tallysim{,_run,_counter} ;;
    docs/tutorial_test.py) echo tallysim tallysim_tutorial ;;
    cluster/*) echo tallysim tallyd tallyctl tallyproxy power_loss odd_system slow_disk ;;
    programs/process/*) echo run_simulated static_probe ;;
    programs/search_bench_test.py) echo tallysim tallyd mutate_sync ;;
    programs/servers_test.py) echo tallysim tallyd tallyctl ;;
    checker/* | programs/* | tools/archive* | cli/excuses* | cli/overview* | cli/play* | \
      cli/report* | cli/server_* | cli/own_files* | *_page_test.py)
      echo tallysim
      ;;
    *) echo tallysim tallyd tallyctl tallyproxy tally_shared ;;
  esac
}

# Prints the targets that `./dev test NAME` builds.
targets_of_test() {  # NAME
  local file
  if [[ " ${quick_layers[*]} ${other_layers[*]} " == *" ${1%_tests} "* ]]; then
    echo "${1%_tests}_tests"
  elif [[ $1 == unit ]]; then
    echo "${quick_layers[@]/%/_tests}"
  elif [[ $1 == --all || $1 == scripts ]]; then
    echo all
  else
    for file in $(files_of_test "$1"); do targets_of_file "$file"; done
  fi
}

verb_test() {
  local targets
  [[ $# -le 1 && ${1-quick} =~ ^(--all$|[^-]) ]] || fail 2 "test takes one name, or --all"
  # ctest prints a name behind its label.
  [[ ! ${1:-} =~ ^(scripts/|[a-z]+/[[:upper:]]) ]] || set -- "${1#*/}"
  need "build and test" "${packages_build[@]}" "${packages_test[@]}"
  mapfile -t targets < <(targets_of_test "${1:-unit}" | tr ' ' '\n' | sort -u)
  timed build '' build release test_list "${targets[@]}"
  case " ${targets[*]} " in
    *" programs_tests "*) need_servers "simulate an unchanged server" redis-server ;;
    *"_tests ") ;;
    "  ") need "run test scripts" python3-pytest python3-pytest-xdist ;;
    *) need_suite ;;
  esac
  case ${1:-} in
    '')
      step "running the quick tests; \`./dev check\` runs all others"
      run_tests release unit --without "${long_tests[@]}"
      ;;
    --all) run_tests release ;;
    *) run_tests release "$1" ;;
  esac
}

# ---- ./dev check --------------------------------------------------------------------------------

verb_check() {
  local all=("${steps_of_ci[@]}" "${steps_of_full[@]}") steps=("${steps_of_ci[@]}") full='' name
  if [[ ${1:-} == --full ]]; then
    steps=("${all[@]}") full=' --full'
    shift
  fi
  case $#$full:${1:-} in
    0*) ;;
    2*:--from)
      while ((${#steps[@]})) && [[ ${steps[0]} != "$2" ]]; do steps=("${steps[@]:1}"); done
      ((${#steps[@]})) || no_such_step "check$full" "$2"
      ;;
    1:--debian13 | 1:--archive | 1:[!-]*)
      for name in "${all[@]}"; do
        [[ $name == "${1#--}" ]] || continue
        timed "$name" '' "check_$name"
        return
      done
      no_such_step check "$1"
      ;;
    *) fail 2 "check takes a step, or [--full] [--from STEP]" ;;
  esac
  for name in "${steps[@]}"; do
    timed "$name" "to go on there: ./dev check$full --from $name" "check_$name"
  done
  step "check: these steps have passed: ${steps[*]}"
}

no_such_step() {  # COMMAND NAME
  fail 2 "$1 has no step '$2'; the steps are: ${steps_of_ci[*]}; with --full: ${steps_of_full[*]}"
}

check_format() {
  need "check the format" "${packages_format[@]}"
  format_sources --dry-run -Werror || fail 1 "\`./dev fmt\` formats the sources"
}

check_lint() {
  verb_lint
  run_pytest tests/tools/linters.py
  lint_workflow
}

# Debian has no package of actionlint, but conda-forge has one.
lint_workflow() {
  if ! command -v actionlint >/dev/null && command -v micromamba >/dev/null; then
    need_conda actionlint actionlint
  fi
  if command -v actionlint >/dev/null; then
    actionlint examples/ci/tally.yml examples/ci/shards.yml
  else
    step "NOT CHECKED: the workflows in examples/ci, without actionlint or micromamba"
  fi
}

check_tests() {
  need "link quickly" "${packages_linker[@]}"
  build release
  run_suite release scripts "${other_layers[@]}" "${long_tests[@]}"
}

check_asan() {
  build asan {core,storage,sim,net}_tests tallyd tallyctl tallyproxy tallysim
  run_suite asan "${asan_tests[@]}"
}

# gcc, and clang with sanitizers, must give equal runs.
check_digests() {
  need "compare digests" python3
  build release tallysim
  build asan tallysim
  python3 -B tools/dev/digests.py --seeds 1..50 --jobs "$jobs" \
    release=build/release/bin/tallysim again=build/release/bin/tallysim \
    asan=build/asan/bin/tallysim
}

check_bugs() { verb_bugs --smoke --no-shrink --jobs "$jobs"; }

check_seeds() {
  # A commit that changes only pages or tests cannot draw other seeds.
  local seeds=sources+1000000
  build release tallysim
  build asan tallysim
  build/release/bin/tallysim sweep --seeds "$seeds" --shard 1/2 --for 100s --jobs "$jobs" \
    --out build/sweep
  # This build also has the assertions of the standard library. It runs the first 50 seeds of the
  # second half to their ends: one long run can take so much of a time limit that it seems stuck.
  build/asan/bin/tallysim sweep --seeds "$seeds" --shard 10001/20000 --jobs "$jobs" \
    --out build/sweep
}

check_chaos() { verb_chaos --rounds 1; }

# ---- The steps that take too long to be repeated for every change -------------------------------

check_asan_full() {
  build asan
  run_suite asan --without "${asan_tests[@]}"
}

# Updates a cluster from earlier releases. TALLY_OLD_BIN_DIR can name the ready-built programs of
# one release instead.
check_update() {
  local commit programs=()
  need "update a cluster" python3
  build release tallyd tallyctl
  if [[ -n ${TALLY_OLD_BIN_DIR:-} ]]; then
    programs=("$TALLY_OLD_BIN_DIR")
  else
    for commit in 79de9c4f b0e2216e a741d6eb 2630a5d6 e7e08a07; do
      build_commit "$commit" "release-$commit" tallyd tallyctl
      programs+=("build/release-$commit/tree/build/release/bin")
    done
  fi
  local old
  for old in "${programs[@]}"; do
    step "updating a cluster from $old, one node at a time"
    TALLY_OLD_BIN_DIR=$old run_pytest tests/releases/update.py
  done
}

# Builds and tests with Debian 13's own packages, and compares digests with those of this system.
check_debian13() {
  local inside=(as_root tools/dev/debian13.sh run env "TALLY_JOBS=$jobs" TALLY_WERROR=ON)
  local digests=(python3 -B tools/dev/digests.py --json --seeds 1..200 --jobs "$jobs"
    release=build/release/bin/tallysim)
  can_be_root || fail 3 "only root can make a Debian 13 with debootstrap"
  need "make a Debian 13" debootstrap rsync python3
  need_node_clients
  build release tallysim
  quietly "making a Debian 13 in build/debian13" as_root tools/dev/debian13.sh prepare \
    "${packages_build[@]}" "${packages_test[@]}" "${packages_browser[@]}" nodejs \
    "${packages_scripts[@]}" "${packages_servers[@]}" "${packages_programs[@]}"
  step "./dev sim in Debian 13"
  "${inside[@]}" ./dev sim --seed 1 --trace off
  step "digests of seeds 1..200 from this system and from Debian 13"
  "${digests[@]}" >build/digests.jsonl
  "${inside[@]}" "${digests[@]}" | diff build/digests.jsonl - ||
    fail 1 "the digests differ between this system (<) and Debian 13 (>)"
  step "./dev test --all in Debian 13"
  "${inside[@]}" ./dev test --all
}

check_archive() {
  local archive digest suite luggage=$top/build/luggage
  can_be_root || fail 3 "only root can make a bare Debian with debootstrap"
  need "try the archive" debootstrap python3 patchelf
  need_servers "make an image" redis-server
  build release tallysim
  archive=$(python3 -B tools/packaging/archive.py build/release build/package)
  step "$archive in a root without a C library"
  as_root python3 -B tests/programs/empty_root.py "$archive"
  digest=$(build/release/bin/tallysim sweep --seeds 1..20 --jobs "$jobs" --json |
    sed -n 's/.*"digest":"\([0-9a-f]*\)".*/\1/p')
  as_root rm -rf "$luggage"
  mkdir "$luggage"
  python3 -B tests/programs/images.py save -o "$luggage/redis-8.tar"
  sed -n '/^    nodes {/,/^    model/p' docs/guides/images.md >"$luggage/cluster.txtpb"
  for suite in bookworm trixie; do
    step "$archive in a bare Debian ($suite)"
    as_root tests/tools/bare_debian.sh "$suite" "$archive" "$digest" "$luggage"
  done
}

check_guest() {
  need "start a guest" qemu-system-x86 cpio python3
  need_servers "make an image" redis-server
  build release tallysim
  python3 -B tests/programs/guest.py
}

check_frameworks() {
  need_servers "test with frameworks" "${packages_test[@]}" "${packages_scripts[@]}" \
    "${packages_frameworks[@]}"
  need_node_clients
  build release tallyd tallyctl tallyproxy
  run_pytest tests/cluster/redis_frameworks.py
}

check_alerts() {
  need_servers "check the alert rules" prometheus
  promtool test rules tests/data/monitoring/alerts.yml
}

check_packages() {
  need "check the packages" systemd lintian "${packages_scripts[@]}"
  build release
  TALLY_LINTIAN=1 run_pytest tests/tools/package_test.py
  TALLY_BUILD_SUBPROJECT=1 run_pytest tests/tools/subproject_test.py
}

check_clang() {
  build clang
  build debug tallysim
  build release tallysim
  python3 -B tools/dev/digests.py --seeds 1..200 --jobs "$jobs" \
    release=build/release/bin/tallysim debug=build/debug/bin/tallysim \
    clang=build/clang/bin/tallysim
  run_suite clang
}

check_tsan() {
  build tsan
  run_suite tsan
}

check_oracle() {
  build release checker_tests
  TALLY_CHECKER_HISTORIES=1000000 build/release/bin/checker_tests \
    --gtest_filter='CheckerOracle.*' </dev/null
}

check_small_worlds() {
  build release storage_tests
  TALLY_SMALL_WORLDS_DEPTH=1 build/release/bin/storage_tests --gtest_filter='*SmallWorlds.*'
}

check_mutants() { verb_mutants --jobs "$jobs"; }

check_seeds_full() {
  build release tallysim
  build/release/bin/tallysim sweep --seeds 1..100000 --jobs "$jobs" --out build/sweep
}

check_slurm() {
  need_servers "try a sweep with Slurm" "${packages_slurm[@]}"
  build release
  TALLY_BIN_DIR=$top/build/release/bin python3 -B tests/tools/slurm.py
}

check_libraft() { verb_foreign; }

check_servers() {
  need_servers "simulate more servers" "${packages_test[@]}" "${packages_servers[@]}" \
    "${packages_zookeeper[@]}" "${packages_postgresql[@]}" "${packages_dqlite[@]}" \
    "${packages_packaged[@]}" "${packages_scripts[@]}"
  if command -v micromamba >/dev/null; then need_conda_servers "${examples_conda[@]}"; fi
  need_unstable
  need "build the flaky tests" default-jdk-headless golang-go rustc
  build release tallysim tallyd tallyctl tallyd_racy
  TALLY_PAGE=examples/servers/etcd/watch.md run_pytest tests/docs/tutorial_test.py
  if command -v micromamba >/dev/null; then need_conda docker-compose docker-compose; fi
  run_pytest tests/docs/compose_page.py
  if command -v micromamba >/dev/null; then need_conda mongodb mongod; fi
  run_pytest tests/programs/packaged.py
  [[ -n ${TALLY_OLD_BIN_DIR:-} ]] || build_commit 75526544 release-75526544 tallyd
  TALLY_OLD_BIN_DIR=${TALLY_OLD_BIN_DIR:-$top/build/release-75526544/tree/build/release/bin} \
    run_pytest tests/programs/full.py
}

check_fuzz() {
  (verb_fuzz recovery 600)
  (verb_fuzz peer 600)
}

check_bugs_full() { verb_bugs --jobs "$jobs" --ranges 5; }

check_chaos_full() { verb_chaos; }

check_bench() {
  (verb_bench commands)
  verb_bench
}
